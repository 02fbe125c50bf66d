// Turns what a handler has returned or thrown into an *outcome*, and reports that to the server. It also makes sure
// that a handler which was asked to stop uses no retry.
import type { Wire } from "../api/types.js";
import { type Encoded, fitted, sizeOf } from "../core/codec.js";
import {
  Delay,
  isBeyondKey,
  isDenied,
  isOutage,
  isRejection,
  messageOf,
  Permanent,
  Transient,
} from "../core/errors.js";
import { type Logger, stderr } from "../core/log.js";
import { builtin } from "../core/node.js";
import { nextTurn } from "../core/time.js";
import { performance } from "../core/timers.js";
import { complete } from "./coding.js";
import type { Lease } from "./lease.js";

export interface Failure {
  type: "fail";
  reason: string;
  category: string;
  isPermanent: boolean;
  /** What the handler has thrown, for the log. */
  error?: Error;
}

export type Outcome =
  | { type: "complete"; result: Encoded }
  /** Ends an actor's message, and those that have run behind it. */
  | { type: "finish"; body: string; hasFollowers: boolean }
  | Failure
  | { type: "delay"; until: number }
  /** Gives the task back, which uses no retry. */
  | { type: "leave"; isStarted?: false }
  /** The lease has ended with a park, a suspension or a decline. */
  | { type: "parked" };

/** The outcome that gives the task back. */
export const LEAVE = { type: "leave" } as const;

/** The category of a payload that does not decode. The server retries it whatever `retryOn` lists. */
export const PAYLOAD_DECODE = "extractor_payload_decode";

/** The time after SIGTERM or SIGINT in which a failure is put down to that signal. */
const SIGNAL_WINDOW_MS = 5000;

/** Builds a failure whose texts fit the server's limits. */
export function failure(reason: string, category: string, isPermanent: boolean): Failure {
  return { type: "fail", reason: fitted(reason, 4096), category: fitted(category, 256), isPermanent };
}

/** Reads what a handler or a body has thrown. Once it was asked to stop, its error must not use up a retry. */
export function outcomeOf(lease: Lease, error: unknown): Outcome {
  if (lease.reason) return LEAVE;
  if (error instanceof Delay) return { type: "delay", until: error.until.getTime() };
  return { ...failureOf(lease, error), error: isError(error) ? error : undefined };
}

function failureOf(lease: Lease, error: unknown): Failure {
  if (lease.task.actor && error instanceof Permanent) {
    const { message, category } = error;
    return failure(message, isRejection(error) ? `rejected:${category}` : category, true);
  }
  if (error instanceof Permanent || error instanceof Transient) {
    return failure(error.message, error.category, error instanceof Permanent);
  }
  return failure(describe(error), classOf(error), false);
}

/** Returns true if a failure may be retried. It logs a category that `retryOn` lacks: a minifier may have renamed it. */
export function checkRetryOn(
  log: Logger,
  { isPermanent, category }: Failure,
  retryOn: readonly string[] = [],
): boolean {
  if (isPermanent) return false;
  if (retryOn.length === 0 || retryOn.includes(category)) return true;
  log.warn(
    `Not retrying, because retryOn does not include the error category ${JSON.stringify(category)}; ` +
      `it lists ${retryOn.join(", ")}.`,
  );
  return false;
}

/** Returns false for a permanent error, and for one that the task's `retryOn` excludes. */
function isRetryable({ task }: Lease, { isPermanent, category }: Failure): boolean {
  const listed = task.terms.retryable_categories ?? [];
  return !isPermanent && (listed.length === 0 || listed.includes(category) || category === PAYLOAD_DECODE);
}

/** Returns true if the server will retry the task. */
export function isRetried(lease: Lease, failed: Failure): boolean {
  return lease.task.retry_count < (lease.task.terms.max_retries ?? 0) && isRetryable(lease, failed);
}

/** Returns true if a signal to stop may have caused a failure, by killing the handler's subprocess too. */
export function followsSignal(lease: Lease, failed: Failure): boolean {
  const isRecent = performance.now() - lease.host.signalledAt <= SIGNAL_WINDOW_MS;
  return isRecent && !!lease.task.terms.max_reclaim_count && isRetryable(lease, failed);
}

/** Returns true, and logs it, if a failed task should return to the queue because of such a signal. */
export async function isExcused(lease: Lease, failed: Failure): Promise<boolean> {
  if (!lease.host.handlesSignals) return false;

  // A call such as `execSync` delays the signal's listener. Two turns include one look for signals.
  await nextTurn();
  await nextTurn();
  if (!followsSignal(lease, failed)) return false;
  lease.log.warn(`Returning the task to the queue, because it failed just after the signal to stop: ${failed.reason}`);
  return true;
}

/** Also recognises an error from another realm, as in Jest. */
export const isError = (value: unknown): value is Error =>
  value instanceof Error || builtin("node:util").types.isNativeError(value);

/** Returns the default category of an error, which is the name of its class. */
function classOf(error: unknown): string {
  if (!isError(error)) return "handler_error";
  return (error.name !== "Error" && String(error.name)) || error.constructor.name || "Error";
}

