// Decides which failures of steps park their execution under `onBug: "park"`, and what that park forgets.
//
// A bug is first stored like any other failure. The journal marks it, which lets any worker park for it after a crash.
// The parking write forgets it, so the next run tries the step again.
//
// A handler may catch a message that does not decode, to skip it. It never receives the bug of a body, because it would
// take that for an ordinary failure, and might refund the order.
//
// A *bug* is an error that only new code can fix.
import { fitted, Unserializable } from "../core/codec.js";
import { messageOf, Permanent, StepFailed, Transient } from "../core/errors.js";
import type { Lease } from "../worker/lease.js";
import { isError, PAYLOAD_DECODE } from "../worker/outcome.js";
import { forgetEntries, type NewEntry } from "./entries.js";
import type { RunState } from "./state.js";

/** The advice that comes with each park for a bug. */
export const FAIL_ON_PURPOSE = "deploy a fix or cancel the execution, and throw Permanent to fail on purpose";

/** The advice that comes with each park that has no timer. */
export const REPEAT_AFTER_FIX =
  "deploy a fix, then run `leasehold promote ID --now` to repeat the step with the same key";

export const unstoredReason = (step: string, cause: string): string =>
  `step ${JSON.stringify(step)} has taken effect, but its result cannot be stored: ${fitted(cause, 3000)}; ` +
  `${REPEAT_AFTER_FIX}; cancelling will not undo the step`;

/** The result of a step or a handler cannot be stored. A retry would only repeat the effect, so it needs new code. */
export class Unstorable extends Permanent {
  constructor(error: unknown, category = "step_refused") {
    super(messageOf(error), { category });
  }
}

/** Returns true for a failure that the application or the SDK has chosen to throw. */
export const isDeliberate = (error: unknown): boolean =>
  (error instanceof Permanent || error instanceof Transient) && !(error instanceof Unstorable);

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
    return is(ReferenceError) || (is(TypeError) && error.cause === undefined) || error instanceof Unserializable;
  });
}

/**
 * Returns true if a workflow has spawned the task, and only new code can fix its error. Such a task waits for a fix even
 * without steps, because its failure would start the undos of its parent.
 */
export const isBugOfChild = ({ task }: Lease, error: unknown): boolean =>
  !!task.terms.is_child && (isProgrammingError(error) || isUndecodable(error) || error instanceof Unstorable);

const isUndecodable = (error: unknown) => error instanceof Transient && error.category === PAYLOAD_DECODE;

/** Returns the reason for which a child without steps parks if its result cannot be stored. */
export const unstoredChildReason = (cause: string): string =>
  "the handler has run, but its result cannot be stored; " +
  `deploy a fix, then run \`leasehold promote ID --now\` to repeat it: ${fitted(cause, 3000)}`;

/** Returns the bugs of bodies, except those that an earlier run has caught and followed with another step. */
export function uncatchableBugs({ journal, fallbacks, settings }: RunState): string[] {
  if (settings.onBug !== "park") return [];
  const bugs: [string, number][] = [];
  let followed = 0;
  for (const [name, { kind, isBug, seq }] of journal.steps) {
    if (kind === "failed" && isBug) bugs.push([name, seq]);
    else if (fallbacks.isInherited(seq)) followed = Math.max(followed, seq);
  }
  return bugs.filter(([, seq]) => seq > followed).map(([name]) => name);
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
  const bugs = [...unhandled].filter((name) => state.journal.hasBug(name));
  return forgetEntries(new Set([...bugs, ...uncatchableBugs(state)]));
}
