// Turns the end of a handler into the end of its run, and checks what a completion leaves behind.
//
// A run that ends with `misuse` parks its execution until new code is deployed, instead of failing it.
import type { Encoded } from "../core/codec.js";
import { StepFailed } from "../core/errors.js";
import { followsSignal, isRetried, outcomeOf, PAYLOAD_DECODE } from "../worker/outcome.js";
import {
  FAIL_ON_PURPOSE,
  isBugOfChild,
  isDeliberate,
  isUncaughtStepBug,
  leaves,
  Unstorable,
  unstoredChildReason,
} from "./bugs.js";
import type { RunState, Stop } from "./state.js";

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
    const hasWaited = state.lease.task.suspension !== null;
    const parksOnBug = state.settings.onBug === "park" && !followsSignal(state.lease, outcome);
    const hasSteps = state.journal.isBegun || hasWaited || !state.writes.isEmpty || !state.bodies.isEmpty;
    // A method whose changes cannot be stored has made none. Parking it would block its actor.
    const isUnstoredMethod = !!state.actor.activation && outcome.category === "handler_result";
    const mayPark = parksOnBug && hasSteps && !isUnstoredMethod;
    if (mayPark && isUncaughtStepBug(state, error)) {
      return state.end({
        type: "misuse",
        reason: `a step needs a code fix; ${FAIL_ON_PURPOSE}: ${outcome.reason}`,
        failed: state.failures.seen,
      });
    }
    const isBug = mayPark ? !leaves(error).every(isDeliberate) : parksOnBug && isBugOfChild(state.lease, error);
    if (isBug && state.names.isEmpty && error instanceof Unstorable) {
      return state.endForOperator(unstoredChildReason(outcome.reason));
    }
    if (isBug && !isRetried(state.lease, outcome)) {
      const reason = `the handler failed outside a step; ${FAIL_ON_PURPOSE}: ${outcome.reason}`;
      return state.end({ type: "misuse", reason });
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

/**
 * Turns a completion or a restart into a park if it would drop the outcome of a step: an effect that nothing has
 * reversed, a message, or a failure. Call it when all entries of the run are stored.
 */
export function unlessOutcomeIsLeft(state: RunState, stop: Stop): Stop {
  if (stop.type !== "complete" && stop.type !== "restart") return stop;
  return effectLeft(state) ?? messageLeft(state, stop.type === "restart") ?? failureLeft(state) ?? stop;
}

/** Returns a park if a step with an undo took effect after the handler had stopped waiting for it. */
export function effectLeft({ journal, abandoned }: RunState): Stop | undefined {
  const left = [...new Set([...journal.givenUp.keys(), ...abandoned.names])].filter((name) => {
    const step = journal.steps.get(name);
    // An open ask counts too, because it is going to run.
    const hasEffect = step?.kind === "result" || (step?.kind === "child" && !step.failure);
    return hasEffect && step.hasUndo && !journal.reversals().some(({ from }) => from === step.seq);
  });
  if (left.length === 0) return undefined;

  const remedy = "reverse it in a step with undoes, or cancel the execution to run its undos";
  const reason = `step ${JSON.stringify(left[0])} took effect after the handler stopped waiting for it; ${remedy}`;
  // A step that has lost to another step loses in every run. One that has lost to `setTimeout` would win the next.
  const givesUp = left.filter((name) => !journal.givenUp.has(name) && !abandoned.hasLost(name));
  return { type: "misuse", reason, givesUp };
}

/** Returns a park if an abandoned step has taken a message that a restart would keep, or that `close` would return. */
function messageLeft({ journal, abandoned }: RunState, isRestart: boolean): Stop | undefined {
  const taker = abandoned.names.find((name) => {
    const step = journal.steps.get(name);
    const message = step?.kind === "result" && journal.messages.get(step.of ?? 0);
    return message && (isRestart || journal.closedTopics.has(message.topic));
  });
  if (taker === undefined) return undefined;

  const remedy = "instead of racing a receive, use its option timeout or steps.first";
  const reason = `step ${JSON.stringify(taker)} took a message after the handler stopped waiting for it; ${remedy}`;
  return { type: "misuse", reason };
}

/** Returns a park if a step has failed, and no code has awaited it or caught its error. */
function failureLeft({ journal, abandoned, rejections }: RunState): Stop | undefined {
  const hasFailed = (name: string) => ["failed", "backoff"].includes(journal.steps.get(name)?.kind ?? "");
  const name = rejections.failedStep ?? abandoned.ignored.find(hasFailed);
  if (name === undefined) return undefined;

  const remedy = "await it, or add a catch to ignore the failure";
  return { type: "misuse", reason: `step ${JSON.stringify(name)} has failed, but nothing awaits it; ${remedy}` };
}

/** Logs the messages that a completed execution has not read. */
export function logUnreadMessages({ journal, lease }: RunState): void {
  for (const [topic, { size }] of journal.untaken) {
    if (size === 0) continue;
    const count = `${size} unread message${size === 1 ? "" : "s"}`;
    lease.log.warn(
      `The execution is completing with ${count} on the topic ${JSON.stringify(topic)}; ` +
        "call steps.close to receive them and reject later ones.",
    );
  }
}
