// Suspends an execution for votes or signals, and stores the outcome as a step.
import type { Wire } from "../api/types.js";
import { fitted, fromBase64, utf8 } from "../core/codec.js";
import {
  hasFault,
  isOutage,
  isRefused,
  messageOf,
  Permanent,
  Refused,
  refuseUnknown,
  Transient,
} from "../core/errors.js";
import { type Duration, epochMs, ifNegative, isInSeconds, toMs } from "../core/time.js";
import { isLockout, type Lease } from "../worker/lease.js";
import { Attempt } from "./attempt.js";
import { SAVED_WAIT } from "./journal.js";
import { stepKey } from "./keys.js";
import { encodeValue, repeat, resultEntry, type Try } from "./run.js";
import type { Site } from "./site.js";
import type { Body } from "./state.js";

/**
 * An address for signals. Whoever has its `executionId`, `id` and `token` may send one, with `client.signal` or `POST
 * /v1/executions/{id}/signal`.
 */
export interface Waitpoint {
  executionId: string;
  id: string;
  /** The name of the step, or of one approver in a quorum. */
  key: string;
  token: string;
}

/** The options of each function of `Wait`. */
export interface WaitRules {
  /** Ends the wait after this duration or at this time. By default it has no end. */
  timeout?: Duration | Date;
  /** What the timeout does. By default the handler goes on, with `isTimedOut`. */
  onTimeout?: "resume" | "fail" | "cancel" | "expire" | "escalate";
  /** Only signals of this name count. */
  named?: string;
  /** What people decide on. The dashboard shows this text, or another value as JSON, cut to 4,096 bytes. */
  subject?: unknown;
  /** Tells the senders, once for each wait that begins. If it throws, the wait begins anew. */
  notify?: (waitpoints: Waitpoint[]) => unknown;
}

/** The options of `Wait.quorum`. */
export interface QuorumRules extends WaitRules {
  /** Ends the wait, with `isRejected`, once so many have rejected that the quorum cannot be reached. */
  untilRejected?: boolean;
}

/** The condition of `steps.wait`, with its `rules` and the `reason` that operators see. */
export interface Wait {
  readonly reason: string;
  /** So many of these waitpoints, or without them so many senders at the step's own. */
  readonly count?: { n: number; keys?: readonly string[]; untilRejected?: boolean };
  readonly rules: WaitRules;
}

function wait(reason: string, rules: WaitRules = {}, count?: Wait["count"]): Wait {
  const { timeout, onTimeout, named, notify, subject, ...rest } = rules;
  refuseUnknown(rest, "A wait");
  return { reason, count, rules };
}

const SIGNAL = "waiting_for_signal";
const APPROVAL = "waiting_for_approval";
const OPERATOR = "waiting_for_operator_review";

/** Makes the condition of `steps.wait`, as in `Wait.approval({ timeout: { days: 1 } })`. */
export const Wait = {
  /** Waits for the first vote, so check `isApproved` afterwards. Its key is the step's name. */
  approval: (rules?: WaitRules): Wait => wait(APPROVAL, rules),
  /** Waits for the approval of `n` of these approvers. Each has a key of their own. */
  quorum: (n: number, approvers: readonly string[], { untilRejected, ...rules }: QuorumRules = {}): Wait =>
    wait(APPROVAL, { named: "approved", ...rules }, { n, keys: approvers, untilRejected }),
  /** Waits for one signal. Its key is the step's name. */
  signal: (rules?: WaitRules): Wait => wait(SIGNAL, rules),
  /** Waits for the answer of another service. */
  callback: (rules?: WaitRules): Wait => wait("waiting_for_callback", rules),
  /** Waits for a signal to `n` of these keys. */
  someOf: (n: number, keys: readonly string[], rules?: WaitRules): Wait => wait(SIGNAL, rules, { n, keys }),
  /** Waits for signals of `n` different senders. */
  sources: (n: number, rules?: WaitRules): Wait => wait(SIGNAL, rules, { n }),
  /** Waits until an operator resumes the execution. */
  operator: (rules?: WaitRules): Wait => wait(OPERATOR, rules),
};

/** A signal that has counted. */
export interface Signal {
  /** The key of the waitpoint to which it came. */
  key: string;
  /** The name that its sender has given it. A vote is `approved` or `rejected`. */
  name: string;
  /** The sender. */
  by: string;
  /** The server's time at its arrival. */
  acceptedAt: Date;
  /** The bytes of its value, if it has one. `json` decodes them. */
  payload?: Uint8Array;
  /** Reads the payload as JSON. */
  json(): unknown;
}

/** The outcome of `steps.wait`. */
export interface Resumed {
  /** `overridden` means that an operator has resumed it. Only a quorum with `untilRejected` ends as `rejected`. */
  how: "satisfied" | "timed_out" | "overridden" | "rejected";
  /** True if the wait is satisfied, and every vote that counted approves. */
  isApproved: boolean;
  /** True if the vote of an approval rejects, or rejections have ended a quorum. */
  isRejected: boolean;
  /** True if the timeout came before the condition was met. */
  isTimedOut: boolean;
  /** The signals that counted, in the order of their arrival. */
  signals: Signal[];
}

