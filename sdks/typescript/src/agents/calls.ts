// Turns the model calls and tool calls of an AI agent into steps, so that a resumed handler neither pays for them nor
// runs them again. It also counts tokens against a budget, and waits for approvals.
//
// An *agent run* is one call of `generate` or `stream`, with all the calls that it leads to. *The library* is the
// Vercel AI SDK. An *inner agent* runs in the body of a step, where its calls cannot be steps; see `inner.ts`.
import { sizeOf } from "../core/codec.js";
import { Permanent, refuseUnknown } from "../core/errors.js";
import { deferred } from "../core/time.js";
import type { RunOptions } from "../steps/tries.js";
import type { RunState } from "../steps/state.js";
import type { Steps } from "../steps/api.js";
import { Wait } from "../steps/wait.js";
import { type Context, reserve } from "../worker/context.js";
import { type Current, current, currentStep, currentSteps } from "../worker/current.js";
import { Words } from "../worker/words.js";
import { currentBranch } from "./branch.js";
import { judged, revive } from "./failures.js";
import { Inner } from "./inner.js";
import { labelOf, Names } from "./names.js";
import { type Input, Runs } from "./runs.js";
import { Tries } from "./tries.js";

const SUBJECT_BYTES_MAX = 4096;

/** The default retries of a model call. With the default backoff, they last ten minutes. */
const MODEL_RETRIES = 15;

/** The least pauses before each retry of an inner agent. They are long, as its outer step has only three retries. */
const INNER_PAUSES_MS = [1000, 30_000, 300_000];

/** The options of `durable`. */
export interface AgentOptions {
  /**
   * Names this agent run, and is the prefix of its step names. The default is the agent's `id`, or `agent`.
   *
   * Unnamed runs of an agent called `support` are numbered `support`, `support#2` and so on. When the handler resumes,
   * the adapter matches each agent run to its stored steps by its input: the prompt, context, model, call options and
   * any fixed instructions. Sequential agent runs are also matched by their order. Parallel agent runs with equal input
   * are matched by the branch that started them. A branch is an index in `Promise.all`, `allSettled` or `any`, so add
   * new branches at the end.
   *
   * Without names, matching is uncertain in these cases:
   *
   * - If the input of a parallel agent run has changed, for example through a deploy or a timestamp, the adapter
   *   matches the other branches first. It then uses the most similar stored agent run that is left, and logs a
   *   warning.
   * - A stored agent run may belong either to a branch that a deploy has changed, or to a slower branch that has not
   *   called the agent yet. The execution then parks.
   * - Branches may not identify their agent runs, as in a pool of tasks that share a queue. If agent runs with equal
   *   input then start in another order, the execution parks.
   * - The adapter cannot detect the branch of `streamText` or of a queued callback, and matches equal inputs by
   *   starting order. If such agent runs overlap and their order depends on I/O outside a step, the worker logs a
   *   warning, and the execution parks when it resumes.
   *
   * Agent runs with equal input are interchangeable if they have fixed instructions and called no tool. Swapping their
   * answers is harmless, so the execution does not park for them.
   *
   * A parked execution keeps trying to resume. It continues once the branches start in an order that the adapter can
   * match, or you roll back the deploy. If you add names while it is parked, its agent runs start over with new
   * idempotency keys, so tools may repeat their side effects.
   *
   * If several inner agents call the same tool with the same arguments, each call gets its own idempotency key. On a
   * retry, the adapter matches the keys to the agents by their input and their parallel branch. If the match is
   * ambiguous, the execution parks when the tool asks for its key.
   *
   * Each resume takes 1 second longer if an agent run's input differs from the stored input, or up to 5 seconds longer
   * if the prompt differs. Compute timestamps and random ids in a step to avoid that.
   */
  name?: string;
  /** Counts the `tokens` of each model call. */
  budget?: string;
  /** The tokens that the budget must have left before a model call. The default is 1. */
  reserve?: number;
  /** The wait for a tool that needs approval. The default is `Wait.approval()`. */
  approval?: Wait;
  /** Shows a tool's arguments in the subject of its approval, which is never encrypted. The default is true. */
  showArguments?: boolean;
  /**
   * By default the model's text goes to the execution's stream once it has passed the agent's transforms. With true it
   * goes there unchecked, and with false not at all.
   */
  stream?: boolean;
}

export function checkOptions(options: AgentOptions): void {
  const { name, budget, reserve = 1, approval, showArguments, stream, ...rest } = options;
  refuseUnknown(rest, "An agent");
  if (!(reserve >= 1))
    throw new RangeError("reserve must be at least 1 token, or the agent would not stop when its budget runs out");
}

