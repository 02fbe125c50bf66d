// Lets code find the `ctx` and the `steps` of the handler that has called it, without passing them as arguments.
// Libraries such as the agent adapter need that.
import { asyncScope } from "../core/scope.js";
import type { RunningStep, Step } from "../steps/tries.js";
import { currentBody } from "../steps/body.js";
import type { Steps } from "../steps/api.js";
import type { Context } from "./context.js";
import type { Lease } from "./lease.js";
import { Rejections } from "./rejections.js";

export interface Current {
  lease: Lease;
  ctx: Context;
  steps?: Steps;
}

/**
 * Makes a handler's arguments available to the code that it calls. A pure actor method gets none, because the later
 * messages of its batch run in the same asynchronous scope, and would see those of the first.
 */
export function publish(current: Current): void {
  const run = Rejections.ofCaller();
  const { actor } = current.lease.task;
  if (run && (current.steps || !actor || actor.ordered)) run.current = current;
}

export const current = (): Current | undefined => Rejections.ofCaller()?.current;

/** Returns the `ctx` of the handler that runs the caller. */
export const currentContext = (): Context | undefined => current()?.ctx;

/** Returns the steps of the handler that runs the caller, if it takes any. A body has none, since it may call none. */
export const currentSteps = (): Steps | undefined => (currentBody() ? undefined : current()?.steps);

const parts = asyncScope<RunningStep>("step");

/** Runs a part of a body that has its own idempotency key, such as a tool of an inner agent. */
export function asStep<T>(step: RunningStep, work: () => T): T {
  return parts.run(step, work);
}

export const runningStep = (): RunningStep | undefined => parts.get() ?? currentBody()?.step;

/** Returns the step in whose body the caller runs. */
export const currentStep: () => Step | undefined = runningStep;
