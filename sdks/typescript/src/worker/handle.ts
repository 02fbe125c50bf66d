// Runs the handler of one claimed task, and turns its end into an outcome to report. It chooses between a plain
// handler, a workflow and an actor's method, and loads the journal if one is needed.
//
// `AsyncLocalStorage` makes every promise more expensive, so the path of a plain task avoids `await` where it can.
import type { Codec } from "../codec/envelope.js";
import { checkSize, decode, encode, type Encoded, parse, Rounded, sizeOf } from "../core/codec.js";
import { CodecError, Delay, messageOf, Permanent, Transient } from "../core/errors.js";
import { STEP_RETRIES, type StepSettings, type Task } from "../core/task.js";
import { inRunSpan } from "../core/telemetry.js";
import { FAIL_ON_PURPOSE, isBugOfChild, Unstorable, unstoredChildReason } from "../steps/bugs.js";
import type { Cache } from "../steps/cache.js";
import { Unkept } from "../steps/defaults.js";
import { drive } from "../steps/driver.js";
import type { RunState, Testing } from "../steps/state.js";
import { Steps } from "../steps/api.js";
import type { Catalogue } from "./catalogue.js";
import { needsOpening, openTask } from "./coding.js";
import { Context } from "./context.js";
import { publish } from "./current.js";
import type { Lease } from "./lease.js";
import { MessageRun, type MethodRegistration } from "./method.js";
import {
  checkRetryOn,
  isExcused,
  isRetried,
  LEAVE,
  type Outcome,
  outcomeOf,
  PAYLOAD_DECODE,
  postpone,
  report,
} from "./outcome.js";
import { Rejections } from "./rejections.js";
import { park } from "./undecoded.js";
import { NEVER, waitForFix } from "./wait-for-fix.js";

/** The code of a task. It may run several times from its first line, so put each effect into a step. */
export type Handler<In, Out> = (payload: In, steps: Steps, ctx: Context) => Out | Promise<Out>;

/**
 * A handler whose result must fit its task's. `Handler<In, NoInfer<Out>>` would widen the literals of a union.
 * @inline
 */
export type HandlerOf<In, Out> = NoInfer<Handler<In, Out>> & Handler<In, unknown>;

/** Wraps each run. When the run parks, `next` never settles. */
export type Middleware = (ctx: Context, next: () => Promise<unknown>) => Promise<unknown>;

export interface Registration {
  task: Task<unknown, unknown, unknown>;
  handler: Handler<unknown, unknown>;
  takesSteps: boolean;
  actor?: undefined;
}

/** The application's code and settings that running a task needs. */
export interface Deployment extends StepSettings {
  handlers: Map<string, Registration | MethodRegistration>;
  middleware: Middleware[];
  codec: Codec;
  testing?: Testing;
}

/** The step defaults of a message whose failure would pause its mailbox. The retries last about a day. */
const PATIENT_STEPS = { retries: 150, backoff: { initial: { seconds: 1 }, max: { minutes: 10 } } };

/** The `steps` of a handler that was registered without them. Using it throws an error that explains the mistake. */
export const NO_STEPS = new Proxy({} as Steps, {
  get(_, member) {
    if (typeof member !== "string" || !Object.hasOwn(Steps.prototype, member)) return undefined;
    throw new Permanent("this handler was registered without steps; declare steps as its second parameter", {
      category: "step_misused",
    });
  },
});

/** Runs a task inside its tracing span, and returns the outcome to report. */
export function handle(lease: Lease, deployment: Deployment, cache: Cache, catalogue: Catalogue): Promise<Outcome> {
  const retryOn = deployment.handlers.get(lease.task.execution_kind)?.task.policy.retryOn;
  if (!lease.host.telemetry && !retryOn) return dispatch(lease, deployment, cache, catalogue);
  return inRunSpan(lease.host.telemetry, lease.task, async (fail) => {
    const outcome = await dispatch(lease, deployment, cache, catalogue);
    if (outcome.type === "fail") {
      fail?.(outcome.reason);
      if (outcome.category !== PAYLOAD_DECODE) checkRetryOn(lease.log, outcome, retryOn);
    }
    return outcome;
  });
}

