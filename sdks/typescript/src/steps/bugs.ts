// Decides which failures of steps park their execution under `onBug: "park"`, and what that park forgets.
//
// A handler may catch any failure, so the failure is stored and thrown first. The journal marks it as a bug, which
// lets any worker park for it after a crash. The parking write forgets it, so the next run tries the step again.
//
// A *bug* is an error that only new code can fix. To *forget* a step is to write a journal entry that discards its
// outcome.
import { Permanent, StepFailed, Transient } from "../core/errors.js";
import { isError } from "../worker/outcome.js";
import { forgetEntries, type NewEntry } from "./entries.js";
import type { RunState } from "./state.js";

/** Returns true for a failure that the application or the SDK has chosen to throw. */
export const isDeliberate = (error: unknown): boolean => error instanceof Permanent || error instanceof Transient;

/** Unwraps an `AggregateError`, in which `Promise.any` throws the failures of its steps. */
export function leaves(error: unknown): unknown[] {
  return error instanceof AggregateError && error.errors.length > 0 ? error.errors.flatMap(leaves) : [error];
}

/** Returns true for an error of a body that only new code can fix. */
export function isProgrammingError(thrown: unknown): boolean {
  return leaves(thrown).every((error) => {
    if (!isError(error) || isDeliberate(error)) return false;
    // An error from another realm, as under Jest, matches only by name.
    const is = (Class: ErrorConstructor) => error.name === Class.name || error instanceof Class;
    // `fetch` reports a network failure as a `TypeError` with a cause.
    return is(ReferenceError) || (is(TypeError) && error.cause === undefined);
  });
}

/**
 * Returns true if the handler has thrown the bug of one of its own steps, and no deliberate failure beside it.
 *
 * A handler that has called another step since the failure may have compensated for it, and must not succeed later.
 */
export function isUncaughtStepBug({ journal, failures }: RunState, thrown: unknown): boolean {
  const isStepBug = (error: unknown) =>
    error instanceof StepFailed && failures.seen.includes(error.step) && journal.hasBug(error.step);
  const deliberate = leaves(thrown).filter(isDeliberate);
  return deliberate.length > 0 && deliberate.every(isStepBug);
}

/** Returns these failed steps, and those whose failure has not reached the handler. */
export function withUndelivered({ order, failures }: RunState, names: readonly string[]): Set<string> {
  return new Set([...names, ...failures.unraised, ...order.pendingFailures]);
}

/** Returns the entries that forget the bugs of a run. Other failures stay, and so does the timeout of a `receive`. */
export function forgetBugs(state: RunState, failed: readonly string[]): NewEntry[] {
  const unhandled = state.fallbacks.withoutHandled(withUndelivered(state, failed));
  return forgetEntries([...unhandled].filter((name) => state.journal.hasBug(name)));
}
