// The package `leasehold/ai`: makes an agent of the Vercel AI SDK durable. It only sets hooks of that library.
import { type AgentOptions, Calls, checkOptions } from "./agents/calls.js";
import { dataOf } from "./agents/context.js";
import { durableModel, type Model, type Rules } from "./agents/model.js";
import { digest } from "./agents/names.js";
import { type Approval, type Maybe, type Repair, type Tool, Tools } from "./agents/tools.js";
import { Permanent } from "./core/errors.js";
import { currentContext } from "./worker/current.js";

export type { AgentOptions };

type Timeout = number | { firstChunkMs?: number; chunkMs?: number };

/** The settings of a call that are read or replaced here. */
interface Settings {
  id?: string;
  model?: Model | string;
  runtimeContext?: unknown;
  providerOptions?: unknown;
  temperature?: number;
  seed?: number;
  prompt?: unknown;
  messages?: unknown;
  instructions?: unknown;
  system?: unknown;
  options?: unknown;
  maxRetries?: number;
  timeout?: Timeout;
  tools?: Record<string, Tool>;
  toolsContext?: unknown;
  toolApproval?: Approval;
  repairToolCall?: Repair;
  experimental_repairToolCall?: Repair;
  experimental_transform?: unknown;
  experimental_steering?: unknown;
  include?: { requestBody?: boolean; responseBody?: boolean; rawChunks?: boolean };
  onChunk?: (event: { chunk: { type: string; text?: string } }) => unknown;
  prepareStep?: (step: { model: Model }) => Maybe<{ model?: Model } | undefined>;
  prepareCall?: (call: Settings) => Maybe<Settings>;
}

/** The settings of an agent's call that its `prepareCall` does not get. They travel under this key. */
const CALL = Symbol("call");

type Call = Settings & { [CALL]?: Settings };
type Agent = { settings?: Settings } & Record<"generate" | "stream", (call: Call) => unknown>;

/** The library's other functions, which have no hooks. */
const UNSUPPORTED = /^((generate|stream)(Object|Image|Speech|Video)|embed|embedMany|rerank|transcribe)$/;

/**
 * Returns a `ToolLoopAgent`, `generateText` or `streamText` that runs each call of a model or a tool as a step of the
 * current handler. Outside a handler it stores nothing.
 *
 * The stream that the library returns to your handler receives each model response only after it is stored, and omits
 * preliminary tool results. The execution's stream receives text live.
 *
 * ## Features
 *
 * An unsupported feature fails the execution before that feature runs. Each call of a function tool, dynamic tool or
 * MCP tool is a step. A waiting agent can still resume if an MCP server has renamed a tool in the meantime.
 *
 * - `ToolLoopAgent`, `generateText`, `streamText`: Same as in a plain agent, with `prepareCall`, call options,
 *   `prepareStep`, `stopWhen`, `toolChoice` and `activeTools`. `prepareStep` must return a model, not its name.
 * - Structured output: Same as in a plain agent. It does not go to the execution's stream.
 * - Reasoning, files, and tools that the provider runs: Stored with the response. A provider's requests for approval
 *   stay in the result.
 * - A tool without `execute`: The tool call is returned for your code to handle.
 * - Tool results: Keep `Date`, `URL`, `Buffer`, `Uint8Array`, `Map`, `Set`, `bigint` and `NaN`. An instance of another
 *   class keeps only its fields, so `toModelOutput` runs inside the step.
 * - `toolApproval`, `needsApproval`: Waits for approval. An approval in `messages` does not replace that wait.
 * - `repairToolCall`, the `search` of `toolSearch`: Each call is a step.
 * - `experimental_refineToolInput`, callbacks: Run again on each resume.
 * - Files in a prompt: Downloaded only for model calls that have no stored result yet.
 * - Middleware, `experimental_transform`: Apply as in a plain agent. An error that middleware throws is not retried,
 *   unless it is a `Transient`. A model with middleware is streamed only by `stream` and `streamText`.
 * - `timeout`: Starts again on each resume. A model call that exceeds it is not retried. `firstChunkMs` and `chunkMs`
 *   apply to the provider's stream.
 * - `maxRetries`, `streamRetries`: The step's retries replace them.
 * - `include.requestBody`, `responseBody`, `rawChunks`: Stay empty, with a warning. Response headers are not stored
 *   either.
 * - `experimental_steering`, code mode (`experimental_toolCallers`), `generateObject`, `embed` and other functions: Not
 *   supported.
 *
 * ## An agent inside a tool
 *
 * A durable agent in a tool resumes after a crash, but cannot wait for approvals. It starts over if its input has
 * changed, or if the tool starts several agent runs with equal input. An agent in any other step starts over after a
 * crash, and cannot wait for approvals. Calling the same tool with the same arguments gives the same idempotency key.
 *
 * ## The context
 *
 * A tool must not add functions or instances of your own classes to `toolsContext`, because they cannot be stored. The
 * worker logs a warning, and the first tool call after a resume fails.
 *
 * The adapter cannot revert the changes of parallel tools on Bun and Deno, or if the context takes over 0.5 s per try
 * to check for changes.
 *
 * ## Errors
 *
 * The adapter turns off the library's retries, because their backoff would occupy a worker slot. The error of a failed
 * model call is rebuilt from the journal, with its HTTP status and error codes.
 */
