// Keeps a step's failure once its fallback has started. Repeating the failed step could then run both paths.
//
// A *fallback* is the first step that the handler calls after it has received a failure. A body or a wait is only
// stored when it ends, so a marker is stored before it starts: a result whose value is the fallback's name.
import { parse } from "../core/codec.js";
import { FALLBACK } from "../core/markers.js";
import { isInternal, type Journal } from "./journal.js";
import type { RunState } from "./state.js";

/** The fallbacks of a run. */
export class Fallbacks {
  /** The fallbacks that the handler has called since a body last started, each with the `seq` of its failure. */
  readonly #unmarked: { seq: number; name: string }[] = [];
  /** The `seq` of the last step that an earlier run has stored. */
  readonly #inheritedStep: number;
  /** The steps with `undoes` that this run has called, each with the step that it reverses. */
  readonly #reversals = new Map<string, string>();

  constructor(private readonly state: RunState) {
    this.#inheritedStep = state.journal.lastStep;
  }

  noteReversal(name: string, undone: string): void {
    this.#reversals.set(name, undone);
  }

  /** Notes that the handler calls this step, and so has handled the failures that it has just received. */
  noteCall(name: string): void {
    const { journal, failures } = this.state;
    const seq = failures.seen.reduce((last, failed) => Math.max(last, failedAt(journal, failed) ?? 0), 0);
    if (seq > 0) this.#unmarked.push({ seq, name });
    failures.noteHandled();
  }

  /** Notes the first `await` of a step. A `wait` starts only then, so it may be a fallback that was called early. */
  noteAwait(name: string): void {
    if (!this.state.names.start(name) || this.state.failures.seen.length === 0) return;
    this.noteCall(name);
    // The wait has already begun its try, which is when other steps are marked. It suspends once the marker is stored.
    this.mark();
  }

  /** Queues a marker for each fallback that the journal does not show yet. Call it before a body starts. */
  mark(): void {
    const { steps } = this.state.journal;
    for (const { seq, name } of this.#unmarked.splice(0)) {
      if ((steps.get(name)?.seq ?? 0) <= seq) this.state.storeBeforeBodies(`${FALLBACK}${seq}`, name);
    }
  }

  /** Removes the failures after which an earlier run has started a step that this run has not started. */
  withoutHandled(failed: Set<string>): Set<string> {
    const { journal, names } = this.state;
    let fallback = 0;
    for (const [name, step] of journal.steps) {
      const isMarker = name.startsWith(FALLBACK) && step.kind === "result";
      const started = isMarker ? String(parse(step.value, "the name of a fallback")) : name;
      if (!names.hasStarted(started) && !isInternal(started)) fallback = Math.max(fallback, step.seq);
    }
    return new Set([...failed].filter((name) => (failedAt(journal, name) ?? Infinity) >= fallback));
  }

  /**
   * Removes the failures after which a step has reversed earlier work. The failed step may rely on that work. A
   * reversal that has failed counts too, because it may only have lost its response.
   */
  withoutCompensated(failed: Set<string>): Set<string> {
    const { journal } = this.state;
    const seqOf = (name: string) => journal.steps.get(name)?.seq;
    const tried = [...this.#reversals].map(([name, undone]) => ({
      from: seqOf(undone) ?? Infinity,
      to: seqOf(name) ?? 0,
    }));
    const reversals = [...tried, ...journal.reversals()];
    const isCompensated = (seq = 0) => reversals.some(({ from, to }) => from < seq && seq < to);
    return new Set([...failed].filter((name) => !isCompensated(failedAt(journal, name))));
  }

  /** Returns true if an earlier run has stored the step at `seq`. */
  isInherited(seq: number): boolean {
    return seq <= this.#inheritedStep;
  }

  /** Returns true if an earlier run has stored a step after this failure. */
  wasFollowed(name: string): boolean {
    return (failedAt(this.state.journal, name) ?? Infinity) < this.#inheritedStep;
  }
}

/** Returns the `seq` of the entry with which a step has failed. */
function failedAt(journal: Journal, name: string): number | undefined {
  return journal.endedBy(name) ?? journal.steps.get(name)?.seq;
}
