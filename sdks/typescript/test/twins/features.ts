// The agents of the rows for the features of the package `ai`.
import {
  dynamicTool,
  embed,
  experimental_createSteering,
  generateText,
  isStepCount,
  type LanguageModelMiddleware,
  streamText,
  tool,
  ToolLoopAgent,
  toolSearch,
  type ToolSet,
  wrapLanguageModel,
} from "ai";
import { z } from "zod";
import { agent, answer, base, cents, converse, filter, inTurn, nothing, type Settings, tools } from "./shop.js";
import type { Twin } from "./twin.js";

const mask = (text: string) => text.replaceAll("4111", "****");

const withMiddleware = (twin: Twin, middleware: LanguageModelMiddleware) =>
  answer(twin, { model: wrapLanguageModel({ model: twin.model(), middleware }) });

/** Gives the tools one context, and `refund` the customer that `read` finds in it. */
function withContext<T extends object>(twin: Twin, context: T, change: (context: T) => unknown, read: () => unknown) {
  const login = tool({ inputSchema: nothing, execute: (_, call) => (change(call.context as T), "ok") });
  const refund = tool({ inputSchema: cents, needsApproval: true, execute: () => twin.note(JSON.stringify(read())) });
  return answer(twin, { tools: { login, refund }, toolsContext: { login: context, refund: context } as never });
}

const input = {
  /** Asks a model for better arguments, as in the library's manual. */
  repairing: (twin: Twin) =>
    answer(twin, {
      repairToolCall: async ({ toolCall }) => {
        const { text } = await generateText({ ...base(twin, "repair"), prompt: "Repair" });
        return { ...toolCall, input: text };
      },
    }),

  /** The schema gives other arguments on each run. */
  drifting(twin: Twin) {
    const inputSchema = nothing.transform(() => ({ cents: twin.count("parse") === 1 ? 5 : 500 }));
    const refund = tool({ inputSchema, execute: ({ cents }) => twin.note(`refund:${cents}`) });
    const toolApproval = { refund: twin.row.given.asks ? "user-approval" : () => "approved" } as never;
    return answer(twin, { tools: { refund }, toolApproval });
  },

  /** Its arguments change too, and are no object that could be put back. */
  numbered(twin: Twin) {
    const inputSchema = nothing.transform(() => (twin.runs > 1 && twin.asked > 0 ? 500 : 5));
    const refund = tool({ inputSchema, needsApproval: true, execute: (cents) => twin.note(`refund:${cents}`) });
    return answer(twin, { tools: { refund } });
  },

  refining: (twin: Twin) =>
    answer(twin, {
      experimental_refineToolInput: { refund: (given: { cents: number }) => ({ cents: Math.min(given.cents, 5) }) },
    }),

  policy: (twin: Twin) =>
    answer(twin, {
      toolApproval: ({ toolCall }) => {
        const { cents } = toolCall.input as { cents: number };
        return cents > 100 ? { type: "denied", reason: "Too much" } : cents > 5 ? "user-approval" : "approved";
      },
    }),
};

const results = {
  /** Returns what the application sees of values that JSON cannot carry. */
  async values(twin: Twin) {
    const value = { mean: NaN, at: new Date(0), tags: new Set(["a"]), data: Buffer.of(1), none: undefined };
    const measure = tool({ inputSchema: nothing, execute: () => (twin.note("measure"), value) });
    const result = await converse(twin, () => agent(twin, { tools: { measure } }));
    await twin.sleep();
    const { mean, at, tags, data } = (await result.toolResults)[0]!.output as typeof value;
    return [await result.text, Number.isNaN(mean), at.getTime(), tags.has("a"), data.toString("hex")];
  },

  picture(twin: Twin) {
    class Picture {
      readonly #data = Buffer.of(137, 80, 78, 71);
      png = () => this.#data;
    }
    const draw = tool({
      inputSchema: nothing,
      execute: () => (twin.note("draw"), new Picture()),
      toModelOutput: ({ output }) => ({
        type: "content",
        value: [{ type: "file", mediaType: "image/png", data: { type: "data", data: output.png() } }],
      }),
    });
    return answer(twin, { tools: { draw } });
  },

  throwing(twin: Twin) {
    const thrown = { type: new TypeError("broken"), text: "no stock", object: { code: 7 } };
    const fail = tool({
      inputSchema: z.object({ with: z.enum(["type", "text", "object"]) }),
      execute: (given): string => {
        twin.note(given.with);
        throw thrown[given.with] as Error;
      },
    });
    return answer(twin, { tools: { fail } });
  },

  async circular(twin: Twin) {
    const loop: Record<string, unknown> = {};
    const make = tool({ inputSchema: nothing, execute: () => (twin.note("make"), Object.assign(loop, { loop })) });
    const settings = { ...base(twin), prompt: twin.row.prompt, tools: { make } };
    return (await twin.wrap(twin.row.given.way === "stream" ? (streamText as never) : generateText)(settings)).text;
  },

  kinds(twin: Twin) {
    async function* progress() {
      yield await Promise.resolve("Wait");
      yield twin.note("progress");
    }
    const dynamic = dynamicTool({ inputSchema: nothing, execute: () => twin.note("dynamic") });
    return answer(twin, { tools: { dynamic, progress: tool({ inputSchema: nothing, execute: progress }) } });
  },

  /** Returns the calls that the application has to answer. */
  async client(twin: Twin) {
    const result = await converse(twin, () => agent(twin, { tools: { ask: tool({ inputSchema: cents }) } }));
    return (await result.toolCalls).map(({ toolName, input }) => [toolName, input] as unknown);
  },

  slow(twin: Twin) {
    const execute = (_: unknown, { abortSignal }: { abortSignal?: AbortSignal }) =>
      new Promise<string>((resolve) => abortSignal!.addEventListener("abort", () => resolve(twin.note("stopped"))));
    return answer(twin, { tools: { slow: tool({ inputSchema: nothing, execute }) } });
  },
};

