// Makes each tool call of the Vercel AI SDK a step, so that a resumed handler does not repeat its side effects. The
// functions that repair a call's arguments or decide on its approval become steps too, so that every run takes the same
// path.
import { messageOf, Permanent, StepFailed } from "../core/errors.js";
import { builtin } from "../core/node.js";
import { Unstorable } from "../steps/bugs.js";
import { currentStep } from "../worker/current.js";
import type { Calls } from "./calls.js";
import { type Change, holderOf } from "./context.js";
import { isOfEngine } from "./failures.js";
import { noteTool, restartIfMixedUp } from "./inner.js";
import type { Response } from "./responses.js";
import type { Changed } from "./tries.js";
import { pack, type Packed, unpack } from "./values.js";

export type Maybe<T> = T | PromiseLike<T>;
type Status = string | { type: string; reason?: string } | undefined;
type Call = { toolCallId: string; abortSignal?: AbortSignal; context?: unknown; toolContext?: unknown };
type Policy<T> = T | ((input: unknown, call: Call) => Maybe<T>);
type ToolCall = { toolName: string; toolCallId: string; input: unknown };
type Result = { toolCallId: string; input: unknown; output: unknown };

export type Approval = Record<string, Policy<Status>> | ((request: { toolCall: ToolCall }) => Maybe<Status>);
export type Repair = (request: { toolCall: ToolCall }) => Maybe<ToolCall | null>;

/** The key under which the library's `toolSearch` tool has its search function. */
const SEARCH = Symbol.for("vercel.ai.toolSearch.search");

export interface Tool {
  inputSchema?: unknown;
  execute?: (input: unknown, call: Call) => unknown;
  needsApproval?: Policy<boolean>;
  toModelOutput?: (result: Result) => unknown;
  experimental_toolCaller?: { type: string };
  [SEARCH]?: (request: unknown) => unknown;
}

/** The stored end of the application's code. */
interface Outcome extends Changed {
  output?: unknown;
  types?: Packed["types"];
  error?: string;
  /** The name of the error, or null if something else was thrown. */
  name?: string | null;
  /** What `toModelOutput` has made of the output. */
  shown?: Packed;
}

/** A schema that accepts any input, for a tool that no longer exists. */
const ANY_INPUT = { [Symbol.for("vercel.ai.schema")]: true, jsonSchema: {}, validate: undefined };

/**
 * The error categories that fail the agent instead of going to the model as a result, because a replay can fix them.
 */
const OF_ENGINE = ["budget_exceeded", "step_refused", "wait_refused"];

/** A value for each call. A model may repeat an id, but the library keeps passing the same object as the input. */
class ByCall<T> {
  readonly #values = new Map<unknown, T>();

  set(id: string, input: unknown, value: T): void {
    this.#values.set(id, value);
    if (Object(input) === input) this.#values.set(input, value);
  }

  get(id: string, input: unknown): T | undefined {
    return (Object(input) === input ? this.#values.get(input) : undefined) ?? this.#values.get(id);
  }
}

/** A value that cannot be packed needs new code. In a step's body, the error parks the execution. */
function packed(value: unknown, subject: string): Packed {
  try {
    return pack(value);
  } catch (cause) {
    throw new Unstorable(`${subject} cannot be stored: ${messageOf(cause)}`);
  }
}

/** Runs the application's code. An ordinary error is an outcome too, because the library shows it to the model. */
async function outcomeOf(work: () => unknown): Promise<Outcome> {
  try {
    const result = await work();
    if (!(Symbol.asyncIterator in Object(result))) return { output: result };
    let output: unknown;
    // A tool may yield preliminary results. Only the last one is kept.
    for await (output of result as AsyncIterable<unknown>);
    return { output };
  } catch (error) {
    if (isOfEngine(error)) throw error;
    if (error instanceof Error) return { error: error.message, name: error.name };
    return {
      error: typeof error === "string" ? error : (JSON.stringify(error ?? undefined) ?? "unknown error"),
      name: null,
    };
  }
}

/** Converts an outcome to the form in which its step stores it. */
function stored({ output, ...rest }: Outcome): Outcome {
  const { json, types } = packed(output, "the result");
  return { ...rest, output: json, types };
}

/** Returns the value of a stored outcome, or throws its error. */
function outputOf({ output, types, error, name = "Error" }: Outcome): unknown {
  if (error === undefined) return unpack({ json: output, types });
  // eslint-disable-next-line @typescript-eslint/only-throw-error -- The model reads what the tool has thrown.
  throw name === null ? error : Object.assign(new Error(error), { name });
}

/**
 * For each run of a handler, the error text for a change to a context that could not be restored. All agents of that
 * run may share the context, so any further tool with a context then fails.
 */
const losses = new WeakMap<object, string>();

/** The tools of one run of an agent. */
export class Tools {
  /** The wrapped tools, which the library gets in place of the application's. */
  readonly all: Record<string, Tool> = {};
  /** The ids of the calls whose arguments have gone through `repair`. */
  readonly #repaired = new Set<string>();
  /** The stored changes that could not be made in this turn of the agent. */
  readonly #unapplied: { tool: string; context: unknown; change: Change }[] = [];

