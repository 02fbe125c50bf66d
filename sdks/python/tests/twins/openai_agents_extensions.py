"""Agents of the OpenAI Agents SDK with other models, and with Codex."""

import json

import agents
from agents.extensions.experimental.codex import Codex, codex_tool
from websockets.asyncio.server import serve

from twins.openai_agents_shop import agent_of, ask, model_of


class Foreign(agents.Model):
    """Has only the interface, as the models of LiteLLM and AnyLLM share no class with those of OpenAI."""

    def __init__(self, twin):
        self._twin = twin

    async def get_response(self, *arguments, **named):
        return await model_of(self._twin).get_response(*arguments, **named)

    def stream_response(self, *arguments, **named):
        return model_of(self._twin).stream_response(*arguments, **named)


async def foreign(twin):
    return await ask(twin, agent_of(twin).clone(model=Foreign(twin)))


async def over_websocket(twin):
    async def relay(socket):
        async for frame in socket:
            request = {key: value for key, value in json.loads(frame).items() if key != "type"}
            async for event in await twin.client.responses.create(**request | {"stream": True}):
                await socket.send(event.to_json(warnings=False))

    async with serve(relay, "127.0.0.1", 0) as server:
        client = twin.client.copy(websocket_base_url=f"ws://127.0.0.1:{server.sockets[0].getsockname()[1]}")
        model = agents.OpenAIResponsesWSModel("main", client)
        try:
            return await ask(twin, agent_of(twin).clone(model=model))
        finally:
            await model.close()


async def coding(twin):
    async def program(arguments):
        text = twin.note(f"{arguments.input}:{arguments.thread_id}")
        yield json.dumps({"type": "thread.started", "thread_id": "t1"})
        yield json.dumps({"type": "item.completed", "item": {"id": "i", "type": "agent_message", "text": text}})
        usage = {"input_tokens": 1, "cached_input_tokens": 0, "output_tokens": 1}
        yield json.dumps({"type": "turn.completed", "usage": usage})

    codex = Codex(codex_path_override=str(twin.folder / "codex"))
    codex._exec.run = program
    return await ask(twin, agent_of(twin, tools=[codex_tool(codex=codex, **twin.given["codex"])]), context={})
