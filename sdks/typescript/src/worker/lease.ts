// Holds the state of one claimed task, decides when its handler must stop, and retries the calls under its lease
// through outages.
//
// A lease can end early in two ways. It is *lost* once the server has rejected it. It has *lapsed* if it expired on
// this machine's clock without a response. After a cancellation or a timeout, a lost lease may also linger: the server
// holds back undos and retries until the worker releases it, so that running steps can finish; see `writer.ts`.
//
// A lapse cancels the handler. Its result or current step is still stored if it has never read `ctx.signal`,
// `ctx.reason` or `step.signal`, and none of its SDK calls has failed since.
//
// The server times an attempt out only when it gets a renewal after the timeout.
import type { Connection } from "../api/connection.js";
import type { Answer, Arguments, Operation, Wire } from "../api/types.js";
import type { Codec } from "../codec/envelope.js";
import type { Encoded } from "../core/codec.js";
import { advisedMs, isBeyondKey, isDenied, isOutage, isRefused, messageOf, Refused } from "../core/errors.js";
import { type Logger, prefixed } from "../core/log.js";
import type { Telemetry } from "../core/telemetry.js";
import { backoffMs, pause } from "../core/time.js";
import { performance } from "../core/timers.js";
import type { KeySeed } from "../steps/keys.js";
import type { BlockMonitor } from "./blocks.js";
import { coded } from "./coding.js";
import { Frames } from "./frames.js";
import { RenewalHold } from "./hold.js";
import { itemOf, type Outbox, type Outgoing } from "./outbox.js";
import { type Delivery, Start } from "./start.js";
import { Writer } from "./writer.js";

/** The fields of a claim that the worker does not need, because the handle contains them. */
type Unread = "fence" | "lease_id" | "attempt_id" | "attempt_type" | "worker_instance_id";

/** A claimed task. An actor's state and followers are kept as JSON text. */
export type Assignment = Omit<Wire["AssignmentView"], "actor" | "payload" | "terms" | Unread> & {
  payload: Uint8Array;
  lease_expires_at: number;
  /** Its limits, such as its timeout and its retries. */
  terms: Wire["TaskTerms"];
  actor?: Omit<Wire["ActorTask"], "stored" | "followers"> & { stored: string; followers?: string; sent_at: number };
};

/** Why a handler should stop. */
export type CancelReason = "cancelled" | "timeout" | "lease_lost" | "parked" | "shutdown";

/** What the leases of one worker share. */
export interface Host {
  readonly connection: Connection;
  readonly plan: { codec: Codec };
  readonly outbox: Outbox;
  readonly keeper: { backUp(lease: Lease, report: string): void };
  readonly blocks: BlockMonitor;
  /** The executions that went back because their delay was too long to make up for. */
  readonly delayedIds: Set<string>;
  readonly logger: Logger;
  readonly telemetry?: Telemetry;
  /** The time for which a body with an undo goes on after a cancel or its timeout. */
  readonly graceMs: number;
  /** True once no further step may start. */
  readonly isStopping: boolean;
  /** True if the worker itself listens for SIGTERM and SIGINT. */
  readonly handlesSignals: boolean;
  /** The moment of the last such signal, on the monotonic clock. */
  readonly signalledAt: number;
  warnOnce(message: string): void;
}

/** The part of a workflow's run that `ctx` needs. `hold` keeps the run from parking until the work has settled. */
export interface Parking {
  readonly hasBodies: boolean;
  hold<T>(work: Promise<T>): Promise<T>;
}

const LOST = "stale_lease lease_expired lease_revoked execution_not_active execution_not_found".split(" ");
/** The error codes that mean that the lease is gone. */
export const LOST_CODES = [...LOST, "stale_owner_cannot_append", "stream_closed"];

/** The calls that stop retrying at a lapse, because a running handler waits for them. All others are *patient*. */
const OF_HANDLER = ["progress", "report_usage", "reserve_budget", "settle_budget"];

/** The operations that report an outcome. */
const REPORTS = ["complete", "finish_messages", "fail", "delay", "give_back"];

/** The time between two renewals of a task that is past its time limit. */
export const OVERDUE_PAUSE_MS = 500;

