// Notices AI agent runs that overlap in time, and whose starting order may differ after a resume or a retry. If they
// have equal input, only their order tells which stored calls belong to which. Runs that start in the same turn of the
// event loop have a fixed order, but a run that starts later may depend on the timing of I/O.
import { nextTick } from "../core/timers.js";
import type { RunState } from "../steps/state.js";

/** The flags that each run of a handler has queued. */
const marks = new WeakMap<RunState, Set<string>>();

/** Stores a flag of this name in the journal, unless it is already stored or queued. */
export function mark(state: RunState, name: string): void {
  const queued = marks.get(state) ?? new Set();
  if (!queued.has(name) && !state.journal.steps.has(name)) state.push({ kind: "result", name, value: "true" });
  marks.set(state, queued.add(name));
}

/** The runs whose order matters: those of one agent in a handler, or those in one try of a step. */
export class Starts<Run> {
  /** The unfinished runs, each with the number of its calls in progress. */
  readonly #active = new Map<Run, number>();
  readonly #thisTurn = new Set<Run>();

  /**
   * Notes a start. Returns the unfinished runs that started in an earlier turn of the event loop. Call it from a
   * microtask.
   */
  add(run: Run): Run[] {
    if (this.#thisTurn.size === 0) nextTick(() => this.#thisTurn.clear());
    this.#thisTurn.add(run);
    this.#active.set(run, 0);
    return [...this.#active.keys()].filter((other) => !this.#thisTurn.has(other));
  }

  /** Counts a run as unfinished while one of its calls is in progress. */
  async during<T>(run: Run, call: () => PromiseLike<T>): Promise<T> {
    this.#active.set(run, (this.#active.get(run) ?? 0) + 1);
    try {
      return await call();
    } finally {
      const left = this.#active.get(run)! - 1;
      if (left > 0) this.#active.set(run, left);
      else this.#active.delete(run);
    }
  }
}
