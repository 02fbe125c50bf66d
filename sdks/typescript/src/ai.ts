// The package `leasehold/ai`, which makes an agent of the Vercel AI SDK (*the library*) durable. It works only through
// the library's hooks, with which it turns each model call and tool call into a step.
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
 * It needs version 7 of the package `ai`.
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
 * Make an agent inside a tool durable too, so that each of its tools gets its own idempotency key. An inner agent
 * counts against the budget only if it is durable. If you loop over a list, load it in a step so that it stays the
 * same.
 *
 * ## The context
 *
 * Context changes are saved in the store, so turn on encryption if they contain secrets. If a tool fails or is
 * interrupted, the adapter reverts its context changes before retrying it. If the adapter cannot restore the context,
 * the agent fails with the error category `step_refused`.
 *
 * - Do not put anything in the context that several executions share, such as a global counter. A retried tool may
 *   change that state twice, and a resume does not restore a value that another execution has changed.
 * - Add connections and other unserializable values to the context in the handler, not in a tool.
 * - Load the initial context in a step if it comes from data that can change.
 * - In parallel tools, change the context after the last `await`, or run the tools one at a time. Otherwise a retried
 *   tool could apply `total += price` twice, or overwrite another tool's change.
 * - In an actor method, the context can be a field of the actor's state. Tools can then change only that field.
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
 *
 * A model call's retries respect `Retry-After`, and free the worker slot while they wait. A rejected request, a used-up
 * quota at the provider or a prompt that is too long fails immediately, with a category such as `model_error:400`. The
 * task's step defaults also apply to model and tool calls. A `retries` value there replaces the 15 retries of model
 * calls. You can catch a model call's final error as `StepFailed` or as the library's own class.
 *
 * In a tool, `Transient` retries the step, `Delay` postpones it, and an exceeded budget fails it. The model does not
 * see those errors. For other errors, the name and message are stored and go to the model.
 *
 * ## Streaming
 *
 * The worker streams a response's first word immediately, and then sends a batch every 80 ms. With
 * `experimental_transform`, or a subclass with its own `stream`, the execution's stream instead receives each complete
 * text after the transforms, and the worker logs one warning. If your transform never blocks text, like
 * `smoothStream()`, set the `stream` option to true to get live text.
 *
 * A provider's stream that ends without a finish reason or usage may be incomplete. The adapter then repeats the call
 * without streaming, and you pay for both calls.
 *
 * ## Budgets and approvals
 *
 * Input and output tokens count against the budget's `tokens` dimension, except those of an interrupted model call. If
 * a response takes the budget over its limit, the agent still uses it, because you have already paid for it. After
 * `budget_exceeded`, replaying the execution continues from that call. Prefer `stopWork: "suspend"` in an actor, where
 * the failure would block later messages. When a budget suspends the execution, parallel calls in progress are
 * cancelled and run again later.
 *
 * If several calls need approval, the agent requests the approvals one at a time. The tool receives exactly the
 * arguments that the approver saw. An actor method that waits for approval needs the `holdsKey` option. Approvers see
 * the tool's name and up to 4,096 bytes of its arguments. To show your own text instead, set `subject` on the wait that
 * you pass as `approval`. That text is never encrypted, so with encryption you must set `subject` or `showArguments`.
 * Until you do, the execution parks before it asks for approval.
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
    // The returned promise depends on `located`, so that the caller's index in a `Promise.all` can be detected.
    return calls?.located && result instanceof Promise ? calls.located.then(() => result as unknown) : result;
  };
  return wrapped as unknown as T;
}

/** Returns a copy of an agent whose `prepareCall` makes each call durable. */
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

/**
 * Removes the time limits on chunks. The library gets a response only once it is stored, so the model's step applies
 * them.
 */
function withoutChunks(timeout: Timeout | undefined): Timeout | undefined {
  return typeof timeout === "object" ? { ...timeout, firstChunkMs: undefined, chunkMs: undefined } : timeout;
}

/** Returns true for a subclass with its own `stream`, which may add a transform. */
function hasOwnStream(agent: object): boolean {
  let count = 0;
  for (let at: object | null = agent; at; at = Reflect.getPrototypeOf(at)) count += Number(Object.hasOwn(at, "stream"));
  return count > 1;
}

/** Begins an agent run, with the digests of its input by which a resumed handler finds its stored steps. */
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

/** Returns the settings with durable models and tools. `mayTransform` means that a subclass may filter the stream. */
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