/** The longest pause on the server's advice. A report must arrive within the grace that follows an outage. */
export const ADVICE_MAX_MS = 2000;

function isStoreFull(error: unknown): boolean {
  return isRefused(error, "resource_exhausted") && error.details?.subject === "store";
}

/** The errors for which `isLockout` is true. */
const lockouts = new WeakSet<object>();

/** Returns true if a call under a lease was refused whatever its content, as with a revoked API key. */
export const isLockout = (error: unknown): boolean => error instanceof Refused && lockouts.has(error);

export class Lease {
  /** Set once the handler must stop. */
  reason?: CancelReason;
  /** The moment of the cancellation, on the monotonic clock. */
  cancelledAt = Infinity;
  /** The moment at which it got its slot, on the monotonic clock. */
  slotAt = 0;

  /** True once the lease is known to be gone. */
  isLost = false;
  /** True once it has run out without an answer. The server may still accept its finished work. */
  hasLapsed = false;
  /**
   * True once the application may know of a lapse: it has read an abort signal, or a call has failed after the lapse.
   */
  mayHaveNoticed = false;
  /** True once its worker has let go of it, and repeats nothing more. */
  isDropped = false;
  /** The server's time at which the handler has returned or thrown. */
  returnedAt?: number;
  /** The number of patient calls in flight. */
  openCalls = 0;
  /** True once the codec has decoded the payload. */
  isDecoded = false;
  /** The base of the steps' idempotency keys. It is set when the task is decoded, if the server has sent a seed. */
  keySeed?: KeySeed;
  /** True if the state of its actor must be written again, to encrypt it with the current key. */
  hasStaleState = false;
  /** True once the execution is known to be cancelled or expired. */
  hasEnded = false;
  /** True if the server may wait for this lease to be given back: with undos, a retry, a mailbox or a quota's slot. */
  mayLinger = false;
  /** The moment since which a run with steps has had no body and no wait. */
  quietSince = Infinity;
  /** Set during the run of a handler with steps. */
  parking?: Parking;
  /** True while a call is under way that may end the lease on purpose. */
  isParking = false;
  /** True while steps run. A call then waits for room in a full store, because its error would fail a step. */
  waitsForRoom = false;
  /** Set while the task waits for a slot. */
  onCancel?: () => void;
  readonly frames = new Frames(this);
  readonly start: Start;
  /**
   * Pauses the renewals around the timeout, to make up for time that the task has lost. Set if the task has a timeout.
   */
  readonly hold?: RenewalHold;
  /** The time from the claim to the timeout or the deadline. It is infinite for a task that has neither. */
  readonly limitMs: number;
  readonly #claimedAt = performance.now();
  /** The handler's calls to the server: how many are open, since when, and for how long any has been open before. */
  readonly #serverWait = { calls: 0, since: 0, totalMs: 0 };
  #controller?: AbortController;
  #shield?: AbortController;
  #isShieldDown = false;
  #writer?: Writer;
  /** The hooks of `ctx.onRunEnd`. It is defined only during a run. */
  #hooks?: (() => unknown)[];

  constructor(
    readonly host: Host,
    readonly task: Assignment,
    delivery: Delivery,
    index: number,
  ) {
    this.start = new Start(this, delivery, index);
    this.limitMs = Math.max(0, this.#timeLimit - this.now());
    const timeoutAt = task.terms.attempt_timeout_at;
    if (timeoutAt) this.hold = new RenewalHold(this, timeoutAt);
  }

  get group(): string | undefined {
    return this.task.tags["leasehold.group"];
  }

  get codec(): Codec {
    return this.host.plan.codec;
  }

  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    if (this.reason) this.#controller.abort(new DOMException(`The handler must stop: ${this.reason}`, "AbortError"));
    return this.#controller.signal;
  }