function dispatch(lease: Lease, deployment: Deployment, cache: Cache, catalogue: Catalogue): Promise<Outcome> {
  const registration = deployment.handlers.get(lease.task.execution_kind);
  if (!registration) return catalogue.decline(lease);
  catalogue.compare(lease, registration.task);
  if (registration.actor || registration.takesSteps || lease.task.steps?.length || needsOpening(lease)) {
    return loadAndRun(lease, registration, deployment, cache);
  }
  return runPlain(lease, registration, deployment);
}

/** Runs a task once its values are decoded and its journal is read. */
async function loadAndRun(
  lease: Lease,
  registration: Registration | MethodRegistration,
  deployment: Deployment,
  cache: Cache,
): Promise<Outcome> {
  const { execution_kind: kind, steps } = lease.task;
  if (registration.takesSteps && !steps) {
    // The handler was added while the poll was open, or the server cannot read the journal.
    return postpone(lease, "the task came without its journal; if this repeats, run `leasehold doctor --deep`");
  }

  let journal;
  try {
    await openTask(lease);
    if (registration.takesSteps || steps?.length) journal = await cache.load(lease);
  } catch (error) {
    if (lease.isLost) return LEAVE;
    if (error instanceof CodecError) return park(lease, error, registration.takesSteps);
    return postpone(lease, `cannot read the journal: ${messageOf(error)}`);
  }

  if (journal) {
    const { stepDefaults } = registration.task;
    const patience = (lease.task.actor?.on_failure === "pause" || !!lease.task.terms.is_undo) && PATIENT_STEPS;
    const { retries } = registration.task.policy;
    // A task's `retries` do not apply to its steps. A user may expect them to, unless step defaults are set.
    const mayMislead =
      !registration.actor && !patience && !stepDefaults && !deployment.stepDefaults && retries !== STEP_RETRIES;
    const settings = {
      taskRetries: mayMislead ? retries : undefined,
      stepDefaults: { ...patience, ...deployment.stepDefaults, ...stepDefaults },
      onBug: onBugOf(registration, deployment),
      testing: deployment.testing,
    };

    if (registration.actor) {
      const run = new MessageRun(lease, registration, deployment);
      const outcome = await drive(lease, journal, cache, (...args) => run.start(...args), settings);
      // If the actor's state has changed meanwhile, the message runs again under this lease, and must load the new
      // entries too.
      steps!.length = journal.length;
      return run.conclude(outcome);
    }

    if (registration.takesSteps) {
      return drive(
        lease,
        journal,
        cache,
        (steps, state) => invoke(lease, registration, deployment.middleware, steps, state),
        settings,
      );
    }

    if (journal.isBegun) {
      cache.put(lease, journal);
      return postpone(
        lease,
        `the execution has stored steps, but this worker has no handler for ${JSON.stringify(kind)} that takes steps`,
      );
    }
  }

  // A method always has a journal.
  return runPlain(lease, registration as Registration, deployment);
}

/** Runs a handler without steps. It may never return after an unhandled rejection, so that is reported at once. */
async function runPlain(lease: Lease, registration: Registration, deployment: Deployment): Promise<Outcome> {
  const handler = () => invoke(lease, registration, deployment.middleware, NO_STEPS);
  const conclude = (outcome: Outcome) => concludePlain(lease, outcome, registration, deployment);
  lease.beginRun();
  const rejections = new Rejections(lease);

  let outcome: Outcome, reported: Promise<Outcome> | undefined;
  const fail = async (error: unknown) => {
    const failed = await conclude(outcomeOf(lease, error));
    await lease.frames.settle();
    await report(lease, failed);
    lease.lose("lease_lost");
    return failed;
  };

  try {
    const result = await rejections.guard(handler, (error) => void (lease.reason ?? (reported ??= fail(error))));
    outcome = { type: "complete", result };
  } catch (error) {
    outcome = outcomeOf(lease, error);
  }
  rejections.close();
  return reported ?? (outcome.type === "fail" ? conclude(outcome) : outcome);
}

