// Makes the tools of the Vercel AI SDK steps, together with the code that decides on their arguments.
import { messageOf, Permanent, StepFailed } from "../core/errors.js";
import { builtin } from "../core/node.js";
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

const ANY_INPUT = { [Symbol.for("vercel.ai.schema")]: true, jsonSchema: {}, validate: undefined };

/** The categories of a tool's step that the model must not get as a result, because a replay can mend them. */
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

function packed(value: unknown, subject: string): Packed {
  try {
    return pack(value);
  } catch (cause) {
    throw new Permanent(`${subject} cannot be stored: ${messageOf(cause)}`, { category: "step_refused", cause });
  }
}

/** The library shows an error to the model, so that is an outcome too. */
async function outcomeOf(work: () => unknown): Promise<Outcome> {
  try {
    const result = await work();
    if (!(Symbol.asyncIterator in Object(result))) return { output: result };
    let output: unknown;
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

function stored({ output, ...rest }: Outcome): Outcome {
  const { json, types } = packed(output, "the result");
  return { ...rest, output: json, types };
}

function outputOf({ output, types, error, name = "Error" }: Outcome): unknown {
  if (error === undefined) return unpack({ json: output, types });
  // eslint-disable-next-line @typescript-eslint/only-throw-error -- The model reads what the tool has thrown.
  throw name === null ? error : Object.assign(new Error(error), { name });
}

/** Describes a change to a context that a run of a handler lacks. All its agents may share that context. */
const losses = new WeakMap<object, string>();

/** The tools of one run of an agent. */
export class Tools {
  /** What the library gets. */
  readonly all: Record<string, Tool> = {};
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

  /** Lets the stored calls of a response keep their results, although their tools are gone or have a new name. */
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

  repair(repair: Repair): Repair {
    return async (request) => {
      const { toolName, toolCallId } = request.toolCall;
      this.#repaired.add(toolCallId);
      return (await this.#step(`${toolName}/${toolCallId}/repair`, () => repair(request))) as ToolCall | null;
    };
  }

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

  /** Asks a person where the policy wants one. A function's verdict is stored, so a later run cannot skip the vote. */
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
    // The voter of 0.3.0 may have seen another repair.
    const isUnsure = calls.isLegacy && this.#repaired.has(toolCallId);
    if (isApproved && isUnsure && (!calls.isStored(label) || calls.isStored(`${label}/approval`)))
      isApproved = await vote();
    return isApproved ? "approved" : { type: "denied", reason: "A person has not approved this call." };
  }

  /** Stores the arguments of a call, which a schema or a refinement may make anew in each run, and puts them back. */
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

  /** Runs code whose errors the library swallows. */
  async #step(label: string, work: () => unknown): Promise<unknown> {
    try {
      return outputOf(await this.calls.run(label, async () => stored(await outcomeOf(work))));
    } catch (error) {
      if (this.#isFatal(error)) this.calls.failure = error;
      throw error;
    }
  }

  /** 0.3.0 has shown every failure to the model, so a run that has gone on from there does so again. */
  #isFatal(error: unknown): error is Error {
    if (!(error instanceof StepFailed)) return isOfEngine(error);
    return OF_ENGINE.includes(error.category) && !this.calls.isStored("model");
  }

  #durable(name: string, tool: Tool): Tool {
    const ends = new ByCall<{ shown?: Packed; failure?: Error }>();
    const execute = async (input: unknown, call: Call) => {
      try {
        const outcome = await this.#call(name, tool, input, call);
        ends.set(call.toolCallId, input, outcome);
        return outputOf(outcome);
      } catch (error) {
        if (!this.#isFatal(error)) throw error;
        // The library catches all errors of `execute`, and none of `toModelOutput`.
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

  /** Runs after all parallel tools, because a slower one may restore the object that a faster one changed. */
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

function lossOf(tool: string, { path, lost }: Change, remedy = "keep only plain data there"): string {
  const change = `the tool "${tool}" has changed "${path.join(".")}" of its context`;
  return `${change}, which cannot be restored because ${lost}; ${remedy}`;
}