/** The stored form, which every SDK shares. */
interface Kept {
  how: Resumed["how"];
  signals: { key: string; name: string; source_identity: string; accepted_at: number; payload?: string | number[] }[];
}

export async function waitFor(site: Site, wait: Wait): Promise<Resumed> {
  const { state, name } = site;
  const { lease } = state;
  const { timeout } = wait.rules;
  if (!site.hasEnded && !(timeout instanceof Date)) toMs(ifNegative(timeout, 0), "timeout");
  const once = async (first: Try) => {
    const pointer = first.step.key();
    const saved = state.journal.steps.get(SAVED_WAIT + pointer);
    if (saved?.kind === "result")
      return new Attempt(site, first, {}).make(async () => resultEntry(site, saved.value, {}));
    const last = lease.task.suspension ? Promise.resolve(lease.task.suspension) : lastSuspension(lease);
    const isKnown = await last.then(
      (last) => keep(last, pointer) !== undefined,
      () => true, // The try fails with the error.
    );
    let { body } = first;
    if (!isKnown) {
      state.endBody(body);
      await saveOutcome(site, await last);
      body = await site.until<Body>(() => {
        if (!state.maySuspend) return { need: "suspension", step: name };
        state.maySuspend = false;
        return { value: state.beginBody() };
      });
    }
    return new Attempt(site, { ...first, body }, {}).make(async () => {
      const kept = keep(await (isKnown ? last : suspend(site, wait, pointer)), pointer);
      if (!kept) throw new Transient("the signals that ended the wait are gone", { category: "wait_refused" });
      return resultEntry(site, encodeValue(site, kept), {});
    });
  };
  const kept = await repeat<Kept | null>(site, undefined, once);
  if (!Array.isArray(kept?.signals)) {
    site.misuse("the stored value is not that of a wait; give the changed step a new name");
    return site.end();
  }
  const signals = kept.signals.map(({ key, name, source_identity, accepted_at, payload: stored }): Signal => {
    const payload = typeof stored === "string" ? utf8(stored) : stored && Uint8Array.from(stored);
    const json = (): unknown => JSON.parse(new TextDecoder().decode(payload) || "null");
    return { key, name, by: source_identity, acceptedAt: new Date(accepted_at), payload, json };
  });
  const isApproved = kept.how === "satisfied" && signals.every((signal) => signal.name === "approved");
  const hasVeto = kept.how === "satisfied" && signals.some((signal) => signal.name === "rejected");
  const isRejected = kept.how === "rejected" || hasVeto;
  return { how: kept.how, isApproved, isRejected, isTimedOut: kept.how === "timed_out", signals };
}

/** Stores an outcome that no wait has taken, as when new code waits earlier. The next suspension would replace it. */
async function saveOutcome(site: Site, last: Wire["SuspensionAnswer"] | undefined): Promise<void> {
  const { journal, lease, named } = site.state;
  const pointer = last?.continuation_metadata_pointer ?? "";
  const kept = keep(last, pointer);
  const name = SAVED_WAIT + pointer;
  if (!kept || last!.closed!.at <= journal.forgotAt || journal.steps.has(name) || named.has(name)) return;
  const { execution_id, created_at } = lease.task;
  const hasKey = (name: string) => stepKey(execution_id, created_at, journal.generation(name).seq, name) === pointer;
  if ([...journal.steps.keys(), ...named].findLast(hasKey) !== undefined) return;
  named.add(name);
  site.state.push({ kind: "result", name, value: JSON.stringify(kept) });
  await site.until(() => (journal.steps.has(name) ? { value: undefined } : { need: "write", name }));
}

function lastSuspension(lease: Lease): Promise<Wire["SuspensionAnswer"] | undefined> {
  return lease.call("read_suspension", {}).catch((error: unknown) => {
    if (!isRefused(error, "suspension_not_found")) throw error;
    return undefined;
  });
}

/** Returns the outcome of the last suspension, if this step has begun it and it has ended by a resume. */
function keep(last: Wire["SuspensionAnswer"] | undefined, pointer: string): Kept | undefined {
  if (last?.continuation_metadata_pointer !== pointer || !last.closed) return undefined;
  const how = endOf(last);
  if (!how) return undefined;
  const signals = last.signals.filter((signal) => signal.signal_name !== "__timeout__");
  return {
    how,
    signals: signals.map((signal) => {
      const data = typeof signal.payload === "string" ? fromBase64(signal.payload) : undefined;
      const text = data && Buffer.from(data).toString();
      return {
        key: signal.waitpoint_key ?? "",
        name: signal.signal_name,
        category: signal.signal_category,
        source_type: signal.source_type,
        source_identity: signal.source_identity,
        correlation_id: signal.correlation_id ?? undefined,
        accepted_at: signal.accepted_at,
        payload: data && (Buffer.from(text!).equals(data) ? text : [...data]),
      };
    }),
  };
}

