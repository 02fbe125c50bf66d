"""Agents of the OpenAI Agents SDK with each kind of memory, and with the settings of a model."""

import agents
import openai
from agents.extensions.memory import AdvancedSQLiteSession, EncryptedSession

from twins.openai_agents_shop import Visit, agent_of, ask, result_of


class Tenants:
    """A session that finds its tenant in the context."""

    session_id, session_settings = "chat", None

    def __init__(self, histories):
        self._histories = histories

    async def get_items(self, limit=None, *, wrapper=None):
        return self._histories.setdefault(wrapper.context.customer, [])[-(limit or 0) :]

    async def add_items(self, items, *, wrapper=None):
        self._histories[wrapper.context.customer] += items

    async def pop_item(self, *, wrapper=None):
        return self._histories[wrapper.context.customer].pop()

    async def clear_session(self, *, wrapper=None):
        self._histories[wrapper.context.customer] = []


def session_of(twin):
    path = twin.folder / "sessions"
    match twin.given["session"]:
        case "file":
            return agents.SQLiteSession("chat", path)
        case "limited":
            return agents.SQLiteSession("chat", path, session_settings={"limit": 2})
        case "memory":
            return agents.SQLiteSession("chat")
        case "advanced":
            return AdvancedSQLiteSession(session_id="chat", db_path=path, create_tables=True)
        case "encrypted":
            return EncryptedSession("chat", agents.SQLiteSession("chat", path), "secret")
        case "tenants":
            return Tenants(twin.kept)
        case "compaction":
            return agents.OpenAIResponsesCompactionSession(
                "chat",
                agents.SQLiteSession("chat", path),
                client=twin.client,
                should_trigger_compaction=lambda facts: len(facts["session_items"]) >= 6,
            )


async def remembering(twin):
    session, answers = session_of(twin), []
    for prompt in "One", "Two", "Three":
        result = await result_of(twin, agent_of(twin), prompt, session=session, context=Visit("ann"))
        answers.append([result.final_output, result.context_wrapper.usage.total_tokens])
    wrapper = {"wrapper": result.context_wrapper} if isinstance(session, Tenants) else {}
    return [answers, [item.get("role") or item["type"] for item in await session.get_items(100, **wrapper)]]


async def conversing(twin):
    session = agents.OpenAIConversationsSession(openai_client=twin.client)
    return [await ask(twin, agent_of(twin), session=session), session.session_id]


async def chained(twin):
    return await ask(twin, agent_of(twin), **twin.given["run"])


async def named(twin):
    provider = agents.OpenAIProvider(openai_client=twin.client, use_responses=twin.api == "responses")
    return await ask(twin, agents.Agent("shop", model="main"), run_config={"model_provider": provider})


async def buffering(twin):
    model = agents.OpenAIChatCompletionsModel("main", twin.client, buffer_streamed_tool_calls=True)
    return await ask(twin, agent_of(twin).clone(model=model))


async def retrying(twin):
    agent = agent_of(twin)
    policy = agents.retry_policies.http_status([400, 429])
    agent.model_settings.retry = agents.ModelRetrySettings(max_retries=1, backoff={"initial_delay": 0}, policy=policy)
    return await ask(twin, agent)


async def catching(twin):
    try:
        return await ask(twin, agent_of(twin))
    except openai.BadRequestError as error:
        facts = [error.status_code, error.code, error.body["message"], error.response.status_code, error.message]
    await twin.sleep()
    return facts


async def raw(twin):
    (response,) = (await result_of(twin, agent_of(twin))).raw_responses
    return [response.response_id, response.raw_usage, response.usage.requests, response.usage.input_tokens]