  constructor(
    private readonly calls: Calls,
    private readonly given: Record<string, Tool>,
  ) {
    for (const [name, tool] of Object.entries(given)) {
      const search = tool[SEARCH];
      if (search)
        this.all[name] = { ...tool, [SEARCH]: (request) => this.#step(`${name}/search`, () => search(request)) };
      else this.all[name] = tool.execute ? this.#durable(name, tool) : tool;
    }
  }

  /**
   * Adds placeholders for the tools that a stored response calls, but that have since been removed or renamed. The
   * library then still gets the stored results of those calls.
   */
  recall({ content }: Response): void {
    for (const { type, toolName: name, toolCallId } of content) {
      if (type !== "tool-call" || Object.hasOwn(this.all, name!)) continue;
      if (this.calls.isStored(`${name}/${toolCallId}`))
        this.all[name!] = this.#durable(name!, { inputSchema: ANY_INPUT });
    }
  }

  /** Removes the tools of `recall`, before the model would see them. */
  forget(): void {
    for (const name of Object.keys(this.all)) if (!Object.hasOwn(this.given, name)) delete this.all[name];
  }

  /** Wraps the application's `repairToolCall` in a step. */
  repair(repair: Repair): Repair {
    return async (request) => {
      const { toolName, toolCallId } = request.toolCall;
      this.#repaired.add(toolCallId);
      return (await this.#step(`${toolName}/${toolCallId}/repair`, () => repair(request))) as ToolCall | null;
    };
  }

  /**
   * Returns a `toolApproval` that waits for a person's vote wherever `approval` or a tool's `needsApproval` asks for
   * one.
   */
  approval(approval: Approval = {}): Approval {
    if (typeof approval === "function") {
      return (request) => this.#decide(request.toolCall, () => approval(request));
    }
    const entries = Object.entries(this.given).map(([toolName, { needsApproval }]) => {
      const own = Object.hasOwn(approval, toolName) ? approval[toolName] : undefined;
      const policy = own ?? needsApproval;
      const decide = (input: unknown, call: Call) => {
        const bound =
          typeof policy === "function" ? () => policy(input, { ...call, context: call.toolContext }) : policy;
        return this.#decide({ toolName, toolCallId: call.toolCallId, input }, bound, !own);
      };
      return [toolName, decide] as const;
    });
    return Object.fromEntries(entries);
  }

  /**
   * Applies a policy to one call, and waits for a vote if it asks for one. A function's verdict is stored, so that a
   * later run cannot skip the vote. `isFlag` means that the policy is a `needsApproval`, which gives a boolean.
   */
  async #decide(
    call: ToolCall,
    policy: Status | boolean | (() => Maybe<Status | boolean>),
    isFlag = false,
  ): Promise<Status> {
    const { calls } = this;
    const { toolName, toolCallId, input } = call;
    const label = `${toolName}/${toolCallId}`;
    const asks = (verdict: Status | boolean) =>
      isFlag ? !!verdict : (typeof verdict === "object" ? verdict?.type : verdict) === "user-approval";
    if (typeof policy !== "function" && !asks(policy)) return (policy || undefined) as Status;
    await this.#bind(call);
    const verdict = typeof policy === "function" ? await calls.run(`${label}/policy`, async () => policy()) : policy;
    if (!asks(verdict)) return (verdict || undefined) as Status;

    const vote = () => calls.isApproved(toolName, toolCallId, pack(input).json);
    let isApproved = await vote();
    // Version 0.3.0 did not store repairs, so its approver may have seen other arguments. A second vote is then needed,
    // unless the tool has already run without one.
    const isUnsure = calls.lacksRepairs && this.#repaired.has(toolCallId);
    if (isApproved && isUnsure && (!calls.isStored(label) || calls.isStored(`${label}/approval`)))
      isApproved = await vote();
    return isApproved ? "approved" : { type: "denied", reason: "A person has not approved this call." };
  }

  /**
   * Stores the arguments of a call, and restores them in later runs. A schema may generate other values in each run,
   * but the tool must get exactly what the approver saw.
   */
  async #bind({ toolName, toolCallId, input }: ToolCall): Promise<void> {
    const own = packed(input, `the input of ${toolName}`);
    const first = await this.calls.run(`${toolName}/${toolCallId}/arguments`, () => Promise.resolve(own));
    const textOf = (value: unknown) => JSON.stringify(pack(value));
    if (JSON.stringify(first) === JSON.stringify(own)) return;
    // The library passes this object to the tool, and keeps it in the history.
    const wanted = Object(unpack(first)) as Record<string, unknown>;
    const found = Object(input) as Record<string, unknown>;
    for (const key of Object.keys({ ...found, ...wanted })) {
      if (!Object.hasOwn(wanted, key)) Reflect.deleteProperty(found, key);
      else if (textOf(found[key]) !== textOf(wanted[key])) Reflect.set(found, key, wanted[key]);
    }
    const plain = (value: Packed) => unpack(JSON.parse(JSON.stringify(value)) as Packed);
    if (builtin("node:util").isDeepStrictEqual(plain(pack(input)), plain(first))) return;
    const reason =
      `the input of ${toolName} differs from the stored input; ` + "make its schema return the same value on each run";
    throw new Permanent(reason, { category: "step_refused" });
  }

