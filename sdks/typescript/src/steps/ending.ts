// Turns the end of a handler into the end of its run, and decides what a later run repeats.
import type { Encoded } from "../core/codec.js";
import { StepFailed } from "../core/errors.js";
import { followsSignal, isRetried, outcomeOf, PAYLOAD_DECODE } from "../worker/outcome.js";
import { forgetEntries, isDeliberate, isUncaughtStepBug, leaves, withUndelivered } from "./bugs.js";
import { wasFollowed, withoutCompensated, withoutHandled } from "./fallbacks.js";
import type { State } from "./state.js";
import { saveUnreadWait } from "./wait.js";

/** Makes the end of the handler, or an unhandled rejection, the end of the run. */
export async function observe(state: State, handler: () => Promise<Encoded>): Promise<void> {
  try {
    const result = await new Promise<Encoded>((resolve, reject) => {
      state.rejections.guard(handler, reject).then(resolve, reject);
    });
    state.end({ type: "complete", result });
  } catch (error) {
    if (state.stop) return;
    const outcome = outcomeOf(state.lease, error);
    if (outcome.type === "delay") checkDelay(state);
    if (outcome.type !== "fail") return state.end(outcome);
    if (outcome.category === PAYLOAD_DECODE && state.journal.isBegun && state.named.size === 0) {
      // An earlier run has read this payload, so the deployment is at fault.
      return state.end({
        type: "misuse",
        reason: `the handler's arguments no longer match the stored payload: ${outcome.reason}`,
      });
    }

    // A first wait is not in the journal until it is read. The server sends null only if there is no such wait.
    const hasWaited = state.lease.hasSteps4 && state.lease.task.suspension !== null;
    const parksOnBug = state.settings.onBug === "park" && !followsSignal(state.lease, outcome);
    const mayPark = parksOnBug && (state.journal.isBegun || hasWaited);
    if (mayPark && isUncaughtStepBug(state, error)) {
      return state.end({ type: "misuse", reason: `a step needs a code fix: ${outcome.reason}`, failed: state.failed });
    }
    if (mayPark && !leaves(error).every(isDeliberate) && !isRetried(state.lease, outcome)) {
      return state.end({ type: "misuse", reason: `the handler failed outside a step: ${outcome.reason}` });
    }

    state.raised = state.failed.concat(error instanceof StepFailed ? error.forgets : []);
    state.end(outcome);
  }
}

/** Warns of the second `Delay` that follows one stored failure, because each run gets that failure again. */
function checkDelay({ failed: [name], journal, lease }: State): void {
  const seq = name && journal.endedBy(name);
  if (!seq) return;
  if (journal.delayedOn === seq) {
    lease.host.warnOnce(
      `${lease.task.execution_kind} delays again on the stored error of step ${JSON.stringify(name)}, ` +
        "but that step will not be retried; throw Delay in the step's body, or return it from onError.",
    );
  }
  journal.delayedOn = seq;
}

/** Queues what makes a later run repeat the failed steps that the handler has raised, or has not got to see. */
export async function forgetFailures(state: State): Promise<void> {
  const { steps, givenUp } = state.journal;
  const failed = withoutCompensated(state, withoutHandled(state, withUndelivered(state, state.raised!)));
  state.raised = undefined;

  // A step that others have followed may precede the wait, and its next outcome may change the question.
  if (![...failed].some((name) => wasFollowed(state, name))) await saveUnreadWait(state);

  for (const [name, { seq, error }] of givenUp) {
    const hasFallback = error
      ? !failed.has(name)
      : [...steps].some(([other, step]) => other !== name && step.seq > seq);
    if (!hasFallback) state.push({ kind: "forget", of: seq });
    // The engine skips the undo of a forgotten result.
    if (steps.get(name)?.kind === "result") failed.delete(name);
  }
  for (const entry of forgetEntries(failed)) state.push(entry);
}

/** Logs what a completed execution leaves behind. */
export function logRemains({ journal, lease }: State): void {
  for (const [topic, { size }] of journal.untaken) {
    if (size === 0) continue;
    const count = `${size} unread message${size === 1 ? "" : "s"}`;
    lease.log.warn(
      `The execution is completing with ${count} on the topic ${JSON.stringify(topic)}; ` +
        "call steps.close to receive them and reject later ones.",
    );
  }
  for (const name of journal.givenUp.keys()) {
    const step = journal.steps.get(name);
    if (step?.kind !== "result" || !step.hasUndo) continue;
    lease.log.warn(
      `Step ${JSON.stringify(name)} took effect after the handler stopped waiting for it; ` +
        "its undo will not run, so reverse it yourself.",
    );
  }
}
