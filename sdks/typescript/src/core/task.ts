// Declares tasks, and translates their options into the requests of the HTTP API.
//
// Here a *task* is a declaration: the name of a kind of work, its schemas and its default options. Those options are
// its *policy*, which is sent with each submit.
import type { Wire } from "../api/types.js";
import type { Codec } from "../codec/envelope.js";
import { checkSize, encode, type Encoded, type Schema, sizeOf, toBase64 } from "./codec.js";
import { type Delay, type Permanent, refuseUnknown, type Transient } from "./errors.js";
import { limitId } from "./names.js";
import { type Duration, epochMs, ifNegative, isInSeconds, toMs } from "./time.js";

/**
 * A fixed pause, or one that grows from `initial` by `multiplier` up to `max`. With `jitter`, each is a random part of
 * that. By default it doubles from a second to a minute.
 */
export type Backoff = Duration | { initial: Duration; max?: Duration; multiplier?: number; jitter?: boolean };

/** The default number of retries of a step. */
export const STEP_RETRIES = 3;

export interface Retries {
  /** The tries after the first. The default is 0 for a task and 3 for a step; with `backoff` or `retryOn` it is 3. */
  retries?: number;
  /** The pause before a retry. A duration is fixed. By default it doubles from a second to a minute. */
  backoff?: Backoff;
  /**
   * The error categories to retry. An error's category is the name of its class, such as `TypeError`.
   *
   * A minifier renames classes, which changes their category. So set the name of each error class explicitly, as in
   * `name = "RateLimited"`.
   */
  retryOn?: readonly string[];
}

/** The options of `steps.run` that a task or a worker may set for all its steps. */
export interface StepDefaults extends Omit<Retries, "retryOn"> {
  /** The categories that are retried, or classes. A class includes its subclasses, and no minifier affects it. */
  retryOn?: readonly (string | (abstract new (...args: never) => unknown))[];
  /** The time limit of one try, where 0 means none. A try that exceeds it fails with the category `step_timeout`. */
  timeout?: Duration;
  /**
   * Receives each error of a step's body, except a timeout, `Delay` and `Permanent`.
   *
   * Return `Delay` to run the body later without using a retry, `Permanent` to fail the step, `Transient` to set the
   * category or `retryAfter`, or nothing to retry as usual. An error that it throws replaces the step's error.
   */
  onError?: (error: unknown) => Mapped | Promise<Mapped>;
}

type Mapped = Delay | Permanent | Transient | undefined | void;

/** How a worker runs steps. A task's settings win over the worker's. */
export interface StepSettings {
  /** Applies to each step that does not set its own. A task's `retries` do not. */
  stepDefaults?: StepDefaults;
  /**
   * With `park`, the default, a bug makes the workflow wait for new code once its retries are spent. With `fail`, it
   * fails the workflow and starts its undos. A bug is an unexpected error after a step, a message that does not fit its
   * schema, or a `ReferenceError` or a `TypeError` without a cause in a step or a child. With `park`, a handler cannot
   * catch those two.
   */
  onBug?: "fail" | "park";
}

/** Throws for invalid options of a step. The conversions are called only for their errors. */
export function checkStep(
  { retries, backoff, retryOn, timeout, onError, ...rest }: StepDefaults,
  subject: string,
): void {
  refuseUnknown(rest, subject);
  if (onError !== undefined && typeof onError !== "function") throw new TypeError("onError must be a function");
  retryPolicy({ retries, backoff, retryOn: retryOn && Array.from(retryOn, String) });
  toMs(ifNegative(timeout, 1), "timeout");
}

/** Returns the settings that are given, checked. */
export function stepSettings({ stepDefaults, onBug }: StepSettings): StepSettings {
  if (stepDefaults) checkStep(stepDefaults, "stepDefaults");
  if (![undefined, "fail", "park"].includes(onBug)) throw new TypeError('onBug must be "fail" or "park"');
  return withoutUndefined({ stepDefaults: stepDefaults && withoutUndefined(stepDefaults), onBug });
}

/**
 * The payload of a task that runs `afterFailure`. `kind`, `lane` and `tags` are those of the execution that has failed
 * or expired, and `outcome` is its final state.
 */
export interface Failure {
  /** Pass it to `client.execution` to inspect or replay the execution. */
  execution_id: string;
  kind: string;
  lane: string;
  tags: Record<string, string>;
  outcome: "failed" | "expired";
  /** The text of its last error, or the time limit that has passed. */
  reason: string;
  /** The category of its last error, such as the name of the error's class. */
  category: string | null;
  /** The number of its replays before this end. */
  replays: number;
  /** The number of its undos that have not succeeded. Their steps may still have an effect. */
  undos_failed: number;
}

