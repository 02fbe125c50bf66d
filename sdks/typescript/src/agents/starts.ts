// Notices parallel runs with equal input whose starting order may differ after a resume or a retry.
import { nextTick } from "../core/timers.js";
import type { RunState } from "../steps/state.js";

const marks = new WeakMap<RunState, Set<string>>();

/** Stores an entry without a value, once. */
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

  /** Returns the unfinished runs that started in an earlier turn of the event loop. Call it from a microtask. */
  add(run: Run): Run[] {
    if (this.#thisTurn.size === 0) nextTick(() => this.#thisTurn.clear());
    this.#thisTurn.add(run);
    this.#active.set(run, 0);
    return [...this.#active.keys()].filter((other) => !this.#thisTurn.has(other));
  }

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
