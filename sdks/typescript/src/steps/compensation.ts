// Decides whether a handler may have compensated by hand for the bug of a step.
//
// Such a workflow must not try the step again, or a customer could get both the refund and the goods. A refund without
// `undoes` looks like any other step, so the decision rests on when steps were called, and on which steps have undos.
import type { Journal } from "./journal.js";

const INTERNAL_PREFIX = "leasehold.";

/** The calls that have followed bugs in one run. Each number is a `seq`, and covers all bugs up to that entry. */
export class Compensation {
  #delivered = 0;
  #followed = 0;
  /** A step was called directly after a failure, as in `catch` or `finally`. */
  #reacted = 0;
  #reversed = 0;
  #followsFailure = false;

  constructor(private readonly journal: Journal) {}

  noteOutcome(name: string, isFailure: boolean): void {
    this.#followsFailure = isFailure;
    if (isFailure && this.journal.hasBug(name)) {
      this.#delivered = Math.max(this.#delivered, this.journal.steps.get(name)!.seq);
    }
  }

  noteCall(name: string): void {
    if (this.#delivered === 0) return;
    const seq = this.#bugsBefore(name);
    this.#followed = Math.max(this.#followed, seq);
    if (this.#followsFailure) this.#reacted = Math.max(this.#reacted, seq);
  }

  /** Notes the call of a step with `undoes`. It may have its effect even if it fails. */
  noteReversal(name: string): void {
    this.#reversed = Math.max(this.#reversed, this.#bugsBefore(name));
  }

  /** A step that was stored before a bug, such as before the last park, cannot compensate for that bug. */
  #bugsBefore(name: string): number {
    return Math.min(this.#delivered, this.journal.steps.get(name)?.seq ?? Infinity);
  }

  /** Returns true if the handler has received the bug of this step, and the step may run again. */
  allowsRetry(name: string, called: ReadonlySet<string>): boolean {
    const { journal } = this;
    if (!journal.hasBug(name)) return false;
    const bug = journal.steps.get(name)!.seq;
    if (bug > this.#delivered || bug <= this.#reversed) return false;

    const steps = [...journal.steps].filter(([step]) => !step.startsWith(INTERNAL_PREFIX));
    // Earlier code may have reacted with a step that this code no longer calls.
    const hasReacted = bug <= this.#reacted || steps.some(([step, { seq }]) => seq > bug && !called.has(step));
    const usesUndos = steps.some(([, { seq }]) => journal.undoable.has(seq));
    if (!hasReacted) return bug > this.#followed || usesUndos;

    const effects = steps.filter(([, { kind, isBug }]) => (kind === "result" || kind === "child") && !isBug);
    const lacksUndo = effects.some(([, { seq }]) => seq < bug && !journal.undoable.has(seq));
    const tookMessage = effects.some(([, step]) => step.seq > bug && step.kind === "result" && step.of !== undefined);
    return usesUndos && !lacksUndo && !tookMessage;
  }
}