  /**
   * The signal of a body with an undo. After a cancellation it aborts only at the end of the grace period, because the
   * body's result can still be stored.
   */
  get shield(): AbortSignal {
    this.#shield ??= new AbortController();
    if (this.#isShieldDown) this.#shield.abort(this.signal.reason);
    return this.#shield.signal;
  }

  /** Aborts `shield`. Reading that getter is what aborts it. */
  dropShield(): void {
    this.#isShieldDown = true;
    if (this.#shield) void this.shield;
  }

  get writer(): Writer {
    return (this.#writer ??= new Writer(this));
  }

  get isRunning(): boolean {
    return this.#hooks !== undefined;
  }

  /** True if the lease has run out, but the application cannot know that. What it finishes is then complete. */
  get isLapseUnnoticed(): boolean {
    return this.hasLapsed && !this.isLost && !this.mayHaveNoticed;
  }

  /**
   * True if a handler that has returned may have stopped early, so that its result must not count. After a shutdown
   * that is only possible if it has read an abort signal.
   */
  get mayHaveStoppedEarly(): boolean {
    if (this.reason === "shutdown" && !this.isLost && !this.hasLapsed) return !!(this.#controller ?? this.#shield);
    return this.reason !== undefined && !this.isLapseUnnoticed;
  }

  /** False while a renewal could time out a task that has not started, or that still has lost time to make up. */
  get mayRenew(): boolean {
    if (this.start.hasHappened) return !this.hold?.isActive;
    return this.limitMs > Math.max(this.task.lease_ttl_ms, 2 * this.ageMs);
  }

  /** Marks the task as started. If it may no longer start, this cancels the run, so that its handler is not called. */
  beginRun(parking?: Parking): void {
    this.#hooks = [];
    this.parking = parking;
    this.returnedAt = undefined;
    this.hold?.setReporting(false);
    if (this.hasLapsed || !this.start.commit()) this.cancel("lease_lost");
  }

  /** Calls a hook at the end of the run, or at once if that has passed. */
  onRunEnd(hook: () => unknown): void {
    if (this.#hooks) this.#hooks.push(hook);
    else void this.#callHook(hook);
  }

  /** Calls the hooks, the last one first. Returns a promise only if there is one. */
  endRun(): Promise<void> | undefined {
    if (this.#hooks?.length) return this.#callHook(this.#hooks.pop()!).then(() => this.endRun());
    this.#hooks = undefined;
    return undefined;
  }

  async #callHook(hook: () => unknown): Promise<void> {
    try {
      await hook();
    } catch (error) {
      this.log.error(`An onRunEnd hook failed: ${messageOf(error)}`, error);
    }
  }

  get log(): Logger {
    return prefixed(this.host.logger, `${this.task.execution_kind} ${this.task.id} attempt ${this.task.attempt_index}`);
  }

  /** The time since the task has arrived. */
  get ageMs(): number {
    return performance.now() - this.#claimedAt;
  }

  /** Returns the server's time, roughly. */
  now(): number {
    const { lease_expires_at, lease_ttl_ms } = this.task;
    return lease_expires_at - lease_ttl_ms + Math.floor(this.ageMs);
  }

  /** Asks the handler to stop. The first reason stays. */
  cancel(reason: CancelReason): void {
    if (!this.reason) {
      this.reason = reason;
      this.cancelledAt = performance.now();
    }
    // Reading `signal` aborts it. It is created lazily, because most handlers never use it.
    if (this.#controller) void this.signal;
    if (!this.hasEnded || reason === "shutdown") this.dropShield();
    this.onCancel?.();
  }

  lose(reason: CancelReason): void {
    this.isLost = true;
    this.cancel(reason);
  }

  /**
   * Cancels the handler if a refusal says that the lease is gone, and begins to linger if the server waits for that.
   */
  learn({ code, details }: { code: string; details?: Record<string, unknown> }): void {
    if (!LOST_CODES.includes(code)) return;
    const end = details?.terminal_outcome;
    if (end === "expired" && !this.hasEnded) this.log.error("The task expired: it reached its timeout or a deadline.");
    this.hasEnded ||= end === "cancelled" || end === "expired";
    // An attempt that has timed out before a retry leaves the execution runnable, in the same epoch.
    const isRetried = details?.lifecycle_phase === "runnable" && details.lease_epoch === this.task.lease_epoch;

    if ((this.hasEnded || (isRetried && this.#holdsUpRetry)) && !this.mayLinger) {
      this.mayLinger = true;
      if (this.isRunning) void this.writer.linger();
    }

    if (end === "cancelled") this.lose(end);
    else if (this.isParking) this.lose("parked");
    else this.lose(end === "expired" || isRetried ? "timeout" : "lease_lost");
  }

  /** True if the retry after a timeout waits for this lease. Other work is retried beside its handler. */
  get #holdsUpRetry(): boolean {
    const { actor, terms } = this.task;
    return this.#timeLimit < Infinity && !!(actor ?? terms.quota_policy_id);
  }

  /** Stops a running handler, because the lease has run out without an answer. */
  lapse(cause: string): void {
    this.hasLapsed = true;
    if (this.returnedAt === undefined || this.parking?.hasBodies) this.cancel("lease_lost");
    this.frames.release();
    const effect = this.reason
      ? "The handler is cancelled. The task may run again on any worker"
      : "The outcome is kept until the server responds. If the server rejects it, the task may run again";
    this.log.warn(`The lease has expired, because the server did not confirm a renewal (${cause}). ${effect}.`);
  }

  /**
   * Throws if a handler has finished after its time limit. The server would accept its late report, because only a
   * renewal times an attempt out. So this renews until the server ends the attempt, or its clock shows that time is
   * left.
   */
  async checkInTime(): Promise<void> {
    while (!this.isDropped && (await this.#renew()) >= this.#timeLimit) await pause(OVERDUE_PAUSE_MS);
    if (this.isDropped) throw this.signal.reason;
  }

  /** True if the handler has returned after its time limit. */
  get isOverdue(): boolean {
    return (this.returnedAt ?? 0) > this.#timeLimit;
  }

  /** The server's time of the timeout or the deadline. Time spent waiting for the server extends the timeout. */
  get #timeLimit(): number {
    const { terms } = this.task;
    const { calls, since, totalMs } = this.#serverWait;
    const openMs = calls > 0 ? (this.returnedAt ?? this.now()) - since : 0;
    return Math.min((terms.attempt_timeout_at ?? Infinity) + totalMs + openMs, terms.deadline_at ?? Infinity);
  }

  /** Notes that a wait begins (1) or ends (-1). Overlapping waits count once. */
  #countServerWait(change: 1 | -1): void {
    if (this.limitMs === Infinity) return;
    const wait = this.#serverWait;
    const now = this.returnedAt ?? this.now();
    if (wait.calls > 0) wait.totalMs += now - wait.since;
    wait.calls += change;
    wait.since = now;
  }

  /** Adds all the time since the claim to the timeout. Call it when the handler starts. */
  makeUpWait(): void {
    const waitedMs = Math.floor(this.ageMs) + 1;
    this.#serverWait.totalMs = waitedMs;
    this.hold?.makeUpWait(waitedMs);
  }

  /** Awaits a delay before the handler starts, which neither uses up the timeout nor makes the task go back. */
  async excuse(wait: Promise<void>): Promise<void> {
    await this.losingTime(wait);
    this.start.excusedMs = this.ageMs;
  }

  /** Waits without using up the timeout. */
  async losingTime<T>(wait: Promise<T>): Promise<T> {
    const endLoss = this.hold?.beginLoss(this.now());
    this.#countServerWait(1);
    try {
      return await wait;
    } finally {
      this.#countServerWait(-1);
      endLoss?.();
    }
  }

  /**
   * Repeats a call during an outage, until the server answers it or has refused the lease.
   * The call passes `beforeRetry` to the connection, whose own retries lose time too.
   */
  async repeat<T>(call: (beforeRetry?: () => boolean) => Promise<T>, operation = ""): Promise<T> {
    const hold = operation === "renew" ? undefined : this.hold;
    const firstTryAt = hold ? this.now() : 0;
    let endLoss: (() => void) | undefined;
    const beforeRetry = () => {
      endLoss ??= hold?.beginLoss(firstTryAt);
      return true;
    };

    const isPatient = !OF_HANDLER.includes(operation);
    this.openCalls += Number(isPatient);
    this.#countServerWait(1);
    try {
      for (let failures = 0; ; failures++) {
        const lingers = this.mayLinger && (operation === "write_steps" || operation === "give_back");
        // Try once more after the lease is lost. If an earlier try of this call ended the lease, the server recognises
        // the repeat.
        const isLast = (this.isLost && !lingers) || (this.hasLapsed && !isPatient);
        try {
          return await call(beforeRetry);
        } catch (error) {
          // This refusal does not say why the lease has ended, but the refusal of a renewal does.
          if (isRefused(error, "stream_closed") && !this.isLost) await Promise.allSettled([this.#renew()]);
          if (error instanceof Refused) this.learn(error);
          if (isDenied(error) && !isBeyondKey(error) && error.code !== "foreign") lockouts.add(error);

          const waitsForRoom = REPORTS.includes(operation) || (this.waitsForRoom && this.reason !== "shutdown");
          if (isLast || !isOutage(error) || (isStoreFull(error) && !waitsForRoom)) throw error;

          this.start.hasMetOutage = true;
          beforeRetry();
          await pause(this.#retryPauseMs(failures, error));
          if (this.isDropped) throw error;
        }
      }
    } catch (error) {
      this.mayHaveNoticed ||= this.hasLapsed;
      throw error;
    } finally {
      endLoss?.();
      this.openCalls -= Number(isPatient);
      this.#countServerWait(-1);
    }
  }

  /** A pause must use up neither the lease nor the rest of the time limit. */
  #retryPauseMs(failures: number, error: unknown): number {
    const wantedMs = Math.max(backoffMs(failures), Math.min(advisedMs(error), ADVICE_MAX_MS));
    const leftMs = this.limitMs - this.ageMs;
    return Math.min(wantedMs, this.task.lease_ttl_ms / 6, leftMs > 0 ? leftMs / 4 + backoffMs(0) : Infinity);
  }

  /** Calls an operation of this execution. The arguments must make a repeat safe. */
  call<Name extends Operation>(name: Name, args: Omit<Arguments<Name>, "execution_id">): Promise<Answer<Name>> {
    return coded(this, name, JSON.stringify({ ...args, execution_id: this.task.id }), (all) =>
      this.repeat(
        (beforeRetry) =>
          this.host.connection.call(name, JSON.parse(all) as Arguments<Name>, { repeatable: true, beforeRetry }),
        name,
      ),
    );
  }

  /** Sends a renewal, unless that could time out a healthy task. */
  async tryRenew(): Promise<void> {
    if (this.mayRenew) await this.host.outbox.add({ ...this.#renewal, beforeRetry: () => this.mayRenew });
  }

  /** Throws if a renewal shows that the lease is gone. */
  confirm(): Promise<void> {
    return this.repeat(() => this.tryRenew(), "renew");
  }

  get #renewal(): Outgoing {
    const { id, handle } = this.task;
    return { operation: "renew", id, body: () => JSON.stringify({ execution_id: id, handle }) };
  }

  /** Throws unless the lease still holds. Returns the server's time. */
  async #renew(): Promise<number> {
    const answer = await this.#send(this.#renewal);
    // In a batch the answer has no tag.
    const renewed = (answer as Partial<Answer<"renew">>).Renewed ?? (answer as Answer<"renew">["Renewed"]);
    return renewed.expires_at - this.task.lease_ttl_ms;
  }

  complete(result: Encoded): Promise<unknown> {
    const { id, handle } = this.task;
    const completion = { handle, result };
    const length = handle.length + (result?.length ?? 0);
    return this.#send({ operation: "complete", id, completion, length, body: () => "" });
  }

  /** Sends a call that may share its request with others. */
  post(operation: Outgoing["operation"], body: string): Promise<unknown> {
    return coded(this, operation, body, (body) => this.#send({ operation, id: this.task.id, body: () => body }));
  }

  #send(item: Outgoing): Promise<unknown> {
    const { keeper, outbox } = this.host;
    // Another handler may block the event loop before this report leaves, and until after its time limit.
    if (this.limitMs < Infinity && REPORTS.includes(item.operation)) {
      keeper.backUp(this, itemOf({ item, body: item.body() }));
    }
    return this.repeat((beforeRetry) => outbox.add(this.hold ? { beforeRetry, ...item } : item), item.operation);
  }
}
