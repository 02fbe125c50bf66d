// The calls of an agent that runs in the body of a step. They cannot be steps, because a body cannot wait.
import { sizeOf } from "../core/codec.js";
import { nextTurn } from "../core/time.js";
import { INNER } from "../steps/journal.js";
import { VALUE_BYTES_MAX } from "../steps/plan.js";
import { type Step, stepKey } from "../steps/run.js";
import type { State } from "../steps/state.js";
import { asStep, currentStep } from "../worker/current.js";
import { digest, labelOf, Names, numbered } from "./names.js";
import { type Input, mixedUp } from "./runs.js";

/** The names of tools, and the runs with their contexts, that all agents have used in one try of a step. */
const used = new WeakMap<Step, { names: Names; runs: Map<string, string | undefined> }>();

const tools = new WeakSet<Step>();

/** Marks the running step as a tool's. Another body may fail in order to get new responses, so it keeps none. */
export function noteTool(): void {
  const step = currentStep();
  if (step) tools.add(step);
}

export class Inner {
  readonly #names: Names;
  readonly #run: string;
  /** The stored calls that have been asked for in this turn. */
  readonly #found: { seq: number; resolve: () => void }[] = [];

  constructor(
    private readonly state: State,
    readonly outer: Step,
    private readonly name: string,
    { prompt, settings, context, model, options }: Input,
  ) {
    if (!used.has(outer)) used.set(outer, { names: new Names(), runs: new Map() });
    const { names, runs } = used.get(outer)!;
    this.#names = names;
    const variant = digest(JSON.stringify([model, options]));
    this.#run = this.#choose(digest(JSON.stringify([name, prompt, settings])), runs, variant, context);
    runs.set(this.#run, context);

    for (const [label, value] of Object.entries({ variant, start: context })) {
      if (value && tools.has(outer) && !this.#stored(label, this.#run)) {
        state.push({ kind: "result", name: this.#nameOf(label), value: JSON.stringify(value) });
      }
    }
  }

  /** Prefers the stored run that has begun with this context. Other tools may have changed that since the last try. */
  #choose(identity: string, taken: Map<string, string | undefined>, variant: string, context?: string): string {
    let first: string | undefined;
    let isReassigned = false;
    for (let count = 1; ; count++) {
      const run = numbered(identity, count);
      if ((this.#stored("variant", run) ?? variant) !== variant) continue;

      const start = this.#stored("start", run);
      if (taken.has(run)) {
        isReassigned ||= !!start && start === context && taken.get(run) !== context;
      } else if (!start) {
        if (isReassigned) throw mixedUp(this.name);
        return first ?? run;
      } else if (start === context) {
        return run;
      } else {
        first ??= run;
      }
    }
  }

  #stored(label: string, run: string): string | undefined {
    const step = this.state.journal.steps.get(this.#nameOf(label, run));
    return step?.kind === "result" ? (JSON.parse(step.value as string) as string) : undefined;
  }

  #nameOf(label: string, run = this.#run): string {
    const { outer } = this;
    return `${INNER}${labelOf(`${outer.name}/${label}`)}/${digest(`${outer.key()}\n${run}\n${label}`)}`;
  }

  /** Gives a tool a key of its own. It depends on the arguments, because a model that is asked again may differ. */
  keyed<T>(tool: string, argumentsText: string, work: () => Promise<T>): Promise<T> {
    const { outer } = this;
    const name = `${outer.name}/${this.#names.take(`${tool}/${digest(argumentsText)}`)}`;
    const key = () => stepKey(outer.key(), 0, 0, name);
    return asStep({ name, key, retryCount: outer.retryCount, signal: outer.signal }, work);
  }

  /** Stores the result of a call in the journal, where the next try of the outer tool finds it. */
  async run<T>(label: string, body: () => Promise<T>): Promise<T> {
    const { state, outer } = this;
    if (!tools.has(outer)) return body();
    const name = this.#nameOf(label);
    const stored = state.journal.steps.get(name);
    if (stored?.kind === "result") {
      await this.#inOrder(stored.seq);
      return JSON.parse(stored.value as string) as T;
    }
    const result = await body();
    const value = JSON.stringify(result ?? null);
    // A call that was asked to stop may have returned early.
    if (!outer.signal.aborted && state.lease.codec.size(sizeOf(value)) <= VALUE_BYTES_MAX) {
      state.push({ kind: "result", name, value });
      // The next call may end the lease, as a budget that suspends does.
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
      await new Promise<void>((retry) => state.block({ need: { need: "turn" }, retry }, false));
    }
  }
}
