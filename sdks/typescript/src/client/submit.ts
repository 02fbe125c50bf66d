// Turns the arguments of `client.submit` into a *create*, the request that creates an execution. The options
// `singleton`, `replacing` and `debounce` all become an idempotency key with a policy for duplicates.
import type { Codec } from "../codec/envelope.js";
import type { Encoded } from "../core/codec.js";
import { refuseUnknown } from "../core/errors.js";
import type { Logger } from "../core/log.js";
import { encodePayload, head, type Policy, type Request, type Task, type TaskLike, toTask } from "../core/task.js";
import { type Duration, optional, timeOf, toMs } from "../core/time.js";

/** The options of a submit, apart from `within`. */
export interface CreateOptions extends Policy {
  /** Starts it after this time, or at this time. */
  delay?: Duration | Date;
  /** A second submit with this key creates nothing, and returns the first execution, or throws if its kind differs. */
  idempotencyKey?: string;
  /** Keeps the `idempotencyKey` for as long as its execution is stored. Otherwise it lasts a day, or until the end. */
  keepKey?: boolean;
  /** Throws a `Refused` with the code `idempotency_conflict` if the key stands for an execution that differs. */
  refuseDifferent?: boolean;
  /** Creates nothing while an execution of this kind and key is open. */
  singleton?: string;
  /** Cancels the open execution of this kind and key. */
  replacing?: string;
  /** Runs once, with the last payload, when no submit of this kind and key has come for `wait`. */
  debounce?: {
    key: string;
    wait: Duration;
    atMost?: Duration;
    /** Starts a further execution only once the earlier one has ended, so that the last payload also writes last. */
    afterEnd?: boolean;
  };
}

export interface Create extends Request {
  namespace?: string;
  idempotency_key?: string;
  refuse_different?: true;
  delay_until?: number;
}

/**
 * A create that may be incomplete. Its start time needs the server's clock, and is set when `ready` resolves. Its key
 * is known at once, so that submits can keep their order.
 */
export interface Draft {
  /** All but the payload, which stays in its stored form. */
  create: Create;
  payload: Encoded;
  ready: Promise<void>;
}

/**
 * Refuses options for a submit in the application's transaction if only the server can check them. The server sees such
 * a submit only after the commit, when it can no longer report an error to the caller.
 */
export function checkWithin({ policy: declared }: Task, options: CreateOptions): void {
  const hook = options.afterFailure ?? declared.afterFailure;
  if (options.policy ?? declared.policy ?? (hook && toTask(hook).policy.policy)) {
    throw new TypeError("within cannot be combined with a raw policy; replace `policy` with options such as `retries`");
  }
  if (options.refuseDifferent)
    throw new TypeError(
      "within cannot be combined with refuseDifferent, because duplicates are only detected after the commit; " +
        "submit after the commit instead",
    );
}

/** Warns that a submit was dropped as a duplicate, although it differs from the execution that has its key. */
export function warnOfDifference(
  log: Logger,
  kind: string,
  key: string,
  { id, differs }: { id: string; differs: readonly string[] },
): void {
  if (differs.every((part) => part === "unknown")) return;
  log.warn(
    `The request for ${kind} was ignored as a duplicate: ` +
      `its idempotency key ${JSON.stringify(key)} belongs to ${id}, which differs in ${differs.join(", ")}; ` +
      "use a new key for different work, or pass refuseDifferent: true to get an error.",
  );
}

/** The `ready` of a draft that is complete at once. Callers compare with it to avoid an `await`. */
export const READY = Promise.resolve();

const heads = new WeakMap<Task, Request>();

/** Returns a create without its payload. It is cached for each task, for the submits that override no option. */
function headOf(task: TaskLike, policy: Policy): Create {
  if (typeof task === "string" || Object.keys(policy).length > 0) return head(toTask(task), policy);
  if (!heads.has(task)) heads.set(task, head(task, policy));
  // Each submit sets these two. Adding a field to a plain spread would make V8 build a new shape for every copy.
  return { idempotency_key: undefined, namespace: undefined, ...heads.get(task)! };
}

/** Checks the options of a submit, and builds its create. `now` returns the time from which a delay counts. */
export function toDraft(
  task: TaskLike,
  value: unknown,
  options: CreateOptions,
  now: () => Promise<number>,
  codec: Codec,
): Draft {
  const { delay, idempotencyKey, keepKey, refuseDifferent, singleton, replacing, debounce, ...policy } = options;
  const create: Create = headOf(task, policy);
  const payload = encodePayload(value, codec);

  // At most one of the four kinds of key may be given.
  const keys = Object.entries({ idempotencyKey, singleton, replacing, debounce: debounce && (debounce.key ?? "") });
  const [chosen, other] = keys.filter(([, key]) => key !== undefined);
  if (chosen && other) throw new TypeError(`${chosen[0]} and ${other[0]} cannot be combined; pass only one`);
  if (chosen && (typeof chosen[1] !== "string" || !chosen[1]))
    throw new TypeError(`${chosen[0]}: the key must be a non-empty string`);
  create.idempotency_key = idempotencyKey;
  if (keepKey && idempotencyKey === undefined) throw new TypeError("keepKey needs an idempotencyKey");
  if (keepKey) create.policy = { ...create.policy, keep_key: true };
  if (refuseDifferent && chosen) create.refuse_different = true;
  if (chosen && idempotencyKey === undefined) {
    // All kinds in a namespace share the keys, so the kind is added. With a window of 1 ms, the key is free again as
    // soon as its execution has finished.
    create.idempotency_key = `${create.execution_kind}:${chosen[1]}`;
    create.policy = { dedup_window_ms: 1, ...create.policy };
    if (replacing) create.policy.on_duplicate = "replace";
  }

  if (debounce) {
    const { key, wait, atMost, afterEnd, ...rest } = debounce;
    refuseUnknown(rest, "debounce");
    if (delay) throw new TypeError("delay and debounce cannot be combined; pass only one");
    create.policy = { ...create.policy, on_duplicate: "debounce", debounce_max_ms: toMs(atMost, "debounce.atMost") };
    if (afterEnd) create.policy.debounce_waits = true;
  }

  if (!debounce && delay === undefined) return { create, payload, ready: READY };
  const finish = async () => {
    if (debounce) create.delay_until = await timeOf(debounce.wait ?? {}, "debounce.wait", now);
    if (delay !== undefined) create.delay_until = await timeOf(delay, "delay", now);
  };
  return { create, payload, ready: optional(finish()) };
}
