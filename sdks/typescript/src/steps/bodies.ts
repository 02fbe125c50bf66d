// Tracks the bodies of a run that have started and not ended.
import type { Body } from "./body.js";

/** JavaScript cannot stop a body, so one that has timed out may still run. It is then *overdue*. */
export class Bodies {
  readonly #running = new Set<Body>();
  /** The unshielded bodies that go on after their time limit. They count for at most the grace period. */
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