/** The options of a task, which travel with each submit. Those of a submit, a child or a schedule override them. */
export interface Policy extends Retries {
  /** The queue. The default is `default`, and for a child that of its parent. */
  lane?: string;
  /** 0 to 9000; higher runs first. */
  priority?: number;
  /** Labels, such as `{ "shop.order": "A-1" }`. */
  tags?: Readonly<Record<string, string>>;
  /** The time limit of one attempt. With steps, it limits one run. */
  timeout?: Duration;
  /** The time limit of the whole execution. */
  deadline?: Duration;
  /** Expires it unless it starts within this time after it is due. It never ends one that has started. */
  startWithin?: Duration;
  /** Expires it unless it starts by this time. A task's declaration and a schedule take only `startWithin`. */
  startBy?: Date;
  /** The name by which `client.cancelAll` cancels it. Children inherit it, and leave it with `null`. */
  group?: string | null;
  /** The task that starts once this one has failed or expired for good, after its undos. `null` means none. */
  afterFailure?: TaskLike<Failure> | null;
  /** The time for which it is kept after its end. */
  retention?: Duration;
  /** The names or ids of budgets. */
  budgets?: readonly string[];
  /** The name or id of a quota policy. */
  quota?: string;
  /** Applies the quota to this key alone, such as a customer. */
  quotaKey?: string;
  /** The capabilities that its worker must have. */
  requires?: readonly string[];
  /** Makes the lane fair: its keys take turns, however much each has queued. */
  fairKey?: string;
  /** Runs the executions of this key one at a time, in order, over all kinds. */
  orderedBy?: string;
  /** The name under which the keys of `orderedBy` count. The default is `ordered`. */
  mailbox?: string;
  /** The fate of its mailbox if it fails without a `Permanent`. An ask is skipped by default, and others pause. */
  onFailure?: "pause" | "skip";
  /** Places a child in any partition, and not in that of its parent. */
  spread?: boolean;
  /** Further members of the policy, as the HTTP API names them. */
  policy?: Wire["ExecutionPolicy"];
}

/** A kind of work. Its handler gets `In` and returns `Out`. A submitter passes `Sent`, the input of the schema. */
export interface Task<In = unknown, Out = unknown, Sent = In> extends Readonly<StepSettings> {
  /** The name by which a worker finds the handler, in any language. */
  readonly kind: string;
  /** One sentence, which `leasehold tasks` shows. */
  readonly description?: string;
  /** Checks the payload, and gives it its type. */
  readonly input?: Schema<In, Sent>;
  /** Checks the result, and gives it its type. */
  readonly output?: Schema<Out>;
  /** The options of each submit that does not set its own. */
  readonly policy: Policy;
}

/**
 * Declares a task. Its submitter imports this value, and never the handler.
 *
 * A `Uint8Array` is stored unchanged. To read it, use the SDK's `bytes` schema as the task's `input` or `output`.
 * Values that would lose their content in JSON are refused, such as an `Error`, an `ArrayBuffer` or a `Response`.
 *
 * `leasehold tasks` shows a task's `input` schema if your schema library can produce a JSON Schema.
 */
export function task<In = unknown, Out = unknown, Sent = In>(
  kind: string,
  options: Policy & StepSettings & { description?: string; input?: Schema<In, Sent>; output?: Schema<Out> } = {},
): Task<In, Out, Sent> {
  const { description, input, output, stepDefaults, onBug, ...policy } = options;
  for (const [name, schema] of Object.entries({ input, output })) {
    if (schema && !schema["~standard"]) throw new TypeError(`${name} must be a Standard Schema, such as a Zod schema`);
  }
  refuseStartBy(policy, `the task ${kind}`);
  const made = { kind, description, input, output, policy, ...stepSettings(options) };
  // The request is discarded. Building it reports invalid options at the declaration instead of at the first submit.
  request(made, undefined, {});
  return made;
}

/** A task that takes `Sent` and gives `Out`, or a kind. */
export type TaskLike<Sent = unknown, Out = unknown> = Task<unknown, Out, Sent> | string;

/** Turns the name of a kind into a task without options. */
export function toTask<In, Out, Sent>(given: Task<In, Out, Sent> | string): Task<In, Out, Sent> {
  return typeof given === "string" ? { kind: given, policy: {} } : given;
}

