// Runs one try of a step's body within its time limit, and queues its `result` or its `error` for the journal. It
// decides whether an error is retried, and makes sure that a cancellation or a shutdown uses none of the step's
// retries.
//
// A body whose result must be stored, such as one with an undo, may run on for the worker's grace period after its
// timeout.
import { fitted } from "../core/codec.js";
import { Delay, messageOf, Permanent, Transient } from "../core/errors.js";
import { backoffOf, STEP_RETRIES, type StepDefaults } from "../core/task.js";
import { inSpan } from "../core/telemetry.js";
import { ifNegative, toMs, within } from "../core/time.js";
import { performance } from "../core/timers.js";
import { UndecodedSignal } from "../worker/coding.js";
import { isLockout } from "../worker/lease.js";
import { checkRetryOn, type Failure, LEAVE, outcomeOf, postpone } from "../worker/outcome.js";
import { inBody, signalOf } from "./body.js";
import { isProgrammingError, REPEAT_AFTER_FIX, Unstorable, unstoredReason } from "./bugs.js";
import type { NewEntry } from "./entries.js";
import { BUG_PREFIX } from "./journal.js";
import { PATIENCE_MS } from "./order.js";
import type { Site } from "./site.js";
import type { Try } from "./tries.js";

/** What a try has queued: the step's result or final error, or a backoff after `errors` failed tries. */
export type Queued = { type: "outcome" } | { type: "backoff"; errors: number };

/** Calls the body, and returns its `result`. */
export type Work = (next: Try) => Promise<NewEntry>;

/** Returns true for an error of the worker's own calls. The step is not at fault, so it uses no retry. */
const isNoFault = (error: unknown): boolean => isLockout(error) || error instanceof UndecodedSignal;

/** Makes the refusal of a step's frames final: another try would repeat the effect, and be refused again. */
export const refusedFrames = (error: unknown) =>
  isLockout(error) ? error : new Permanent(messageOf(error), { category: "step_refused" });

/** One try of a body. */
export class OneTry {
  readonly #begun = performance.now();

  constructor(
    private readonly site: Site,
    private readonly next: Try,
    private readonly policy: StepDefaults,
  ) {}

