// Implements `steps.wait`, which suspends an execution until votes or signals arrive, and stores the outcome as a step.
//
// The server keeps only an execution's last suspension, and that is not part of the journal. So a wait usually takes
// two runs. The first suspends the execution. The second reads the closed suspension and stores its signals as the
// step's result, which all later runs find in the journal.
//
// A suspension's *pointer* is a text that the server keeps for the worker. Here it is the key of the step, a UUID. It
// tells a later run which step the suspension belongs to.
import type { Wire } from "../api/types.js";
import { fitted, fromBase64, parse, utf8 } from "../core/codec.js";
import { isRefused, messageOf, refuseUnknown, Transient } from "../core/errors.js";
import { type Duration, epochMs, ifNegative, isInSeconds, toMs } from "../core/time.js";
import type { Lease } from "../worker/lease.js";
import { OneTry } from "./one-try.js";
import type { Body } from "./body.js";
import { SAVED_WAIT } from "./journal.js";
import { stepKey } from "./keys.js";
import { encodeValue, repeat, resultEntry, type Try } from "./tries.js";
import type { Site } from "./site.js";
import type { RunState } from "./state.js";
import { notifyAndRelease, release, type SuspendRequest, type Waitpoint } from "./suspend.js";

export type { Waitpoint };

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
  /**
   * Passes the waitpoints to the senders of signals. After a worker crash it may be called again, with the same
   * waitpoints. If it throws, the wait starts again with new ones.
   */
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
  /**
   * Requires signals to `n` of the waitpoints `keys`. Without `keys`, it requires signals from `n` different senders to
   * the one waitpoint that is named after the step.
   */
  readonly count?: { n: number; keys?: readonly string[]; untilRejected?: boolean };
  readonly rules: WaitRules;
}

function wait(reason: string, rules: WaitRules = {}, count?: Wait["count"]): Wait {
  const { timeout, onTimeout, named, notify, subject, ...rest } = rules;
  refuseUnknown(rest, "A wait");
  return { reason, count, rules };
}

/** The length of a step's key. A pointer of another length does not belong to a step. */
const KEY_LENGTH = 36;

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
interface StoredOutcome {
  how: Resumed["how"];
  signals: { key: string; name: string; source_identity: string; accepted_at: number; payload?: string | number[] }[];
}

/**
 * Returns the outcome of a wait from the journal or from the last suspension. If neither has it, this suspends the
 * execution and never settles.
 */
export async function waitFor(site: Site, wait: Wait): Promise<Resumed> {
  const { state, name } = site;
  const { lease } = state;
  const { timeout } = wait.rules;
  // The result is not needed yet. This only throws for an invalid duration, before the wait begins.
  if (!site.hasEnded && !(timeout instanceof Date)) toMs(ifNegative(timeout, 0), "timeout");
  // Unlike other steps, a wait counts as started only once the handler awaits it.
  state.names.noteCreated(name);

  const once = async (first: Try) => {
    // The step's key is the suspension's pointer. That is how a later run knows that the suspension is this step's.
    const pointer = first.step.journalKey();
    // An earlier run may have saved this wait's outcome without reaching the wait; see `queueOutcome`.
    const saved = state.journal.steps.get(SAVED_WAIT + pointer);
    if (saved?.kind === "result")
      return new OneTry(site, first, {}).make(async () => resultEntry(site, saved.value, {}));

    const last = lease.task.suspension ? Promise.resolve(lease.task.suspension) : lastSuspension(lease);
    // True if the last suspension is this step's and has been resumed, so that there is no need to suspend.
    const isKnown = await last.then(
      (last) => outcomeOfWait(last, pointer) !== undefined,
      () => true, // The try fails with the error.
    );

    // Suspending gives up the lease, so it must wait until no body runs. `repeat` has registered this try as a running
    // body, which would block the suspension for ever. So that body is ended, and a new one begins once
    // `takeSuspension` reports that the driver allows the suspension.
    let { body } = first;
    if (!isKnown) {
      state.endBody(body);
      await saveOutcome(site, await last);
      body = await site.until<Body>(() => {
        if (!state.waiters.takeSuspension()) return { need: "suspension", step: name };
        return { value: state.beginBody({ isShielded: false }) };
      });
    }

    return new OneTry(site, { ...first, body }, {}).make(async () => {
      const ended = isKnown ? last : suspend(site, wait, pointer, interruptedId(await last, pointer));
      const kept = outcomeOfWait(await ended, pointer);
      if (!kept)
        throw new Transient("the signals that ended the wait are no longer stored", { category: "wait_refused" });
      return resultEntry(site, encodeValue(site, kept), {});
    });
  };

  const kept = await repeat<StoredOutcome | null>(site, undefined, once, { isShielded: false });
  if (!Array.isArray(kept?.signals)) {
    site.misuse("the stored value does not come from a wait; give the changed step a new name");
    return site.end();
  }
  return resumedOf(kept);
}

