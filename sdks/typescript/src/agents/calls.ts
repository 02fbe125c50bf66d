// Turns the model calls and tool calls of an AI agent into steps, so that a resumed handler neither pays for them nor
// runs them again. It also counts tokens against a budget, and waits for approvals.
//
// An agent that runs in the body of a step cannot make its calls steps; see `inner.ts`.
import { sizeOf } from "../core/codec.js";
import { Permanent, refuseUnknown } from "../core/errors.js";
import { deferred } from "../core/time.js";
import type { RunOptions } from "../steps/tries.js";
import type { RunState } from "../steps/state.js";
import type { Steps } from "../steps/api.js";
import { hasBegun, Wait } from "../steps/wait.js";
import { type Context, reserve } from "../worker/context.js";
import { type Current, current, currentSteps, runningStep } from "../worker/current.js";
import { Words } from "../worker/words.js";
import { currentBranch } from "./branch.js";
import { judged, revive } from "./failures.js";
import { Inner } from "./inner.js";
import type { Input } from "./input.js";
import { labelOf, Names } from "./names.js";
import { Runs } from "./runs.js";
import { Tries } from "./tries.js";

const SUBJECT_BYTES_MAX = 4096;

/** The default retries of a model call. With the default backoff, they last ten minutes. */
const MODEL_RETRIES = 15;

/** The least pauses before each retry of an inner agent. They are long, as its outer step has only three retries. */
const INNER_PAUSES_MS = [1000, 30_000, 300_000];

const UNCOUNTED =
  "the model does not report token usage, so the agent's budget cannot be enforced; " +
  "set the agent's option reserve to the tokens that such a call should count as, or remove its budget";

/** Blocks the agent of a run that has ended. */
const never = () => new Promise<never>(() => {});

/** The options of `durable`. */
export interface AgentOptions {
  /**
   * Names this agent run, and is the prefix of its step names. The default is the agent's `id`, or `agent`.
   *
   * Unnamed runs of an agent called `support` are numbered `support`, `support#2` and so on. When the handler resumes,
   * the adapter matches each agent run to its stored steps by its input: the prompt, context, model, call options and
   * any fixed instructions. Sequential agent runs are also matched by their order.
   *
   * A parallel agent run needs its own name, such as an order's id, unless its input identifies it. The execution parks
   * before the run calls its model in these cases:
   *
   * - The agent has `prepareCall` or `prepareStep`, and runs in `Promise.all`, `allSettled` or `any`.
   * - Another parallel run of the agent has equal input.
   * - The input has changed, for example through a timestamp, and the rest of it does not single out a stored run.
   *
   * Add the names and deploy, and the execution continues. A run that has already stored steps keeps them, with their
   * idempotency keys. The adapter finds them by the run's input and by its index in `Promise.all`, so do not change the
   * prompt or reorder the branches in the same deploy.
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
  /**
   * The tokens that the budget must have left before a model call. The default is 1.
   *
   * A call whose response reports no usage counts as this many tokens. Without this option, it parks the execution.
   */
  reserve?: number;
  /** The wait for a tool that needs approval. The default is `Wait.approval()`. */
  approval?: Wait;
  /**
   * Shows a tool's arguments in the subject of its approval, which is never encrypted. The default is true. With
   * encryption there is no default, and the execution parks until you choose.
   */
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
  lacksRepairs = false;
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
    this.#runs = this.#runsOf(this.#name);