export function durable<T extends { readonly settings: object } | ((settings: never) => unknown)>(
  agent: T,
  options: AgentOptions = {},
): T {
  checkOptions(options);
  if (typeof agent !== "function") return durableAgent(agent as unknown as Agent, options) as unknown as T;
  if (UNSUPPORTED.test(agent.name))
    throw new TypeError(`durable() does not support ${agent.name}; call it in steps.run instead`);
  const wrapped = (call: Settings) => {
    const calls = begin(call, options);
    const result = agent((calls ? hooked(calls, call) : call) as never);
    return calls?.located && result instanceof Promise ? calls.located.then(() => result as unknown) : result;
  };
  return wrapped as unknown as T;
}

function durableAgent(agent: Agent, options: AgentOptions): Agent {
  const settings = agent.settings!;
  const prepareCall = async ({ [CALL]: own, ...call }: Call) => {
    const calls = begin({ ...call, prepareCall: settings.prepareCall }, options);
    await calls?.located;
    const prepared = (await settings.prepareCall?.(call)) ?? call;
    return calls ? hooked(calls, { ...prepared, ...own }, hasOwnStream(agent)) : prepared;
  };
  const copy = new (agent.constructor as new (settings: Settings) => Agent)({ ...settings, prepareCall });
  if (copy.settings?.prepareCall !== prepareCall) {
    throw new TypeError("durable takes generateText, streamText, or an agent whose constructor takes its settings");
  }
  for (const way of ["generate", "stream"] as const) {
    const method = copy[way].bind(copy);
    copy[way] = (call) => {
      if (!currentContext()) return method(call);
      const { timeout, experimental_transform, experimental_steering } = call;
      const own = { experimental_transform, experimental_steering, ...(timeout !== undefined && { timeout }) };
      return method({ ...call, timeout: withoutChunks(timeout), [CALL]: own });
    };
  }
  return copy;
}

/** The library gets a response only once it is stored, so the model's step applies the limits on chunks. */
function withoutChunks(timeout: Timeout | undefined): Timeout | undefined {
  return typeof timeout === "object" ? { ...timeout, firstChunkMs: undefined, chunkMs: undefined } : timeout;
}

/** Returns true for a subclass with its own `stream`, which may add a transform. */
function hasOwnStream(agent: object): boolean {
  let count = 0;
  for (let at: object | null = agent; at; at = Reflect.getPrototypeOf(at)) count += Number(Object.hasOwn(at, "stream"));
  return count > 1;
}

function begin(call: Settings, options: AgentOptions): Calls | undefined {
  return Calls.begin(options, call.id, call.toolsContext, () => ({
    prompt: digest(JSON.stringify(call.prompt ?? call.messages ?? null)),
    settings: digest(dataOf([call.instructions ?? call.system, call.options])),
    context: call.toolsContext === undefined ? undefined : digest(dataOf(call.toolsContext)),
    model: digest(typeof call.model === "object" ? `${call.model.provider}/${call.model.modelId}` : String(call.model)),
    options: digest(dataOf([call.options, call.runtimeContext, call.providerOptions, call.temperature, call.seed])),
    isDynamic: (call.prepareStep ?? call.prepareCall) && true,
  }));
}

function refuseUnsupported(calls: Calls, { experimental_steering, tools = {}, include = {} }: Settings): void {
  const refusal = (feature: string, remedy: string) =>
    new Permanent(`a durable agent does not support ${feature}; ${remedy}`, { category: "step_refused" });
  if (experimental_steering) throw refusal("experimental_steering", "take messages with steps.receive in prepareStep");
  if (Object.values(tools).some((tool) => tool.experimental_toolCaller?.type === "local")) {
    throw refusal("code mode (experimental_toolCallers)", "let the model call those tools directly");
  }
  for (const name of ["requestBody", "responseBody", "rawChunks"] as const) {
    if (include[name])
      calls.warnOnce(`sets include.${name}, but a durable agent does not store raw requests or responses`);
  }
}

function hooked(calls: Calls, settings: Settings, mayTransform = false): Settings {
  refuseUnsupported(calls, settings);
  const { prepareStep, timeout, experimental_repairToolCall, repairToolCall = experimental_repairToolCall } = settings;
  const tools = new Tools(calls, settings.tools ?? {});
  const { firstChunkMs, chunkMs } = typeof timeout === "object" ? timeout : {};
  const isChecked = mayTransform || [settings.experimental_transform ?? []].flat().length > 0;
  const rules: Rules = { isChecked, firstChunkMs, chunkMs, onResponse: (response) => tools.recall(response) };
  return {
    ...settings,
    // The steps are retried, and the library must not repeat one that has failed for good.
    maxRetries: 0,
    timeout: withoutChunks(timeout),
    tools: settings.tools && tools.all,
    toolApproval: tools.approval(settings.toolApproval),
    repairToolCall: repairToolCall && tools.repair(repairToolCall),
    ...(isChecked && { onChunk: publishing(calls, settings.onChunk) }),
    prepareStep: async (step) => {
      tools.forget();
      const prepared = await prepareStep?.(step);
      return { ...prepared, model: await durableModel(calls, prepared?.model ?? step.model, rules) };
    },
  };
}

/** Writes each text to the execution's stream once it has left the transforms. */
function publishing(calls: Calls, onChunk: Settings["onChunk"]): Settings["onChunk"] {
  let text = "";
  return async (event) => {
    if (event.chunk.type === "text-delta") {
      text += event.chunk.text;
    } else {
      const passed = text;
      text = "";
      await calls.publish(passed).catch((error: Error) => (calls.failure = error));
    }
    await onChunk?.(event);
  };
}