/**
 * Gives a failed task back instead, if the failure was probably caused by the signal that stops the worker, and parks a
 * workflow's child that has a bug.
 */
async function concludePlain(
  lease: Lease,
  outcome: Outcome,
  registration: Registration,
  deployment: Deployment,
): Promise<Outcome> {
  if (outcome.type !== "fail") return outcome;
  if (await isExcused(lease, outcome)) return LEAVE;
  const isBug = onBugOf(registration, deployment) === "park" && isBugOfChild(lease, outcome.error);
  if (!isBug || isRetried(lease, outcome)) return outcome;

  const hasRun = outcome.error instanceof Unstorable;
  const reason = hasRun
    ? unstoredChildReason(outcome.reason)
    : `the handler failed; ${FAIL_ON_PURPOSE}: ${outcome.reason}`;
  deployment.testing?.onMisuse(reason);
  const nextTry = await waitForFix(lease, reason);
  return { type: "delay", until: hasRun ? NEVER : nextTry };
}

const onBugOf = ({ task }: Registration | MethodRegistration, deployment: Deployment) =>
  task.onBug ?? deployment.onBug ?? "park";

const isThenable = (value: unknown): value is PromiseLike<unknown> =>
  typeof (value as Partial<PromiseLike<unknown>> | undefined)?.then === "function";

/** Decodes the payload, calls the handler inside its middleware, and returns the encoded result. */
export async function invoke(
  lease: Lease,
  { task, handler }: Pick<Registration, "task" | "handler">,
  chain: Middleware[],
  steps: Steps,
  state?: RunState,
): Promise<Encoded> {
  const stored = lease.task.payload;
  let payload;
  try {
    if (!task.input) payload = parse(stored, "the payload");
    else if (state && steps !== NO_STEPS) payload = await state.defaults.read(stored, task.input, "the payload");
    else payload = await decode(stored, task.input, "the payload");
  } catch (error) {
    if (error instanceof Rounded || error instanceof Unkept) {
      // Only new code or another worker can read this payload, so the task waits without using a retry.
      state?.end({ type: "misuse", reason: error.message });
      throw state ? error : new Delay(new Date(await waitForFix(lease, error.message)));
    }
    // During a deploy, the retry may reach a worker with newer code.
    throw new Transient(messageOf(error), { category: PAYLOAD_DECODE });
  }

  // The lease may have ended while a large value was read.
  if (lease.reason) throw lease.signal.reason;

  const ctx = new Context(lease);
  publish({ lease, ctx, steps: steps === NO_STEPS ? undefined : steps });
  const from = async (at: number): Promise<unknown> => {
    return await (at < chain.length ? chain[at]!(ctx, () => from(at + 1)) : handler(payload, steps, ctx));
  };
  let value;
  try {
    value = chain.length > 0 ? from(0) : handler(payload, steps, ctx);
    if (isThenable(value)) value = await value;
  } finally {
    lease.returnedAt = lease.now();
  }

  // A cancelled handler may have returned early, with half of its work done, so its result must not count.
  if (lease.mayHaveStoppedEarly) throw lease.signal.reason;
  if (!lease.frames.isFlushed) await lease.frames.flush();
  return encodeResult(lease, task, value);
}

/** Returns a promise only if the task has a schema for its result. */
export function encodeResult(lease: Lease, task: Task, value: unknown): Encoded | Promise<Encoded> {
  try {
    const result = encode(value, "the result");
    checkSize("the result", lease.codec.size(sizeOf(result)), 1 << 20);
    return task.output ? decode(result, task.output, "the result").then(() => result, refuseResult) : result;
  } catch (error) {
    return refuseResult(error);
  }
}

function refuseResult(error: unknown): never {
  throw new Unstorable(error, "handler_result");
}
