// Tracks the step bodies that are running, because a run must not park or end while one of them may still have an
// effect. A body is *shielded* if its result must be stored even after a cancellation, for example because it has an
// undo.
import type { Body } from "./body.js";

/** JavaScript cannot stop a body, so one that has timed out may still run. It is then *overdue*. */
export class Bodies {
  readonly #running = new Set<Body>();
  /** The unshielded bodies that run on after their timeout. They are tracked for at most the worker's grace period. */
  readonly #overdue = new Set<Body>();
  #hasUndo = false;

  /** True if no body runs, apart from overdue ones. */
  get isEmpty(): boolean {
    return this.#running.size === 0;
  }

  get hasOverdue(): boolean {
    return this.#overdue.size > 0;
  }

  /** True once a step of this run has named an undo. */
  get hasUndo(): boolean {
    return this.#hasUndo;
  }

  has(body: Body): boolean {
    return this.#running.has(body) || this.#overdue.has(body);
  }

  isOverdue(body: Body): boolean {
    return this.#overdue.has(body);
  }

  noteUndo(): void {
    this.#hasUndo = true;
  }

  begin(body: Body): void {
    this.#running.add(body);
  }

  noteOverdue(body: Body): void {
    this.#overdue.add(body);
  }

  end(body: Body): void {
    this.#running.delete(body);
    this.#overdue.delete(body);
  }
}
