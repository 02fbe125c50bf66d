// The errors that callers catch, and those that handlers throw.
//
// A *rejection* is a `Permanent` that the application throws while it handles a message of a mailbox. It fails only
// that message, whereas other failures may pause the whole mailbox.
//
// Each class calls `share`, so that `instanceof` also accepts an error from another copy of this package.
import type { Execution } from "../client/execution.js";
import { type Duration, ifNegative, toMs } from "./duration.js";
import { share } from "./share.js";

/** The base of all errors of a call. */
export class LeaseholdError extends Error {
  static {
    share(this, "LeaseholdError");
  }

  override name = "LeaseholdError";
}

/**
 * The server has refused a call. `code` is a stable word to match, such as `execution_not_found`. `status` is the HTTP
 * status, and `details` has the facts for this code. The code `server_too_old` means that the server is older than this
 * SDK, and must be upgraded first.
 */
export class Refused extends LeaseholdError {
  static {
    share(this, "Refused");
  }

  override name = "Refused";

  constructor(
    message: string,
    readonly code: string,
    readonly status: number,
    readonly details?: Record<string, unknown>,
    /** The server's advice on when to try again. */
    readonly retryAfterMs?: number,
    /** The exact `cause` of a refused argument, such as `unknown_field`, and the name of its `field`. */
    readonly fault?: { cause: string; field: string },
  ) {
    super(message);
  }
}

/** No server has answered, and the call has changed nothing. */
export class Unreachable extends LeaseholdError {
  static {
    share(this, "Unreachable");
  }

  override name = "Unreachable";
}

/** The answer was lost, so the call may have taken effect. */
export class OutcomeUnknown extends LeaseholdError {
  static {
    share(this, "OutcomeUnknown");
  }

  override name = "OutcomeUnknown";
}

/** A stored value cannot be decoded: its key or its object is missing, or it was changed. */
export class CodecError extends LeaseholdError {
  static {
    share(this, "CodecError");
  }

  override name = "CodecError";
}

/** The execution `id` has ended without success. `reason` is the text of its last error or of its cancellation. */
export class ExecutionFailed extends LeaseholdError {
  static {
    share(this, "ExecutionFailed");
  }

  override name = "ExecutionFailed";

  constructor(
    readonly id: string,
    /** `failed`, `cancelled`, `expired` or `skipped`. */
    readonly state: string,
    /** The category of the failure. Without a failure, it is the state. */
    readonly category: string,
    readonly reason: string,
    remark = "",
  ) {
    super(`${id} finished in the state ${state}${remark && ` (${remark})`}${reason && `: ${reason}`}`);
  }
}

/** The execution has completed, but its result was erased. */
export class ResultErased extends LeaseholdError {
  static {
    share(this, "ResultErased");
  }

  override name = "ResultErased";

  constructor(
    /** The id of the execution. */
    readonly id: string,
  ) {
    super(`The result of ${id} was erased.`);
  }
}

/** A wait has timed out. The execution goes on. */
export class StillRunning extends LeaseholdError {
  static {
    share(this, "StillRunning");
  }

  override name = "StillRunning";
  /** The handle of the awaited execution. */
  execution?: Execution;
}

/** The options of `Transient` and `Permanent`: a `category` of your choice, and the `cause` of any error. */
export interface FailureOptions extends ErrorOptions {
  /** The word that `retryOn` and the search go by. The default is `handler_error`. */
  category?: string;
}

/** The options of `Transient`. */
export interface TransientOptions extends FailureOptions {
  /** In the body of a step, the least pause before the next try, such as a provider's `Retry-After`. */
  retryAfter?: Duration;
}

/** Fails an attempt or a step under a category of your choice. It may be retried, as any other error. */
export class Transient extends Error {
  static {
    share(this, "Transient");
  }

  override name = "Transient";
  /** The name that `retryOn` matches. The default is `handler_error`. */
  readonly category: string;
  /** The milliseconds of `retryAfter`. */
  readonly retryAfterMs?: number;

  constructor(message: string, options?: TransientOptions) {
    super(message, options);
    this.retryAfterMs = toMs(ifNegative(options?.retryAfter, 0), "retryAfter");
    this.category = options?.category ?? "handler_error";
  }
}

/** Fails an execution or a step without a retry. */
export class Permanent extends Error {
  static {
    share(this, "Permanent");
  }

