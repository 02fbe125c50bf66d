// The agents of the common rows.
import {
  type ModelMessage,
  Output,
  type StreamTextTransform,
  type TextStreamPart,
  tool,
  ToolLoopAgent,
  type ToolLoopAgentSettings,
  type ToolSet,
} from "ai";
import { z } from "zod";
import type { Twin } from "./twin.js";

export type Settings = Partial<ToolLoopAgentSettings<never, ToolSet>>;

export const cents = z.object({ cents: z.number() });
export const nothing = z.object({});

/** The settings of every call. A plain stream would log its error. */
export const base = (twin: Twin, model = "main") => ({ model: twin.model(model), maxRetries: 0, onError: () => {} });

export function tools(twin: Twin) {
  const look = tool({ inputSchema: z.object({ item: z.string() }), execute: ({ item }) => twin.note(`look:${item}`) });
  const pay = tool({ inputSchema: cents, execute: ({ cents }) => twin.note(`pay:${cents}`) });
  const refund = tool({ inputSchema: cents, needsApproval: true, execute: (to) => twin.note(`refund:${to.cents}`) });
  const consult = tool({
    inputSchema: z.object({ question: z.string() }),
    execute: async ({ question }) => {
      const inner = new ToolLoopAgent({ id: "inner", ...base(twin, "inner"), tools: { look, pay } });
      return (await twin.wrap(inner).generate({ prompt: question })).text;
    },
  });
  const busy = tool({
    inputSchema: nothing,
    execute: () => {
      if (!twin.sdk || twin.count("busy") > 1) return twin.note("busy");
      if (twin.row.given.raises === "Transient") throw new twin.sdk.Transient("busy");
      throw new twin.sdk.Delay(new Date(Date.now() + 60_000));
    },
  });
  return { look, pay, refund, consult, busy };
}

export function agent(twin: Twin, settings: Settings = {}) {
  const all = { id: "shop", ...base(twin), tools: tools(twin), ...(twin.row.given.settings as object), ...settings };
  return twin.wrap(new ToolLoopAgent<never, ToolSet>(all));
}

/** Runs an agent as `given.way` says. A plain one returns its requests for approval, and is called again. */
export async function converse(twin: Twin, make: () => ReturnType<typeof agent>, more: object = {}) {
  const messages: ModelMessage[] = [{ role: "user", content: twin.row.prompt }];
  let tokens = 0;
  for (;;) {
    const call = { messages: [...messages], ...(twin.row.given.call as object), ...more };
    const result = await make()[twin.row.given.way === "stream" ? "stream" : "generate"](call);
    const asked = (await result.content).filter((part) => part.type === "tool-approval-request");
    const open = asked.filter(({ isAutomatic, toolCall }) => !isAutomatic && !toolCall.providerExecuted);
    tokens += (await result.totalUsage).totalTokens ?? 0;
    if (twin.sdk || open.length === 0) {
      twin.usage = tokens;
      return result;
    }
    const content = open.map(({ approvalId }) => {
      const approved = twin.vote();
      const reason = approved ? undefined : "A person has not approved this call.";
      return { type: "tool-approval-response" as const, approvalId, approved, reason };
    });
    messages.push(...(await result.responseMessages), { role: "tool", content });
  }
}

export async function answer(twin: Twin, settings?: Settings, more?: object): Promise<string> {
  return (await converse(twin, () => agent(twin, settings), more)).text;
}

/** Holds each text back until its end, and passes on what `check` returns. */
export function filter(check: (text: string) => string): StreamTextTransform<ToolSet> {
  let text = "";
  return () =>
    new TransformStream<TextStreamPart<ToolSet>, TextStreamPart<ToolSet>>({
      transform(part, next) {
        if (part.type === "text-delta") return void (text += part.text);
        if (part.type === "text-end") {
          next.enqueue({ type: "text-delta", id: part.id, text: check(text) });
          text = "";
        }
        next.enqueue(part);
      },
    });
}

/** Ann starts first in the first run, and Bob in all later ones. */
export function inTurn<T>(twin: Twin, branch: (name: string) => Promise<T>): Promise<T[]> {
  const first = twin.runs === 1 ? "Ann" : "Bob";
  const start = async (name: string) => {
    if (name !== first) await new Promise(setImmediate);
    return branch(name);
  };
  return Promise.all(["Ann", "Bob"].map(start));
}

export const agents = {
  shop: (twin: Twin) => answer(twin),

  async structured(twin: Twin) {
    const structured = new ToolLoopAgent({ ...base(twin), output: Output.object({ schema: cents }) });
    const way = twin.row.given.way === "stream" ? "stream" : "generate";
    return (await twin.wrap(structured)[way]({ prompt: twin.row.prompt })).output;
  },

  async branches(twin: Twin) {
    const answers = await inTurn(twin, async (prompt) => (await agent(twin).generate({ prompt })).text);
    await twin.sleep();
    return answers;
  },

  login(twin: Twin) {
    const session: { customer?: string } = {};
    const context = (call: { context: unknown }) => call.context as typeof session;
    const login = tool({
      inputSchema: z.object({ name: z.string() }),
      execute: ({ name }, call) => twin.note(`login:${(context(call).customer = name)}`),
    });
    const refund = tool({
      inputSchema: cents,
      needsApproval: true,
      execute: ({ cents }, call) => twin.note(`refund:${cents}:${context(call).customer}`),
    });
    return answer(twin, { tools: { login, refund }, toolsContext: { login: session, refund: session } as never });
  },

  async guarded(twin: Twin) {
    const experimental_transform = filter((text) => (text.includes("4111") ? "" : text));
    return (await (await agent(twin).stream({ prompt: twin.row.prompt, experimental_transform })).text) || "blocked";
  },
};
