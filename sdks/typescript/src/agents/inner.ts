// Stores the calls of an *inner agent*, an AI agent that runs in the body of a step, which is its *outer* step.
//
// A body cannot call steps. So if the outer step is a tool, each call's result is written to the journal as an internal
// entry, and a retry of the tool resumes the agent from those entries. In any other step, the agent starts over.
//
// One tool may start several agents. Here a *run* is one such start. Its *identity* is a digest of its name, prompt and
// settings, and its *variant* a digest of its model and options.
import { sizeOf } from "../core/codec.js";
import { Delay, Permanent } from "../core/errors.js";
import { nextTurn } from "../core/time.js";
import { INNER } from "../steps/journal.js";
import { VALUE_BYTES_MAX } from "../steps/entries.js";
import { stepKey } from "../steps/keys.js";
import type { RunningStep, Step } from "../steps/tries.js";
import type { RunState } from "../steps/state.js";
import { asStep, currentStep } from "../worker/current.js";
import { type Agent, InnerNames } from "./inner-names.js";
import { digest, labelOf, numbered } from "./names.js";
import type { Input } from "./input.js";
import { hasChangesOf, initialDataOf } from "./tries.js";

/** The digests that tell apart the runs with one name, prompt and settings. */
interface Start {
  variant: string;
  /** The context when the run began. */
  start?: string;
  /** That context without the changes of tools. */
  initial?: string;
}

/** What all agents have used in one try of a step. */
interface Used {
  names: InnerNames;
  runs: Map<string, Start & { identity: string; isResumed: boolean }>;
  /** The identities that several runs share, with nothing to tell them apart. */
  ambiguous: Set<string>;
  /** Set if the tool must run again, because one run may have resumed the calls of another. */
  restart?: Delay;
}

/** The agents' shared state for each try of an outer step. */
const used = new WeakMap<Step, Used>();

/** The running steps that are tool calls. */
const tools = new WeakSet<Step>();

/**
 * Marks the running step as a tool call. Inner agents resume only there, because any other body may fail on purpose, in
 * order to get new responses.
 */
export function noteTool(): void {
  const step = currentStep();
  if (step) tools.add(step);
}

/** Throws again if the running tool must restart, in case the tool's own code has caught that error. */
export function restartIfMixedUp(): void {
  const restart = used.get(currentStep()!)?.restart;
  if (restart) throw restart;
}

export class Inner {
  /** Is the same in each try for the runs with this name, prompt and settings. */
  readonly id: string;
  readonly #used: Used;
  /** Describes this run to `InnerNames`, which assigns the idempotency keys of its tools. */
  readonly #agent: Agent;
  /** The key under which this run's calls are stored, or `undefined` if they are not stored. */
  readonly #run?: string;
  /** The stored calls that were requested in this turn of the event loop, and wait to return in order. */
  readonly #found: { seq: number; resolve: () => void }[] = [];

  constructor(
    private readonly state: RunState,
    readonly outer: RunningStep,
    name: string,
    { prompt, settings, context, model, options }: Input,
    contexts: unknown,
  ) {
    this.#used = used.get(outer) ?? {
      names: new InnerNames(state, outer.journalKey()),
      runs: new Map(),
      ambiguous: new Set(),
    };
    used.set(outer, this.#used);

    const identity = digest(JSON.stringify([name, prompt, settings]));
    const variant = digest(JSON.stringify([model, options]));
    const initial = context && digest(initialDataOf(state, contexts));
    this.id = digest(outer.name + identity);
    this.#agent = { input: digest(JSON.stringify([identity, variant, initial])), count: 0 };
    if (!tools.has(outer)) return;

    const { runs, ambiguous } = this.#used;
    const isFirst = !ambiguous.has(identity) && ![...runs.values()].some((run) => run.identity === identity);
    const start = { variant, start: context, initial };
    this.#run = this.#isAmbiguous(identity, start) ? undefined : this.#claim(identity, start);

    const isResumed = this.#run && runs.get(this.#run)!.isResumed;
    // Starting over would apply the earlier try's changes to the context a second time.
    if (isFirst && !isResumed && hasChangesOf(state, this.id, contexts)) {
      const fault = `the agent "${name}" must start over in "${outer.name}", but its changes to the context remain`;
      const remedy = "give each run its own name and the same context in each try";
      throw new Permanent(`${fault}; ${remedy}`, { category: "step_refused" });
    }
  }

  /** Takes the run's branch within the step, and the name that the application has given it. */
  locate(branch?: string, name?: string): void {
    this.#used.names.add(Object.assign(this.#agent, { branch, name }));
  }