/**
 * Makes one call of a model. It passes each response's tokens to `count`, and streams the text to `words`, if given.
 */
export type Ask<T> = (count: (tokens: number) => void, words?: Words) => Promise<T>;

/**
 * The state that all agents in one run of a handler share. `runs` matches agent runs to stored steps, for each agent
 * name. `asking` queues the approvals, because an execution can suspend for only one at a time.
 */
const shared = new WeakMap<Context, { runs: Map<string, Runs>; asking: Promise<unknown> }>();

/** The calls of one agent run. */
export class Calls {
  /** An error that must end the agent, but that the library has swallowed. The next model call throws it. */
  failure?: Error;
  /** True if version 0.3.0 has stored the latest response. It did not store the arguments that an approver saw. */
  isLegacy = false;
  /** Resolves once this run knows the names of its steps. */
  readonly claimed?: Promise<unknown>;
  /**
   * Resolves once this run knows its branch. Only the promise that the application awaits may depend on it, because
   * `currentBranch` cannot follow a promise with several consumers. That is why `claimed` waits on a separate one.
   */
  readonly located?: Promise<void>;
  readonly #names = new Names();
  readonly #state: RunState;
  /** The handler's steps. An inner agent has none, and has `#inner` instead. */
  readonly #steps?: Steps;
  readonly #inner?: Inner;
  readonly #runs: Runs;
  /** The prefix of this run's step names. It gains the run's number once `claimed` resolves. */
  #name: string;
  /** True if the text of the latest response has not been written, because it must pass a check first. */
  #isHeld = false;