  override name = "Permanent";
  /** The name that callers can match. The default is `handler_error`. */
  readonly category: string;

  constructor(message: string, options?: FailureOptions) {
    super(message, options);
    this.category = options?.category ?? "handler_error";
  }
}

/** Throw it to run the handler again at the time `until`. That uses no retry. */
export class Delay extends Error {
  static {
    share(this, "Delay");
  }

  override name = "Delay";

  constructor(readonly until: Date) {
    super(`delayed until ${until.toISOString()}`);
  }
}

/** The final error of a step or a child. Uncaught, it fails the execution for good, and a replay runs that step again. */
export class StepFailed extends Permanent {
  static {
    share(this, "StepFailed");
  }

  override name = "StepFailed";

  constructor(
    /** The name of the step, with its scopes. */
    readonly step: string,
    /** The message of the last try, or of the child. */
    readonly reason: string,
    category: string,
    /** The further failures of `steps.all`. */
    readonly others: StepFailed[] = [],
    /** The names that a replay runs again. */
    readonly forgets = [step, ...others.map((other) => other.step)],
  ) {
    const more = others.length > 0 ? ` and ${others.length} more` : "";
    super(`step ${JSON.stringify(step)}${more} failed: ${reason}`, { category });
  }
}

/** Begins the stored category of a failure that lets the next message of its mailbox run. */
export const REJECTED = /^rejected:/;

/** The final errors that the SDK throws. */
const OWN_CATEGORIES =
  "actor_misused budget_exceeded extractor_payload_decode handler_result step_misused step_refused wait_refused".split(
    " ",
  );

/** The step failures whose stored category had the prefix `REJECTED`. */
const rejectedSteps = new WeakSet<StepFailed>();

/** Removes the prefix `REJECTED` from a failure's category, and remembers for `isRejection` that it was there. */
export function noteRejection(error: StepFailed): void {
  if (REJECTED.test(error.category))
    rejectedSteps.add(Object.assign(error, { category: error.category.replace(REJECTED, "") }));
}

/** Returns true for a `Permanent` that the application has thrown, directly or inside a step or an asked method. */
export function isRejection(error: unknown): error is Permanent {
  if (error instanceof StepFailed) return rejectedSteps.has(error);
  return error instanceof Permanent && !OWN_CATEGORIES.includes(error.category);
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

/** Returns `undefined` if `work` throws, for example because a text is not JSON. */
export function unlessThrown<T>(work: () => T): T | undefined {
  try {
    return work();
  } catch {
    return undefined;
  }
}

export function isRefused(error: unknown, ...codes: string[]): error is Refused {
  return error instanceof Refused && codes.includes(error.code);
}

/** Returns true for a refusal with this cause. Without a field, any field counts. */
export function hasFault(error: unknown, cause: string, field?: string): boolean {
  const fault = error instanceof Refused ? error.fault : undefined;
  return fault?.cause === cause && (field === undefined || fault.field === field);
}

/**
 * Returns true if the same call may succeed later. The code `unavailable` does not count, because it means that the
 * server lacks a feature.
 */
export function isOutage(error: unknown): boolean {
  if (!(error instanceof Refused)) return error instanceof Unreachable || error instanceof OutcomeUnknown;
  return error.code !== "unavailable" && (error.status >= 500 || error.status === 408 || error.status === 429);
}

/** Returns the time of the server's `Retry-After`, or 0. */
export function advisedMs(error: unknown): number {
  return (error instanceof Refused && error.retryAfterMs) || 0;
}

/** Returns true if the server rejects the caller's API key, or does not permit this call with it. */
export function isDenied(error: unknown): error is Refused {
  return error instanceof Refused && (error.status === 401 || error.status === 403);
}

/** Returns true if the API key is valid, but lacks the scope, namespace, lane, budget or quota that this call needs. */
export function isBeyondKey(error: unknown): boolean {
  return isRefused(error, "scope_missing", "namespace_refused", "lane_refused", "limit_refused");
}

/** Refuses a misspelt option, which would otherwise have no effect. */
export function refuseUnknown(rest: object, subject: string): void {
  const [name] = Object.keys(rest);
  if (name !== undefined) throw new TypeError(`${subject} has no option ${JSON.stringify(name)}`);
}