  /**
   * Runs a callback as a step. The library swallows its errors, so a fatal one is kept for the next model call to
   * throw.
   */
  async #step(label: string, work: () => unknown): Promise<unknown> {
    try {
      return outputOf(await this.calls.run(label, async () => stored(await outcomeOf(work))));
    } catch (error) {
      if (this.#isFatal(error)) this.calls.failure = error;
      throw error;
    }
  }

  /**
   * Returns true if an error must fail the agent. Version 0.3.0 showed every failure to the model. So if the next model
   * call is already stored, the failure is shown again, and the run takes the same path.
   */
  #isFatal(error: unknown): error is Error {
    if (!(error instanceof StepFailed)) return isOfEngine(error);
    return OF_ENGINE.includes(error.category) && !this.calls.isStored("model");
  }

  /** Wraps one tool, so that `execute` runs as a step, and `toModelOutput` returns what that step has stored. */
  #durable(name: string, tool: Tool): Tool {
    const ends = new ByCall<{ shown?: Packed; failure?: Error }>();
    const execute = async (input: unknown, call: Call) => {
      try {
        const outcome = await this.#call(name, tool, input, call);
        ends.set(call.toolCallId, input, outcome);
        return outputOf(outcome);
      } catch (error) {
        if (!this.#isFatal(error)) throw error;
        // The library catches all errors of `execute`, but none of `toModelOutput`. So the error is thrown from there.
        ends.set(call.toolCallId, input, { failure: error });
        return undefined;
      }
    };
    const toModelOutput = (result: Result) => {
      const { shown, failure } = ends.get(result.toolCallId, result.input) ?? {};
      if (failure) throw failure;
      this.#refuseUnapplied();
      if (shown) return unpack(shown);
      if (tool.toModelOutput) return tool.toModelOutput(result);
      if (typeof result.output === "string") return { type: "text", value: result.output };
      return { type: "json", value: JSON.parse(JSON.stringify(result.output) ?? "null") as unknown };
    };
    return { ...tool, execute, toModelOutput };
  }

  /**
   * Throws if a stored change has no object to apply to. It runs after all parallel tools, because a slower tool may
   * have created the object that a faster one changed.
   */
  #refuseUnapplied(): void {
    for (const { tool, context, change } of this.#unapplied.splice(0)) {
      if (holderOf(context, change)) continue;
      throw new Permanent(lossOf(tool, change, "compute the initial value in a step"), { category: "step_refused" });
    }
  }

  /** Runs a tool as a step. If the step is already stored, this repeats its changes to the context instead. */
  async #call(name: string, tool: Tool, input: unknown, call: Call): Promise<Outcome> {
    const { calls } = this;
    const { toolCallId, context } = call;
    const tries = calls.tries(context);
    const work = async (): Promise<Outcome> => {
      const ended = await outcomeOf(() =>
        tool.execute!(input, { ...call, abortSignal: calls.signal(call.abortSignal) }),
      );
      restartIfMixedUp();
      const shown =
        ended.error === undefined ? await shownOf(tool, { toolCallId, input, output: ended.output }) : undefined;
      return stored({ ...ended, shown });
    };

    const body = async (): Promise<Outcome> => {
      const loss = losses.get(calls.handler.ctx);
      if (loss && context !== undefined) throw new Permanent(loss, { category: "step_refused" });
      noteTool();
      const outcome = await tries.run(currentStep()!, work);
      for (const change of outcome.changes ?? [])
        if (change.lost)
          calls.warnOnce(`cannot run further tools with this context after a wait: ${lossOf(name, change)}`);
      return outcome;
    };

    try {
      const outcome = await calls.tool(name, toolCallId, () => JSON.stringify(pack(input)), body);
      for (const change of tries.first ? [] : tries.repeat(outcome)) {
        // After a value that could not be stored, changes inside that value are expected to be lost too.
        if (change.value && !losses.has(calls.handler.ctx)) this.#unapplied.push({ tool: name, context, change });
        losses.set(calls.handler.ctx, lossOf(name, change));
      }
      return outcome;
    } finally {
      tries.abandon();
    }
  }
}

/** If `toModelOutput` throws, the tool must not run again. The library's own call of it then fails the agent. */
async function shownOf({ toModelOutput }: Tool, result: Result): Promise<Packed | undefined> {
  if (!toModelOutput) return undefined;
  const { output, error } = await outcomeOf(() => toModelOutput(result));
  return error === undefined ? packed(output, "the result of toModelOutput") : undefined;
}

/** Describes a change to a context that cannot be restored. */
function lossOf(tool: string, { path, lost }: Change, remedy = "keep only plain data there"): string {
  const change = `the tool "${tool}" has changed "${path.join(".")}" of its context`;
  return `${change}, which cannot be restored because ${lost}; ${remedy}`;
}