  private constructor(
    readonly handler: Current,
    readonly options: AgentOptions,
    id: string | undefined,
    private readonly input: Input,
    contexts: unknown,
  ) {
    this.#state = handler.lease.parking as RunState;
    this.#name = labelOf({ name: id, ...options }.name ?? "agent");
    this.#steps = currentSteps();
    if (!shared.has(handler.ctx)) shared.set(handler.ctx, { runs: new Map(), asking: Promise.resolve() });
    const { runs } = shared.get(handler.ctx)!;
    this.#runs = runs.get(this.#name) ?? new Runs(this.#state, this.#name, (message) => this.warnOnce(message));
    runs.set(this.#name, this.#runs);

    if (!this.#steps) this.#inner = new Inner(this.#state, currentStep()!, this.#name, input, contexts);

    const found = deferred();
    this.located = currentBranch().then((branch) => {
      input.branch = branch;
      found.resolve();
    });
    this.claimed = found.promise.then(async () => {
      if (this.#inner) this.#inner.locate(input.branch, options.name);
      else this.#name = await this.#runs.claim(input, options.name !== undefined);
    });
    // This prevents an unhandled rejection. The first model call awaits the promise, but perhaps several turns later.
    void Promise.allSettled([this.claimed]);
  }

  /** Begins an agent run. Returns `undefined` outside a handler, and throws in a handler that takes no steps. */
  static begin(
    options: AgentOptions,
    id: string | undefined,
    contexts: unknown,
    input: () => Input,
  ): Calls | undefined {
    const handler = current();
    if (handler && !handler.steps) {
      throw new Permanent("a durable agent needs a handler with the parameter steps", { category: "step_refused" });
    }
    return handler && new Calls(handler, options, id, input(), contexts);
  }

  warnOnce(message: string): void {
    this.handler.lease.host.warnOnce(`${this.handler.ctx.kind} ${message}.`);
  }

  /** Combines the abort signal of the running step with others. */
  signal(...others: (AbortSignal | undefined)[]): AbortSignal {
    return AbortSignal.any([this.handler.ctx.signal, ...others.filter((other) => other !== undefined)]);
  }

  /** Returns true if the next step with this label has ended in an earlier run. */
  isStored(label: string): boolean {
    const kind = this.#state.journal.steps.get(`${this.#name}/${this.#names.next(label)}`)?.kind;
    return !!this.#steps && (kind === "result" || kind === "failed");
  }

  /**
   * Runs one call as a step that is named after this agent run and `label`. An inner agent stores it in its own way.
   */
  async run<T>(label: string, body: () => Promise<T>, options?: RunOptions<unknown>): Promise<T> {
    const name = this.#names.take(label);
    await this.claimed;
    if (this.#inner) return this.#inner.run(name, body);
    const step = () => this.#steps!.run<unknown>([this.#name, name], body, options);
    return (await this.#runs.starts.during(this.input, step)) as T;
  }

  /** Begins to watch the context of one call of a tool. */
  tries(context: unknown): Tries {
    return new Tries(this.#state, context, this.#inner?.outer, this.#inner?.id);
  }

  /** Runs the code of a tool as a step with its own idempotency key. */
  tool<T>(name: string, id: string, argumentsText: () => string, body: () => Promise<T>): Promise<T> {
    const run = () => this.run(`${name}/${id}`, body);
    return this.#inner ? this.#inner.keyed(name, argumentsText(), run) : run();
  }

  /**
   * Runs a model call as a step. `isChecked` means that a transform may still filter the text. The text is then not
   * streamed here but by `publish`, unless the option `stream` says otherwise.
   */
  async model<T>(ask: Ask<T>, isChecked: boolean): Promise<T> {
    if (this.failure) throw this.failure;
    const { stream } = this.options;
    const isShown = !!this.#steps && stream !== false;
    const isHeld = isShown && isChecked && !stream;
    if (isHeld) {
      const remedy = "set stream: true if the transform does not filter the text, as with smoothStream";
      this.warnOnce(
        `has an agent with a stream transform, so readers get each text only once it is complete; ${remedy}`,
      );
    }

    const body = async () => {
      const words = isShown && !isHeld ? new Words(this.handler.lease) : undefined;
      // The input is stored with the response, so that a later run can tell which agent run these steps belong to.
      return { ...this.input, isHeld: isHeld || undefined, response: await this.#counted(ask, words) };
    };
    const options = { retries: this.#state.settings.stepDefaults?.retries ?? MODEL_RETRIES };
    const stored = await this.run("model", body, options).catch(async (error: unknown) => {
      await this.#state.hold(revive(error));
      throw error;
    });
    if (stored.prompt !== this.input.prompt) {
      const remedy = "build the prompt from step results, and give each parallel run its own name";
      this.warnOnce(`resumes the agent "${this.#name}" with stored responses to a different prompt; ${remedy}`);
    }
    this.isLegacy = stored.settings === undefined;
    this.#isHeld = !!stored.isHeld;
    return stored.response;
  }

  /** Makes a model call within the budget, and classifies its error. Tokens are counted even if the call fails. */
  async #counted<T>(ask: Ask<T>, words?: Words): Promise<T> {
    const { budget, reserve: least = 1 } = this.options;
    const reserved = budget === undefined ? undefined : await reserve(this.handler.lease, budget, { tokens: least });
    let tokens = 0;
    try {
      const response = await ask((more) => (tokens += more), words);
      if (reserved && !tokens)
        this.warnOnce("calls a model that does not report token usage, so the budget is not enforced");
      return response;
    } catch (error) {
      const retryCount = this.#inner && Math.min(this.#inner.outer.retryCount, INNER_PAUSES_MS.length - 1);
      throw judged(error, this.input, retryCount === undefined ? 0 : INNER_PAUSES_MS[retryCount]!);
    } finally {
      if (tokens > 0) await reserved?.settlePaid({ tokens });
      await reserved?.[Symbol.asyncDispose]();
    }
  }

  /** Streams the latest response's text once it has passed the agent's checks, unless it was already streamed. */
  async publish(text: string): Promise<void> {
    if (this.#isHeld && text) await this.run("text", () => new Words(this.handler.lease).write(text));
  }

  /** Suspends the execution until a person has voted on a tool call, after any earlier approvals of this handler. */
  async isApproved(tool: string, id: string, input: unknown): Promise<boolean> {
    const steps = this.#steps;
    const { approval = Wait.approval(), showArguments } = this.options;
    if (!steps) {
      const remedy = "give that tool to the outer agent, or run the inner one from the handler";
      const reason = `${tool} needs approval inside a step, which cannot wait; ${remedy}`;
      throw new Permanent(reason, { category: "wait_refused" });
    }
    if (showArguments === undefined && this.handler.lease.codec.layers.length > 0 && !("subject" in approval.rules)) {
      const remedy = "set showArguments: false on the agent to hide them, or true to silence this warning";
      this.warnOnce(`stores the arguments of "${tool}" unencrypted, so that approvers can read them; ${remedy}`);
    }
    const name = [this.#name, this.#names.take(`${tool}/${id}/approval`)] as const;
    const whole = showArguments === false ? tool : `${tool} ${JSON.stringify(input)}`;
    const subject = sizeOf(whole) > SUBJECT_BYTES_MAX ? `(cut from ${sizeOf(whole)} bytes) ${whole}` : whole;
    const turn = shared.get(this.handler.ctx)!;
    const resumed = turn.asking.then(() => steps.wait(name, { ...approval, rules: { subject, ...approval.rules } }));
    turn.asking = Promise.allSettled([resumed]);
    return (await this.#runs.starts.during(this.input, () => resumed)).isApproved;
  }
}