function resumedOf(kept: StoredOutcome): Resumed {
  const signals = kept.signals.map(({ key, name, source_identity, accepted_at, payload: stored }): Signal => {
    const payload = typeof stored === "string" ? utf8(stored) : stored && Uint8Array.from(stored);
    const json = (): unknown => parse(payload || undefined, "the signal's value") ?? null;
    return { key, name, by: source_identity, acceptedAt: new Date(accepted_at), payload, json };
  });
  const isApproved = kept.how === "satisfied" && signals.every((signal) => signal.name === "approved");
  const hasVeto = kept.how === "satisfied" && signals.some((signal) => signal.name === "rejected");
  const isRejected = kept.how === "rejected" || hasVeto;
  return { how: kept.how, isApproved, isRejected, isTimedOut: kept.how === "timed_out", signals };
}

/**
 * Saves the outcome of the last suspension before a new suspension replaces it, and waits for that write. This is
 * needed if new code has put another wait before the one that the outcome belongs to.
 */
async function saveOutcome(site: Site, last: Wire["SuspensionAnswer"] | undefined): Promise<void> {
  const { journal, names } = site.state;
  const name = queueOutcome(site.state, last, names);
  if (name) await site.until(() => (journal.steps.has(name) ? { value: undefined } : { need: "write", name }));
}

/**
 * Queues the outcome of the last suspension when the handler has failed before it reached that wait, as after a bad
 * deploy. A replay then still gets the votes.
 */
export async function saveUnreadWait(state: RunState): Promise<void> {
  const { lease } = state;
  const { suspension } = lease.task;
  // `null` means that there is no suspension. `undefined` means that the task does not say, so it must be read.
  if (suspension === null) return;
  try {
    queueOutcome(state, suspension ?? (await lastSuspension(lease)), []);
  } catch (error) {
    lease.log.warn(`Cannot read the last wait, so a replay may start it again: ${messageOf(error)}`);
  }
}

/**
 * Queues a journal entry with the outcome of the suspension `last`, and returns the entry's name. Does nothing if the
 * suspension's step is already stored, or is among `running` and so will store the outcome itself.
 */
function queueOutcome(
  state: RunState,
  last: Wire["SuspensionAnswer"] | undefined,
  running: Iterable<string>,
): string | undefined {
  const { journal, lease, names } = state;
  const pointer = last?.continuation_metadata_pointer ?? "";
  const kept = pointer.length === KEY_LENGTH && outcomeOfWait(last, pointer);
  const name = SAVED_WAIT + pointer;
  // An outcome from before the last restart, or before a replay last discarded a step's result, is out of date.
  if (!kept || last!.closed!.at <= journal.forgotAt || journal.steps.has(name) || names.has(name)) return undefined;

  const { execution_id, created_at } = lease.task;
  // A key is a hash, so the suspension's step is found by deriving each step's key again.
  const hasKey = (name: string) => stepKey(execution_id, created_at, journal.generation(name).seq, name) === pointer;
  if ([...journal.steps.keys(), ...running].findLast(hasKey) !== undefined) return undefined;
  // The reservation keeps this run from queueing the entry twice.
  names.reserve(name);
  state.push({ kind: "result", name, value: JSON.stringify(kept) });
  return name;
}

/** Returns true if an earlier run has suspended the execution for the wait `name`. */
export async function hasBegun({ journal, lease }: RunState, name: string): Promise<boolean> {
  const pointer = stepKey(lease.task.execution_id, lease.task.created_at, journal.generation(name).seq, name);
  if (journal.steps.has(name) || journal.steps.has(SAVED_WAIT + pointer)) return true;

  const { suspension } = lease.task;
  const last = suspension === undefined ? await lastSuspension(lease) : suspension;
  return last?.continuation_metadata_pointer === pointer;
}

function lastSuspension(lease: Lease): Promise<Wire["SuspensionAnswer"] | undefined> {
  return lease.call("read_suspension", {}).catch((error: unknown) => {
    if (!isRefused(error, "suspension_not_found")) throw error;
    return undefined;
  });
}

