// Turns the end of a handler into the end of its run, and logs what a completion leaves behind.
//
// A run that ends with `misuse` parks its execution until new code is deployed, instead of failing it.
import type { Encoded } from "../core/codec.js";
import { StepFailed } from "../core/errors.js";
import { followsSignal, isRetried, outcomeOf, PAYLOAD_DECODE } from "../worker/outcome.js";
import { isDeliberate, isUncaughtStepBug, leaves } from "./bugs.js";
import type { RunState } from "./state.js";

/** Makes the end of the handler, or an unhandled rejection, the end of the run. */
export async function observe(state: RunState, handler: () => Promise<Encoded>): Promise<void> {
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
    if (outcome.category === PAYLOAD_DECODE && state.journal.isBegun && state.names.isEmpty) {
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
      return state.end({
        type: "misuse",
        reason: `a step needs a code fix: ${outcome.reason}`,
        failed: state.failures.seen,
      });
    }
    if (mayPark && !leaves(error).every(isDeliberate) && !isRetried(state.lease, outcome)) {
      return state.end({ type: "misuse", reason: `the handler failed outside a step: ${outcome.reason}` });
    }

    state.failures.noteHandlerFailed(error instanceof StepFailed ? error.forgets : []);
    state.end(outcome);
  }
}

/** Warns of the second `Delay` that follows one stored failure, because each run gets that failure again. */
function checkDelay({ failures, journal, lease }: RunState): void {
  const [name] = failures.seen;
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

/** Logs what a completed execution leaves behind. */
export function logLeftovers({ journal, lease }: RunState): void {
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