  /**
   * Returns true if the tool starts several runs that nothing tells apart. They may start in any order, so none of them
   * resumes. That is recorded in the journal for later tries.
   */
  #isAmbiguous(identity: string, own: Start): boolean {
    const { runs, ambiguous } = this.#used;
    const equal = [...runs].filter(([run, other]) => {
      const starts = other.isResumed ? [other.start, this.#stored("start", run)] : [other.start];
      return other.identity === identity && other.variant === own.variant && starts.includes(own.start);
    });

    if (this.#stored("ambiguous", identity)) ambiguous.add(identity);
    if (equal.length === 0) return ambiguous.has(identity);

    if (!ambiguous.has(identity)) this.#store("ambiguous", identity, "true");
    ambiguous.add(identity);
    // An earlier run may have resumed this one's calls. Unlike an error, a delay uses none of the tool's retries.
    if (equal.some(([, other]) => other.isResumed)) throw (this.#used.restart = new Delay(new Date(0)));
    return true;
  }

  /** Chooses the key of this run, and stores the digests by which a later try finds it again. */
  #claim(identity: string, start: Start): string {
    const run = this.#choose(identity, start);
    this.#used.runs.set(run, { ...start, identity, isResumed: !!this.#stored("model", run) });
    for (const label of ["variant", "start", "initial"] as const) {
      if (start[label] && !this.#stored(label, run)) this.#store(label, run, start[label]);
    }
    return run;
  }

  /**
   * Returns the key of the stored run that began with this context, or else of one whose context only tools have
   * changed since, or else an unused key.
   */
  #choose(identity: string, { variant, start, initial }: Start): string {
    let changed: string | undefined;
    for (let count = 1; ; count++) {
      const run = numbered(identity, count);
      // 0.4.0 stored only the start.
      const stored = { variant: this.#stored("variant", run), start: this.#stored("start", run) };
      if (this.#used.runs.has(run) || (stored.variant ?? variant) !== variant) continue;

      if (!stored.variant && !stored.start) return changed ?? run;
      if (stored.start === start) return run;
      if (!stored.variant || this.#stored("initial", run) === initial) changed ??= run;
    }
  }

  #store(label: string, run: string, value: string): void {
    this.state.push({ kind: "result", name: this.#nameOf(label, run), value: JSON.stringify(value) });
  }

  #stored(label: string, run: string): string | undefined {
    return this.state.journal.json(this.#nameOf(label, run)) as string | undefined;
  }

  /** Returns the name of the journal entry in which a run stores one call or one digest. */
  #nameOf(label: string, run: string): string {
    const { outer } = this;
    return `${INNER}${labelOf(`${outer.name}/${label}`)}/${digest(`${outer.journalKey()}\n${run}\n${label}`)}`;
  }

  /**
   * Runs a tool with an idempotency key of its own. The key depends on the arguments and not on the call's id, because
   * a model that is asked again may answer differently.
   */
  async keyed<T>(tool: string, argumentsText: string, work: () => Promise<T>): Promise<T> {
    const { outer } = this;
    const own = this.#used.names.take(`${tool}/${digest(argumentsText)}`, this.#agent);
    const name = `${outer.name}/${own ?? tool}`;
    const entry = this.#used.names.record();
    if (entry) await this.#written(entry);

    const journalKey = () => (own ? stepKey(outer.journalKey(), 0, 0, name) : this.#refuseKey(name));
    const idempotencyKey = () => (own ? stepKey(outer.idempotencyKey(), 0, 0, name) : this.#refuseKey(name));
    return asStep({ name, journalKey, idempotencyKey, retryCount: outer.retryCount, signal: outer.signal }, work);
  }

  /** Parks the execution if a tool asks for a key that cannot be determined. A tool that never asks runs normally. */
  #refuseKey(name: string): never {
    const fault = `the idempotency key of "${name}" may belong to another inner agent of an earlier try`;
    const reason = `${fault}; start the agents in the same branches as before, or rename the tool to get new keys`;
    this.state.end({ type: "misuse", reason });
    throw new Permanent(reason, { category: "step_refused" });
  }

  run<T>(label: string, body: () => Promise<T>): Promise<T> {
    return this.#used.names.starts.during(this.#agent, () => this.#storing(label, body));
  }

  /** Stores the result of a call in the journal, where the next try of the outer tool finds it. */
  async #storing<T>(label: string, body: () => Promise<T>): Promise<T> {
    const { state, outer } = this;
    if (this.#used.restart) throw this.#used.restart;
    if (!this.#run) return body();

    const name = this.#nameOf(label, this.#run);
    const stored = state.journal.steps.get(name);
    if (stored?.kind === "result") {
      await this.#inOrder(stored.seq);
      return JSON.parse(stored.value as string) as T;
    }
    const result = await body();
    const value = JSON.stringify(result ?? null);
    // A call that was asked to stop may have returned early.
    if (!outer.signal.aborted && !state.isMisused && state.lease.codec.size(sizeOf(value)) <= VALUE_BYTES_MAX) {
      state.push({ kind: "result", name, value });
      // The result must be durable first, because the next call may end the lease, as when a budget suspends the
      // execution.
      await this.#written(name);
    }
    return result;
  }

  /** Lets parallel tools repeat their changes to the context in the order in which they have ended. */
  #inOrder(seq: number): Promise<void> {
    const found = this.#found;
    const deliver = () =>
      found
        .splice(0)
        .sort((a, b) => a.seq - b.seq)
        .forEach(({ resolve }) => resolve());
    if (found.length === 0) void nextTurn().then(deliver);
    return new Promise((resolve) => found.push({ seq, resolve }));
  }

  /** Waits for the write of an entry, unless the run is ending. */
  async #written(name: string): Promise<void> {
    const { state } = this;
    while (!state.journal.steps.has(name) && !state.stop) {
      await new Promise<void>((retry) => state.block({ need: { need: "turn" }, retry }, { isAwaited: false }));
    }
  }
}