    if (!this.#steps) this.#inner = new Inner(this.#state, runningStep()!, this.#name, input, contexts);

    const found = deferred();
    this.located = currentBranch().then((branch) => {
      input.branch = branch;
      found.resolve();
    });
    this.claimed = found.promise.then(async () => {
      if (this.#inner) this.#inner.locate(input.branch, options.name);
      else this.#name = await this.#claim(labelOf(id ?? "agent"));
    });
    // This prevents an unhandled rejection. The first model call awaits the promise, but perhaps several turns later.
    void Promise.allSettled([this.claimed]);
  }

  #runsOf(label: string): Runs {
    const { runs } = shared.get(this.handler.ctx)!;
    if (!runs.has(label)) runs.set(label, new Runs(this.#state, label, (message) => this.warnOnce(message)));
    return runs.get(label)!;
  }

  /** Returns the prefix of this run's step names. `unnamed` is the label that the run would have without its name. */
  async #claim(unnamed: string): Promise<string> {
    const isNamed = this.options.name !== undefined;
    const mayAdopt = isNamed && unnamed !== this.#name;
    const adopted = mayAdopt ? await this.#runsOf(unnamed).adopt(this.#runs, this.input) : undefined;
    return adopted ?? this.#runs.claim(this.input, isNamed);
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
      return { ...this.input, isHeld: isHeld || undefined, ...(await this.#counted(ask, words)) };
    };
    const options = { retries: this.#state.settings.stepDefaults?.retries ?? MODEL_RETRIES };
    const stored = await this.run("model", body, options).catch(async (error: unknown) => {
      await this.#state.hold(revive(error));
      throw error;
    });
    if (stored.prompt !== this.input.prompt) {
      const remedy = "build the prompt from step results";
      this.warnOnce(`resumes the agent "${this.#name}" with stored responses to a different prompt; ${remedy}`);
    }
    if (stored.isUncounted && this.options.budget !== undefined && this.options.reserve === undefined) {
      this.#state.end({ type: "misuse", reason: UNCOUNTED });
      // An inner agent continues, because the execution can park only once the outer step has ended.
      if (this.#steps) await never();
    }
    this.lacksRepairs = stored.settings === undefined;
    this.#isHeld = !!stored.isHeld;
    return stored.response;
  }

  /** Makes a model call within the budget, and classifies its error. Tokens are counted even if the call fails. */
  async #counted<T>(ask: Ask<T>, words?: Words): Promise<{ response: T; isUncounted?: true }> {
    const { budget, reserve: least = 1 } = this.options;
    const reserved = budget === undefined ? undefined : await reserve(this.handler.lease, budget, { tokens: least });
    let tokens = 0;
    try {
      const response = await ask((more) => (tokens += more), words);
      tokens ||= this.options.reserve ?? 0;
      return { response, isUncounted: reserved && !tokens ? true : undefined };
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
    const name = [this.#name, this.#names.take(`${tool}/${id}/approval`)] as const;
    const whole = showArguments === false ? tool : `${tool} ${JSON.stringify(input)}`;
    const subject = sizeOf(whole) > SUBJECT_BYTES_MAX ? `(cut from ${sizeOf(whole)} bytes) ${whole}` : whole;
    const turn = shared.get(this.handler.ctx)!;
    const isUndecided =
      showArguments === undefined && this.handler.lease.codec.layers.length > 0 && !("subject" in approval.rules);
    const resumed = turn.asking.then(async () => {
      if (isUndecided) await this.#refuseToShow(tool, name.join("/"));
      return steps.wait(name, { ...approval, rules: { subject, ...approval.rules } });
    });
    turn.asking = Promise.allSettled([resumed]);
    return (await this.#runs.starts.during(this.input, () => resumed)).isApproved;
  }

  /** Parks the execution instead of storing a tool's arguments unencrypted, unless the wait has already stored them. */
  async #refuseToShow(tool: string, wait: string): Promise<void> {
    // If the server cannot say, parking is safe, and the next run asks again.
    if (await this.#state.hold(hasBegun(this.#state, wait).catch(() => false))) return;

    const fault = `the approval of "${tool}" would store the tool's arguments unencrypted`;
    const remedy = "set showArguments: true on the agent to let approvers read them, or false to hide them";
    this.#state.end({ type: "misuse", reason: `${fault}; ${remedy}` });
    return never();
  }
}