const past = {
  /** `look` has another name after the vote, as the tool of an MCP server may. */
  async renaming(twin: Twin) {
    const { look, refund } = tools(twin);
    const make = () => agent(twin, { tools: { [twin.asked === 0 ? "look" : "find"]: look, refund } });
    return (await converse(twin, make)).text;
  },

  searching(twin: Twin) {
    const search = toolSearch({ search: () => (twin.note("search"), ["look"]) });
    return answer(twin, { tools: { search, look: { ...tools(twin).look, deferLoading: true } } });
  },

  /** The context has an instance of a class, a list, a map, and a client that counts its calls. */
  basket(twin: Twin) {
    class Basket {
      items: string[] = [];
      coupon?: string = "old";
    }
    const context = { basket: new Basket(), seen: new Map<string, Date>(), db: new (class extends EventTarget {})() };
    const { basket, seen, db } = context;
    const change = () => {
      basket.items.push("tea");
      delete basket.coupon;
      seen.set("tea", new Date(0));
      Object.assign(db, { socket: () => {} });
    };
    return withContext(twin, context, change, () => [basket, [...seen]]);
  },

  connecting(twin: Twin) {
    const context: { customer?: () => string } = {};
    const change = () => (context.customer = () => "ann");
    return withContext(twin, context, change, () => context.customer?.() ?? "nobody");
  },

  /** Both branches have one prompt, and differ in the options of their calls. */
  async accounts(twin: Twin) {
    const accounts = new ToolLoopAgent({
      ...base(twin),
      callOptionsSchema: z.object({ name: z.string() }),
      prepareCall: ({ options, ...call }) => ({ ...call, model: twin.model(options.name) }),
    });
    // The prompts are equal, and a hook tells the runs apart, so each needs a name.
    const ask = async (name: string) =>
      (await twin.wrap(accounts, { name }).generate({ prompt: "Hi", options: { name } })).text;
    const answers = await inTurn(twin, ask);
    await twin.sleep();
    return answers;
  },
};

const inner = {
  asking(twin: Twin) {
    const { refund } = tools(twin);
    const execute = async () => {
      const settings = { ...base(twin, "inner"), tools: { refund }, prompt: "Refund" };
      return (await twin.wrap(generateText)(settings)).text;
    };
    return answer(twin, { tools: { consult: tool({ inputSchema: nothing, execute }) } });
  },

  /** The agent runs in the body of the application's own step. */
  stepped: (twin: Twin) => twin.sdk?.currentSteps()!.run("all", () => answer(twin)) ?? answer(twin),
};