/** Returns `Class: message`, its causes, and then its frames from the innermost on. */
function describe(error: unknown): string {
  if (!isError(error)) return typeof error === "string" ? error : builtin("node:util").inspect(error);
  const lines = [`${classOf(error)}: ${error.message}`];
  for (let cause = error.cause; isError(cause) && lines.length < 8; cause = cause.cause) {
    lines.push(`caused by ${classOf(cause)}: ${cause.message}`);
  }
  return [...lines, ...(String(error.stack).match(/^ {4}at .*/gm) ?? [])].join("\n");
}

/** Gives a task back for some time, because this worker cannot run it. */
export function postpone(lease: Lease, reason: string, seconds = 5): Outcome {
  lease.log.warn(`Returning the task to the queue for ${seconds} s: ${reason}.`);
  return { type: "delay", until: lease.now() + 1000 * seconds };
}

/**
 * Reports a batch of messages. Returns true if nothing was stored, and the front must run again without followers. That
 * happens if the actor's state has changed meanwhile, or if the server has refused a batch with followers.
 */
async function finishMessages(lease: Lease, body: string, hasFollowers: boolean): Promise<boolean> {
  const part = lease.task.actor!;
  delete part.followers;
  try {
    if (lease.isOverdue) await lease.checkInTime();
    lease.hold?.setReporting(true);
    const answer = (await lease.post("finish_messages", body)) as Wire["MessagesFinished"] & { stored: string };
    for (const warning of answer.warnings ?? []) lease.host.warnOnce(warning);
    part.stored = answer.stored;
    return answer.outcome === "stale";
  } catch (error) {
    if (lease.isLost) return false;
    // If the API key only lacks the right to a message or a state, the attempt fails, as each further run would be
    // refused too.
    if (isOutage(error) || (isDenied(error) && !isBeyondKey(error))) lapse(lease, error);
    else if (hasFollowers) return true;
    else
      await report(
        lease,
        failure(`the server rejected the method's outcome: ${messageOf(error)}`, "handler_result", true),
      );
    return false;
  }
}

function lapse(lease: Lease, error: unknown): void {
  lease.log.warn(`Cannot report the outcome, so the lease will expire: ${messageOf(error)}`);
}

/**
 * Reports an outcome. One that the server can never accept fails the attempt instead.
 * Returns true if a message must run again under this lease.
 */
export async function report(lease: Lease, outcome: Outcome): Promise<boolean | void> {
  if (outcome.type === "finish") return finishMessages(lease, outcome.body, outcome.hasFollowers);
  if (outcome.type === "parked" || (lease.isLost && outcome.type !== "complete")) return;
  // The lapse has interrupted the handler. Giving back a task that may run only once would run it a second time.
  const isCutOff = lease.hasLapsed && outcome.type === "leave" && outcome.isStarted !== false;
  if (isCutOff && !lease.task.terms.max_reclaim_count) return;
  try {
    if (outcome.type !== "leave" && lease.isOverdue) await lease.checkInTime();
    lease.hold?.setReporting(true);
    await send(lease, outcome);
  } catch (error) {
    if (lease.isLost) return;
    if (isOutage(error) || isDenied(error) || outcome.type === "fail" || outcome.type === "leave") {
      return lapse(lease, error);
    }
    const subject = outcome.type === "complete" ? `the result of ${sizeOf(outcome.result)} bytes` : "the delay";
    await report(lease, failure(`the server rejected ${subject}: ${messageOf(error)}`, "handler_result", true));
  }
}

/** Logs a warning if the server will retry the task, and otherwise an error. */
export function logFailure(lease: Lease, failed: Failure): void {
  const { host, log, task } = lease;
  const { category, reason, error } = failed;
  // The server runs the message again, unless an asker gets the error.
  if (category === "deadlock" && task.actor) {
    log.info(`The attempt was aborted to resolve a deadlock: ${reason}`);
  } else if (isRetried(lease, failed)) {
    log.warn(`The attempt failed: ${reason}`);
  } else {
    // The reason has the stack already, which the default logger would print twice.
    log.error(`The attempt failed: ${reason}`, ...(error && host.logger !== stderr ? [error] : []));
  }
}

function send(lease: Lease, outcome: Exclude<Outcome, { type: "parked" | "finish" }>): Promise<unknown> {
  const { id: execution_id, handle } = lease.task;
  switch (outcome.type) {
    case "complete":
      return complete(lease, outcome.result);
    case "fail": {
      logFailure(lease, outcome);
      const failure_class = outcome.isPermanent ? "permanent" : "transient";
      const texts = { failure_reason: outcome.reason, failure_category: outcome.category };
      return lease.post("fail", JSON.stringify({ execution_id, handle, failure_class, ...texts }));
    }
    case "delay":
      return lease.call("delay", { handle, delay_until: outcome.until });
    case "leave":
      return lease.call("give_back", { handle, started: outcome.isStarted ?? true });
  }
}