/** The members that a create, a child, a member of a flow and the target of a schedule share. */
export interface Request {
  execution_kind: string;
  payload?: unknown;
  input_payload?: string;
  lane_id?: string;
  priority?: number;
  tags?: Record<string, string>;
  policy?: Wire["ExecutionPolicy"];
}

/** An execution that undoes a step. Make one with `child`. */
export interface Child {
  /** The execution as the HTTP API takes it. */
  readonly request: Request;
}

/** Names the execution that undoes a step. */
export function child<Sent>(task: TaskLike<Sent>, payload: NoInfer<Sent>, policy: Policy = {}): Child {
  if ("delay" in policy)
    throw new TypeError("An undo does not accept delay; start its handler with steps.sleep instead");
  if (policy.group)
    throw new TypeError(
      "An undo does not accept group as an option, because it must still run after cancelAll; remove it",
    );
  return { request: request(task, payload, { ...childPolicy(policy), group: null }, CHECKED_LATER) };
}

/**
 * Replaces negative time limits with 1 ms. They arise when a parent passes on its remaining time and has none left. 0
 * would mean no limit.
 */
export function childPolicy(policy: Policy): Policy {
  return {
    ...policy,
    timeout: ifNegative(policy.timeout, 1),
    deadline: ifNegative(policy.deadline, 1),
    startWithin: ifNegative(policy.startWithin, 1),
  };
}

export function withoutUndefined<T extends object>(members: T): T {
  const defined = {} as T;
  for (const name in members) if (members[name] !== undefined) defined[name] = members[name];
  return defined;
}

/** Returns none for an object without members. The server refuses what it does not know, so only what is set is sent. */
function unlessEmpty<T extends object>(members: T): T | undefined {
  const defined = withoutUndefined(members);
  return Object.keys(defined).length > 0 ? defined : undefined;
}

/** Checks the options for retries, and converts them to the form of the HTTP API. */
export function retryPolicy({ retries, backoff, retryOn }: Retries) {
  if (retries !== undefined && !(Number.isInteger(retries) && retries >= 0 && retries < 2 ** 32)) {
    throw new TypeError(`retries must be a non-negative integer, got ${String(retries)}`);
  }
  return unlessEmpty({
    max_retries: retries,
    backoff: backoff === undefined ? undefined : backoffOf(backoff),
    retryable_categories: retryOn && [...retryOn],
  });
}

export function backoffOf(backoff: Backoff) {
  if (typeof backoff !== "object" || !("initial" in backoff)) {
    return { type: "fixed" as const, delay_ms: toMs(backoff, "backoff") };
  }
  const { initial, max = { minutes: 1 }, multiplier = 2, jitter = false, ...rest } = backoff;
  refuseUnknown(rest, "backoff");
  if (!(multiplier >= 0 && multiplier < Infinity)) throw new TypeError("backoff.multiplier must be 0 or more");
  const times = { initial_delay_ms: toMs(initial, "backoff.initial"), max_delay_ms: toMs(max, "backoff.max") };
  return { type: "exponential" as const, ...times, multiplier, jitter };
}

/** The name of the mailbox that `orderedBy` uses by default. */
export const ORDERED = "ordered";

function isKey(key: unknown): boolean {
  return typeof key === "string" && /^[^\0]+$/.test(key) && key.isWellFormed() && sizeOf(key) <= 256;
}

export function checkMailbox(name: string, key: string): void {
  if (typeof name !== "string" || !/^(?!\.\.?$)[^\s/,\p{Cc}]+$/u.test(name) || sizeOf(name) > 128) {
    throw new TypeError(
      `${JSON.stringify(name)} is not a valid actor or mailbox name; ` +
        "use 1 to 128 bytes without slashes, commas or spaces",
    );
  }
  if (!isKey(key)) {
    throw new TypeError(`The key for ${name} must be a string of 1 to 256 bytes without NUL characters`);
  }
}

export function groupName(name: string): string {
  if (!isKey(name)) throw new TypeError("group must be a string of 1 to 256 bytes without NUL characters");
  return name;
}

function startPolicy({ startWithin, startBy }: Policy) {
  const start_within_ms = toMs(startWithin, "startWithin");
  if (start_within_ms === 0) throw new TypeError("startWithin must be more than 0; leave it out for no limit");
  const start_by = startBy === undefined ? undefined : epochMs(startBy, "startBy");
  if (isInSeconds(start_by ?? 0))
    throw new TypeError("startBy looks like a timestamp in seconds; pass milliseconds to new Date()");
  return { start_within_ms, start_by };
}

