// Keeps a step's failure once its fallback has started. Repeating the failed step could then run both paths.
//
// A fallback is the first step that the handler calls after it has received a failure. A body or a wait is only stored
// when it ends, so a marker is stored before it starts: a result whose value is the fallback's name.
import { parse } from "../core/codec.js";
import { FALLBACK } from "../core/markers.js";
import { isInternal, type Journal } from "./journal.js";
import type { State } from "./state.js";

/** Notes that the handler calls this step, and so has handled the failures that it has just received. */
export function noteCall(state: State, name: string): void {
  const seq = state.failed.reduce((last, failed) => Math.max(last, failedAt(state.journal, failed) ?? 0), 0);
  if (seq > 0) state.fallbacks.push({ seq, name });
  state.failed = [];
}

/** Notes the first `await` of a step. Only then does a `wait` start, so it may be a fallback that was called early. */
export function noteAwait(state: State, name: string): void {
  if (!state.unstartedWaits.delete(name) || state.failed.length === 0) return;
  noteCall(state, name);
  // The wait has already begun its try, which is when other steps are marked. It suspends once the marker is stored.
  markFallbacks(state);
}

/** Queues a marker for each fallback that the journal does not show yet. Call it before a body starts. */
export function markFallbacks(state: State): void {
  const { steps } = state.journal;
  for (const { seq, name } of state.fallbacks.splice(0)) {
    if ((steps.get(name)?.seq ?? 0) <= seq) state.storeBeforeBodies(`${FALLBACK}${seq}`, name);
  }
}

/** Removes the failures after which an earlier run has started a step that this run has not started. */
export function withoutHandled({ journal, named, unstartedWaits }: State, failed: Set<string>): Set<string> {
  let fallback = 0;
  for (const [name, step] of journal.steps) {
    const isMarker = name.startsWith(FALLBACK) && step.kind === "result";
    const started = isMarker ? String(parse(step.value, "the name of a fallback")) : name;
    const isReached = named.has(started) && !unstartedWaits.has(started);
    if (!isReached && !isInternal(started)) fallback = Math.max(fallback, step.seq);
  }
  return new Set([...failed].filter((name) => (failedAt(journal, name) ?? Infinity) >= fallback));
}

/** Removes the failures after which a step has reversed earlier work. The failed step may rely on that work. */
export function withoutCompensated({ journal }: State, failed: Set<string>): Set<string> {
  const reversals = journal.reversals();
  const isCompensated = (seq = 0) => reversals.some(({ from, to }) => from < seq && seq < to);
  return new Set([...failed].filter((name) => !isCompensated(failedAt(journal, name))));
}

/** Returns true if an earlier run has stored a step after this failure. */
export function wasFollowed({ journal, inheritedStep }: State, name: string): boolean {
  return (failedAt(journal, name) ?? Infinity) < inheritedStep;
}

function failedAt(journal: Journal, name: string): number | undefined {
  return journal.endedBy(name) ?? journal.steps.get(name)?.seq;
}
