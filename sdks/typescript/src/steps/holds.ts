// Tracks the *holds* of a run, which are reasons not to park although its steps are waiting. Parking abandons the
// handler's promises, so it would cut off work outside steps, and is wasteful during a short backoff.
import { performance } from "../core/timers.js";

/** The holds of a run. */
export class Holds {
  #count = 0;
  /** For each step with a short backoff, the time on the monotonic clock until which the run waits for it. */
  readonly #backoffs = new Map<string, number>();

  /** The number of open promises that are not steps, such as those of `steps.busy`. */
  get count(): number {
    return this.#count;
  }

  get hasBackoff(): boolean {
    return [...this.#backoffs.values()].some((end) => performance.now() < end);
  }

  add(): void {
    this.#count++;
  }

  release(): void {
    this.#count--;
  }

  /** Keeps the run from parking during a step's backoff, for at most `ms`. */
  addBackoff(name: string, ms: number): void {
    this.#backoffs.set(name, performance.now() + ms);
  }

  releaseBackoff(name: string): void {
    this.#backoffs.delete(name);
  }
}