/** Refuses a fixed time in options that apply to many executions. */
export function refuseStartBy({ startBy }: Policy, subject: string): void {
  if (startBy)
    throw new TypeError(
      `startBy is a fixed time, so every later run of ${subject} would expire; use startWithin instead`,
    );
}

/** Checks the task of `afterFailure`, and returns its request. The server adds the payload, a `Failure`. */
function hookOf(given: TaskLike): Wire["Hook"] {
  const { kind, policy: own } = toTask(given);
  if (!kind || !own) throw new TypeError("afterFailure takes a task or its kind");
  if (own.afterFailure ?? own.orderedBy) {
    throw new TypeError(`The task ${kind} is used as afterFailure, so it cannot have afterFailure or orderedBy`);
  }
  const { execution_kind, lane_id, priority, tags, policy } = request(given, undefined, {});
  return { execution_kind, lane_id, priority, tags, policy };
}

type Sizes = Pick<Codec, "size">;

/**
 * Skips the check of a payload's size. It is for undos and schedules, whose codec is not known yet. They have smaller
 * limits, which are checked when they are sent.
 */
export const CHECKED_LATER: Sizes = { size: () => 0 };

/** Builds the request for one execution. The options win over the task's policy, and the payload is copied. */
export function request(given: TaskLike, payload: unknown, options: Policy, codec?: Sizes): Request {
  return withPayload(head(toTask(given), options), encodePayload(payload, codec));
}

export function encodePayload(payload: unknown, codec?: Sizes): Encoded {
  const encoded = encode(payload, "the payload");
  checkSize("the payload", codec?.size(sizeOf(encoded)) ?? sizeOf(encoded), 1 << 20);
  return encoded;
}

/** Returns a request with its payload: JSON as `payload`, and bytes as `input_payload` in base64. */
export function withPayload<T extends Request>({ execution_kind, ...rest }: T, encoded: Encoded): T {
  const payload: unknown = typeof encoded === "string" ? JSON.parse(encoded) : undefined;
  const input_payload = typeof encoded === "object" ? toBase64(encoded) : undefined;
  return { execution_kind, payload, input_payload, ...rest } as T;
}

/** Builds a request without its payload. `options` override the policy of the task. */
export function head(task: Task, options: Policy): Request {
  const all = { ...task.policy, ...withoutUndefined(options) };
  const { lane, priority, tags, retries, backoff, retryOn, timeout, deadline, ...more } = all;
  const { retention, budgets, quota, quotaKey, requires, policy, afterFailure, ...order } = more;
  const { fairKey, orderedBy, mailbox, onFailure, spread, group, startWithin, startBy, ...rest } = order;

  if (orderedBy !== undefined) checkMailbox(mailbox ?? ORDERED, orderedBy);
  else if (options.mailbox !== undefined)
    throw new TypeError("The option mailbox only works together with orderedBy; set orderedBy too");
  if (![undefined, "pause", "skip"].includes(onFailure)) throw new TypeError('onFailure must be "pause" or "skip"');
  refuseUnknown(rest, `The task ${task.kind}`);

  const named = withoutUndefined({
    retry_policy: retryPolicy(all),
    timeout_policy: unlessEmpty({
      attempt_timeout_ms: toMs(timeout, "timeout"),
      execution_deadline_ms: toMs(deadline, "deadline"),
    }),
    ...startPolicy(all),
    group: group === undefined || group === null ? undefined : groupName(group),
    retention_ms: toMs(retention, "retention"),
    budget_ids: budgets?.map((name) => limitId(name, "budget")),
    quota_policy_id: quota && limitId(quota, "quota"),
    after_failure: afterFailure === undefined || afterFailure === null ? undefined : hookOf(afterFailure),
    quota_key: quotaKey,
    fair_key: fairKey,
    mailbox: orderedBy === undefined ? undefined : { name: mailbox, key: orderedBy, on_failure: onFailure },
    spread: spread || undefined,
    routing_requirements: requires && { required_capabilities: [...requires] },
  });

  return {
    execution_kind: task.kind,
    lane_id: lane,
    priority,
    tags: unlessEmpty({ ...task.policy.tags, ...tags }),
    policy: unlessEmpty({ ...task.policy.policy, ...policy, ...named }),
  };
}