function endOf({ closed, satisfied_at }: Wire["SuspensionAnswer"]): Resumed["how"] | undefined {
  if (closed?.reason === "timed_out_auto_resume") return "timed_out";
  if (closed?.reason !== "resumed") return undefined;
  if (typeof satisfied_at === "number") return "satisfied";
  if (!closed.resume_trigger) return "rejected";
  // That trigger is the worker's own: nobody could be told of the wait.
  return closed.resume_trigger === "auto_resume" ? undefined : "overridden";
}

function conditionOf({ reason, count, rules }: Wait, step: string): Wire["Condition"] {
  const matcher = rules.named === undefined ? undefined : { by_name: rules.named };
  if (reason === OPERATOR) return "operator_only";
  if (!count) return { single: { waitpoint_key: step, matcher: matcher ?? "wildcard" } };
  const count_kind = count.keys ? "distinct_waitpoints" : "distinct_sources";
  return { composite: { kind: "count", n: count.n, count_kind, matcher, waitpoints: [...(count.keys ?? [step])] } };
}

/** The server refuses a time that is long past. Only one in the wrong unit is left to that refusal. */
function timeoutAt(timeout: Duration | Date, now: number): number {
  if (!(timeout instanceof Date)) return now + toMs(ifNegative(timeout, 0), "timeout");
  const time = epochMs(timeout, "timeout");
  return isInSeconds(time) ? time : Math.max(time, now);
}

/** Suspends the execution and ends the run. If earlier signals satisfy the wait, it returns the suspension instead. */
async function suspend(
  { state, name }: Site,
  wait: Wait,
  pointer: string,
): Promise<Wire["SuspensionAnswer"] | undefined> {
  const { lease } = state;
  const { handle, id: executionId } = state.lease.task;
  const { timeout, onTimeout = "resume", notify, subject: given } = wait.rules;
  const subject =
    fitted(typeof given === "string" ? given : (JSON.stringify(given ?? undefined) ?? ""), 4096) || undefined;
  const keys = wait.count?.keys ?? [name];
  const timeout_at = timeout && timeoutAt(timeout, await lease.repeat(lease.host.connection.now));
  // A lone waitpoint can be announced before the suspension, so nobody waits for an answer that nobody was asked for.
  const pending = notify && keys.length === 1 ? await announce(lease, keys[0]!, notify) : undefined;
  const fresh = keys.map((waitpoint_key) => ({ fresh: { waitpoint_key, waitpoint_id: crypto.randomUUID() } }));
  const suspension_id = crypto.randomUUID();
  await lease.frames.settle();
  lease.isParking = state.isFrozen = true;
  const send = (subject?: string) =>
    lease.call("suspend", {
      subject,
      ...{ handle, suspension_id, idempotency_key: suspension_id, continuation_metadata_pointer: pointer },
      waitpoints: pending ? [{ use_pending: { waitpoint_id: pending } }] : fresh,
      resume_condition: conditionOf(wait, name),
      until_rejected: wait.count?.untilRejected || undefined,
      reason_code: wait.reason,
      timeout_at,
      timeout_behavior: timeout && (onTimeout === "resume" ? "auto_resume_with_timeout_signal" : onTimeout),
    });
  const answer = await send(subject)
    .catch((error: unknown) => {
      if (!subject || !hasFault(error, "unknown_field", "subject")) throw error;
      lease.host.warnOnce("A wait goes without its subject, which this server lacks; upgrade it.");
      return send();
    })
    .then((answer) => {
      if ("Suspended" in answer) state.park();
      return answer;
    }, refused)
    .finally(() => state.thaw());
  if (!("Suspended" in answer)) return lastSuspension(lease);
  if (notify && !pending) {
    const waitpoints = [answer.Suspended, ...answer.Suspended.additional_waitpoints].map((issued) => {
      return { executionId, id: issued.waitpoint_id, key: issued.waitpoint_key, token: issued.waitpoint_token };
    });
    try {
      await notify(waitpoints);
    } catch (error) {
      lease.log.warn(
        `Nobody could be told of the wait ${JSON.stringify(name)}, so it begins anew: ${messageOf(error)}`,
      );
      await lease.call("resume_execution", { trigger_type: "auto_resume", resume_delay_ms: 5000 }).catch((error) => {
        if (!isRefused(error, "execution_not_suspended")) lease.log.error(`It stays suspended: ${messageOf(error)}`);
      });
    }
  }
  lease.lose("parked");
  throw lease.signal.reason;
}

/** Creates a waitpoint, tells its senders and returns its id. */
async function announce(lease: Lease, key: string, notify: NonNullable<WaitRules["notify"]>): Promise<string> {
  const args = { handle: lease.task.handle, waitpoint_key: key, expires_in_ms: 3_600_000 };
  const { waitpoint_id: id, waitpoint_token: token } = (await lease.call("create_waitpoint", args).catch(refused))
    .Created;
  try {
    await notify([{ executionId: lease.task.id, id, key, token }]);
  } catch (error) {
    await lease.call("close_waitpoint", { waitpoint_id: id, because: "abandonment" });
    throw error;
  }
  return id;
}

function refused(error: unknown): never {
  if (isLockout(error)) throw error;
  const Class = error instanceof Refused && !isOutage(error) ? Permanent : Transient;
  throw new Class(messageOf(error), { category: "wait_refused" });
}