  /** The failed tries that count against `retries`. Code that has fixed a bug gets all retries again. */
  get #retriesUsed(): number {
    return this.next.step.retryCount - (this.site.state.journal.parkedSteps.get(this.site.name) ?? 0);
  }

  /** Runs the try. Never settles if the try ends the run. The private methods return `undefined` in that case. */
  async make(work: Work): Promise<Queued> {
    const { state } = this.site;
    const { body } = this.next;

    let queued: Queued | undefined;
    try {
      queued = await this.#run(work);
    } catch (thrown) {
      if (thrown instanceof Unstorable) state.endForOperator(unstoredReason(this.site.name, thrown.message));
      const error = state.lease.frames.takeFailure(thrown) ? refusedFrames(thrown) : thrown;
      queued = this.#fail(this.policy.onError ? await this.#mapped(error) : error);
    }

    if (queued?.type !== "outcome") this.#withdraw();
    // `#timeOut` ends an overdue body when it returns, or when its grace period is over.
    if (!state.bodies.isOverdue(body)) state.endBody(body);
    return queued ?? this.site.end(LEAVE);
  }

  /** Takes back the frames of this try, because another will follow. */
  #withdraw(): void {
    const { output } = this.next.body;
    if (!output) return;
    this.site.state.lease.frames.withdraw(output);
    output.isVoid = true;
  }

  async #run(work: Work): Promise<Queued | undefined> {
    const { state } = this.site;
    const { lease } = state;
    const { body } = this.next;
    // A handler that has returned may have called this step without awaiting it. That body still runs.
    if (state.stop && !state.hasSucceeded) return undefined;

    // After a cancel, the server waits only for the bodies of an execution that has a journal.
    if (body.isShielded) state.writes.requireJournal();
    if (state.writes.beforeBodies) {
      try {
        await state.writes.beforeBodies;
      } catch (error) {
        return void state.end(lease.isLost ? LEAVE : postpone(lease, `cannot write the journal: ${messageOf(error)}`));
      }
    }
    if (lease.reason || lease.host.isStopping) return undefined;

    const limitMs = toMs(ifNegative(this.policy.timeout, 1), "timeout");
    if (!limitMs) return this.#store(await this.#startBody(work));

    const limit = new AbortController();
    body.signal = AbortSignal.any([signalOf(body), limit.signal]);
    const running = this.#startBody(work);
    const hasEnded = (await within(limitMs, running)) || (body.isShielded && (await this.#endsInGrace(running)));
    return hasEnded ? this.#store(await running) : this.#timeOut(running, limit, limitMs);
  }

  /** Calls the body in its span. In an actor's method, it also checks that the body leaves the state alone. */
  #startBody(work: Work): Promise<NewEntry> {
    const { state, name } = this.site;
    const { lease } = state;
    const { body, step } = this.next;

    // Readers may still have the frames of an earlier try, so a `step_retry` mark must precede this try's first frame.
    // That is so after a park for a bug, whose last try withdrew nothing, and in a later attempt of an actor's message.
    const owesMark = state.journal.parkedSteps.has(name) || (!!lease.task.actor && lease.task.attempt_index > 0);
    body.output = { label: state.journal.label(name), owesMark };
    body.step = step;

    const call = () => inBody(body, () => work(this.next));
    const guarded = () => state.actor.activation?.guardBody(this.site, call) ?? call();
    return inSpan(lease.host.telemetry, `step ${name}`, () => ({ attributes: { name } }), guarded);
  }

  /** Adds the duration of this try to its entry. */
  #timed(entry: NewEntry): NewEntry {
    return { took_ms: Math.round(performance.now() - this.#begun), ...entry };
  }

  /** Queues the body's result, unless the worker has asked the body to stop. */
  #store(result: NewEntry): Queued | undefined {
    const { state } = this.site;
    // Such a body may have returned early, with half of its work done. Its result counts only if the lease has merely
    // expired, and the body had finished before it could notice that.
    const isWhole = state.lease.hasLapsed && this.next.body.hasFinished;
    if (state.lease.reason && signalOf(this.next.body).aborted && !isWhole) {
      if (state.lease.hasEnded) state.lease.writer.logLost([result], "the step finished after the grace period");
      return undefined;
    }
    state.push(this.#timed(result));
    return { type: "outcome" };
  }

  /** Returns the error that `onError` returns or throws in place of a body's. */
  async #mapped(error: unknown): Promise<unknown> {
    const { state } = this.site;
    const isDecided = error instanceof Delay || error instanceof Permanent || isNoFault(error);
    if (isDecided || state.lease.reason || state.isMisused) return error;
    try {
      const mapped = await this.policy.onError!(error);
      return mapped instanceof Delay || mapped instanceof Permanent || mapped instanceof Transient ? mapped : error;
    } catch (thrown) {
      return thrown;
    }
  }

  /** Retries the step, fails it or ends the run, depending on the body's error. */
  #fail(error: unknown): Queued | undefined {
    const { state, name, log } = this.site;
    const { lease } = state;
    const outcome = state.isMisused ? LEAVE : outcomeOf(lease, error);
    // If the run ends here, the step uses no try.
    if (outcome.type !== "fail") return void state.end(outcome);
    if (isNoFault(error)) return void state.end(postpone(lease, messageOf(error)));

    lease.log.warn(`A try of step ${JSON.stringify(name)} failed: ${outcome.reason}`);
    const categories = retriedCategories(this.policy, error, outcome);
    const isBug = state.settings.onBug === "park" && isProgrammingError(error);
    const mayRetry = checkRetryOn(log, outcome, categories);
    if (isBug && (!mayRetry || this.policy.retries === 0)) {
      return void state.endForOperator(
        `step ${JSON.stringify(name)} has a bug and allows no retry: ${fitted(outcome.reason, 3000)}; ` +
          `${REPEAT_AFTER_FIX}, or cancel the execution`,
      );
    }
    if (!mayRetry) return this.#failStep(outcome);

    const sleepMs = pauseAfter(this.policy, this.#retriesUsed);
    // A bug parks once the retries are used up. A step that has parked before parks again at once.
    if (isBug && (sleepMs === undefined || state.journal.parkedSteps.has(name)))
      return this.#failStep({ ...outcome, reason: fitted(BUG_PREFIX + outcome.reason, 4096) });
    if (sleepMs === undefined) return this.#failStep(this.#withRetriesHint(outcome));
    const leastMs = (error instanceof Transient && error.retryAfterMs) || 0;
    return this.#retry(outcome, Math.max(sleepMs, leastMs));
  }

  /** Queues the error with its backoff. */
  #retry({ reason, category }: Failure, sleepMs: number): Queued {
    const { state, name } = this.site;
    const entry = this.#timed({ kind: "error", name, reason, category, sleep_ms: sleepMs });
    this.#avoidPark(sleepMs, entry.took_ms!);
    state.push(entry);
    return { type: "backoff", errors: this.#retriesUsed + 1 };
  }

  /**
   * Lets the run wait out a short backoff. A parked handler never runs its `finally`, so it would keep a lock.
   *
   * A park resets the attempt timeout, so the run stays only if the next try is known to have room too.
   */
  #avoidPark(sleepMs: number, tookMs: number): void {
    const { state, name } = this.site;
    const { terms } = state.lease.task;
    // Tests skip time, which needs the park.
    if (state.settings.testing) return;
    // Half of the remaining time may go to the backoff and the next try, which is assumed to take as long as this one.
    const spareMs = ((terms.attempt_timeout_at ?? Infinity) - state.lease.now()) / 2;
    if (sleepMs < Math.min(PATIENCE_MS, spareMs - tookMs)) {
      state.holds.addBackoff(name, Math.min(PATIENCE_MS, spareMs));
    }
  }

  /** Keeps the step's final error for the handler. */
  #failStep({ reason, category }: Failure): Queued {
    const { state, name } = this.site;
    state.failures.holdBack(name, this.#timed({ kind: "error", name, reason, category }));
    return { type: "outcome" };
  }

  /** Adds the remedy to the reason's first line, if the task sets retries and the step does not. */
  #withRetriesHint(failure: Failure): Failure {
    if (this.policy.retries !== undefined || !this.site.state.lease.task.terms.max_retries) return failure;
    const tries = this.next.step.retryCount + 1;
    const hint = ` (after ${tries} tries; the task's retries do not apply to steps, so set stepDefaults)`;
    return { ...failure, reason: fitted(failure.reason.replace(/$/m, hint), 4096) };
  }

  /** Returns true if the body ends within the grace period. Unlike `within`, its timer keeps no process alive. */
  #endsInGrace(running: Promise<unknown>): Promise<boolean> {
    const over = AbortSignal.timeout(Math.min(this.site.state.lease.host.graceMs, 2 ** 31 - 1));
    const timedOut = new Promise<boolean>((resolve) => over.addEventListener("abort", () => resolve(false)));
    return Promise.race([running.then(() => true), timedOut]);
  }

  /** Fails the try. A shielded body has already had its grace period. */
  #timeOut(running: Promise<NewEntry>, limit: AbortController, limitMs: number): Queued | undefined {
    const { state, log } = this.site;
    const { body } = this.next;
    const error = new Transient(`the step timed out after ${limitMs} ms`, { category: "step_timeout" });
    const queued = this.#fail(error);
    state.endBody(body);

    if (body.isShielded) {
      log.warn(
        "The step did not finish within its timeout and the grace period, so the undo of this try will not run.",
      );
    } else {
      state.bodies.noteOverdue(body);
      const end = () => state.endBody(body);
      this.#endsInGrace(running).then(end, end);
    }
    limit.abort(error);
    return queued;
  }
}

/** Returns `retryOn` as categories. A class that the error belongs to stands for the error's own category. */
function retriedCategories(policy: StepDefaults, error: unknown, { category }: Failure): string[] {
  return [policy.retryOn ?? []].flat().map((listed) => {
    if (typeof listed !== "function") return listed;
    return error instanceof listed ? category : `class ${listed.name}`;
  });
}

/** Returns the backoff after a failed try, or none if it is the last. */
function pauseAfter(policy: StepDefaults, count: number): number | undefined {
  const { retries = STEP_RETRIES, backoff = { initial: { seconds: 1 } } } = policy;
  if (count >= retries) return undefined;
  const rule = backoffOf(backoff);
  if (rule.type === "fixed") return rule.delay_ms;
  const full = Math.floor(Math.min(rule.initial_delay_ms * rule.multiplier ** count || 0, rule.max_delay_ms));
  return rule.jitter ? Math.floor(Math.random() * (full + 1)) : full;
}