/** Returns the outcome of the last suspension, if this step has begun it and it has ended by a resume. */
function outcomeOfWait(last: Wire["SuspensionAnswer"] | undefined, pointer: string): StoredOutcome | undefined {
  if (last?.continuation_metadata_pointer !== pointer || !last.closed) return undefined;
  const how = endOf(last);
  if (!how) return undefined;
  // The server adds this signal itself when the wait times out.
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
        // A payload is stored as a string if it is valid UTF-8, and otherwise as an array of bytes.
        payload: data && (Buffer.from(text!).equals(data) ? text : [...data]),
      };
    }),
  };
}

/** Returns how a suspension has ended, or `undefined` if it gives the step no outcome. */
function endOf({ closed, satisfied_at }: Wire["SuspensionAnswer"]): Resumed["how"] | undefined {
  if (closed?.reason === "timed_out_auto_resume") return "timed_out";
  if (closed?.reason !== "resumed") return undefined;
  if (typeof satisfied_at === "number") return "satisfied";
  // Nobody has resumed it and its condition is not met, so the server has ended it because of `untilRejected`.
  if (!closed.resume_trigger) return "rejected";
  // A worker uses `auto_resume` to start a wait again after `notify` has failed. That is no outcome.
  return closed.resume_trigger === "auto_resume" ? undefined : "overridden";
}

/** Returns the id of a suspension that an interrupted run has opened for this step. */
function interruptedId(last: Wire["SuspensionAnswer"] | undefined, pointer: string): string | undefined {
  return last?.continuation_metadata_pointer === pointer && !last.closed ? last.suspension_id : undefined;
}

function conditionOf({ reason, count, rules }: Wait, step: string): Wire["Condition"] {
  const matcher = rules.named === undefined ? undefined : { by_name: rules.named };
  if (reason === OPERATOR) return "operator_only";
  if (!count) return { single: { waitpoint_key: step, matcher: matcher ?? "wildcard" } };
  const count_kind = count.keys ? "distinct_waitpoints" : "distinct_sources";
  return { composite: { kind: "count", n: count.n, count_kind, matcher, waitpoints: [...(count.keys ?? [step])] } };
}

/**
 * Returns the time of the timeout. The server refuses a time that is long past, so a past time becomes `now`. A time
 * that looks like seconds instead of milliseconds is sent unchanged, so that the server reports the mistake.
 */
function timeoutAt(timeout: Duration | Date, now: number): number {
  if (!(timeout instanceof Date)) return now + toMs(ifNegative(timeout, 0), "timeout");
  const time = epochMs(timeout, "timeout");
  return isInSeconds(time) ? time : Math.max(time, now);
}

/**
 * Suspends the execution, and throws to end the run. If signals end the wait first, it returns the closed suspension
 * instead. `interrupted` is the id of a suspension that an earlier run opened but did not complete.
 */
async function suspend(
  { state, name }: Site,
  wait: Wait,
  pointer: string,
  interrupted: string | undefined,
): Promise<Wire["SuspensionAnswer"] | undefined> {
  const { lease } = state;
  const { timeout, onTimeout = "resume", notify, subject } = wait.rules;
  const subjectText = typeof subject === "string" ? subject : (JSON.stringify(subject ?? undefined) ?? "");
  const keys = wait.count?.keys ?? [name];
  const request: SuspendRequest = {
    handle: lease.task.handle,
    suspension_id: interrupted ?? crypto.randomUUID(),
    idempotency_key: crypto.randomUUID(),
    continuation_metadata_pointer: pointer,
    // The server then keeps the wait across a retry.
    is_step: true,
    subject: fitted(subjectText, 4096) || undefined,
    waitpoints: keys.map((waitpoint_key) => ({ fresh: { waitpoint_key, waitpoint_id: crypto.randomUUID() } })),
    resume_condition: conditionOf(wait, name),
    until_rejected: wait.count?.untilRejected || undefined,
    reason_code: wait.reason,
    timeout_at: timeout && timeoutAt(timeout, await lease.repeat(lease.host.connection.now)),
    timeout_behavior: timeout && (onTimeout === "resume" ? "auto_resume_with_timeout_signal" : onTimeout),
  };

  const suspended =
    notify || interrupted ? await notifyAndRelease({ state, name, notify }, request) : await release(state, request);
  if (!suspended) return lastSuspension(lease);
  // The suspension has succeeded, and the server has taken the lease back. Throwing unwinds this try.
  lease.lose("parked");
  throw lease.signal.reason;
}