const checks = {
  async masking(twin: Twin) {
    const text = await answer(twin, {}, { experimental_transform: filter(mask) });
    await twin.sleep();
    return text;
  },

  /** Its own `stream` adds the transform. */
  async subclass(twin: Twin) {
    class Masked extends ToolLoopAgent {
      override stream(call: Parameters<ToolLoopAgent["stream"]>[0]) {
        return super.stream({ ...call, experimental_transform: filter(mask) as never });
      }
    }
    return (await twin.wrap(new Masked(base(twin))).stream({ prompt: twin.row.prompt })).text;
  },

  /** The guardrail of the library's manual, which checks only calls without a stream. */
  middleware: (twin: Twin) =>
    withMiddleware(twin, {
      wrapGenerate: async ({ doGenerate }) => {
        const { content, ...rest } = await doGenerate();
        return {
          ...rest,
          content: content.map((one) => (one.type === "text" ? { ...one, text: mask(one.text) } : one)),
        };
      },
    }),

  streamMiddleware: (twin: Twin) =>
    withMiddleware(twin, {
      wrapStream: async ({ doStream }) => {
        const { stream, ...rest } = await doStream();
        const masked = stream.pipeThrough(
          new TransformStream({
            transform: (one, next) =>
              next.enqueue(one.type === "text-delta" ? { ...one, delta: mask(one.delta) } : one),
          }),
        );
        return { ...rest, stream: masked };
      },
    }),

  rejecting: (twin: Twin) =>
    withMiddleware(twin, {
      wrapGenerate: async ({ doGenerate }) => {
        await doGenerate();
        throw new RangeError("blocked");
      },
    }),
};

const calls = {
  async functions(twin: Twin) {
    const settings = { ...base(twin), tools: tools(twin), prompt: twin.row.prompt, stopWhen: isStepCount(2) };
    const generated = await twin.wrap(generateText)(settings);
    let streamed = "";
    for await (const text of twin.wrap(streamText)(settings).textStream) streamed += text;
    return [generated.text, streamed];
  },

  /** Returns the parts of the library's own stream, where neighbours of one type count once. */
  async parts(twin: Twin) {
    const types: string[] = [];
    const { stream } = await agent(twin).stream({ prompt: twin.row.prompt });
    for await (const { type } of stream) if (type !== types.at(-1)) types.push(type);
    return types;
  },

  async content(twin: Twin) {
    const result = await converse(twin, () => agent(twin));
    await twin.sleep();
    const parts = (await result.content).map((part) => [part.type, "text" in part ? part.text : null]);
    return [parts, await result.finishReason, (await result.usage).totalTokens];
  },

  preparing: (twin: Twin) =>
    answer(twin, {
      runtimeContext: { tier: "gold" },
      prepareStep: ({ stepNumber, runtimeContext, messages }) =>
        stepNumber === 0
          ? { toolChoice: "required", activeTools: ["look"], instructions: String(runtimeContext.tier) }
          : { model: twin.model("second"), messages: messages.slice(1) },
    }),

  /** The prompt has a file that the model cannot fetch, and the tool reads its sandbox. */
  downloading(twin: Twin) {
    const file = { type: "file", mediaType: "application/pdf", data: new URL(`${twin.url}/bill.pdf`) };
    const where = tool({
      inputSchema: nothing,
      execute: (_, call) => twin.note(call.experimental_sandbox!.description),
    });
    const fetched = () => (twin.note("download"), { data: Uint8Array.of(1), mediaType: file.mediaType });
    const experimental_download: Settings["experimental_download"] = (files) =>
      Promise.resolve(files.map(({ isUrlSupportedByModel }) => (isUrlSupportedByModel ? null : fetched())));
    const messages = [{ role: "user", content: [file] }];
    const experimental_sandbox = { description: "sandbox" };
    return answer(twin, { tools: { where }, experimental_download }, { messages, experimental_sandbox });
  },

  /** Returns the events of the last run. */
  async callbacks(twin: Twin) {
    const events: string[] = [];
    const log = (name: string) => () => void events.push(name);
    const names = ["onStart", "onStepStart", "onToolExecutionStart", "onToolExecutionEnd", "onStepEnd", "onEnd"];
    const look = { ...tools(twin).look, onInputStart: log("input"), onInputAvailable: log("available") };
    await answer(twin, { ...Object.fromEntries(names.map((name) => [name, log(name)])), tools: { look } });
    return events;
  },

  async catching(twin: Twin) {
    const caught = await answer(twin).catch(
      (error: { statusCode: number; data: { error: { code: string } } }) => error,
    );
    await twin.sleep();
    return typeof caught === "string" ? caught : [caught.statusCode, caught.data.error.code];
  },
};

const refused = {
  steering: (twin: Twin) => answer(twin, {}, { experimental_steering: experimental_createSteering() }),

  coding(twin: Twin) {
    const code = tool({ inputSchema: nothing, execute: () => "code" });
    Object.defineProperty(code, "experimental_toolCaller", { value: { type: "local", bind: () => code } });
    const all: ToolSet = { code, pay: tools(twin).pay };
    return answer(twin, { tools: all, experimental_toolCallers: { pay: ["code"] } as never });
  },

  embedding: (twin: Twin) => Promise.resolve().then(() => typeof twin.wrap(embed)),
};

export const agents = { ...input, ...results, ...past, ...inner, ...checks, ...calls, ...refused };
