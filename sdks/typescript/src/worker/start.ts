// Decides whether a claimed task may still start. Its timeout counts from the claim, so a task that has waited in this
// worker goes back to the server, and gets its full time with the next claim. A short wait is added to a timeout that
// allows prefetching.
//
// The thread that renews leases gives unstarted tasks back while the event loop is blocked.
import type { Lease } from "./lease.js";
import { SharedReports } from "./shared-reports.js";

/** A task leaves `waiting` once. The worker and the keeper's thread both try that with an atomic exchange. */
export const START_STATES = { waiting: 0, started: 1, returned: 2 };

/** The longest time for which a task with a time limit may wait in this worker before it starts. */
export const WAIT_MAX_MS = 1000;

const DELAYED_IDS_MAX = 4096;

/** The share of its time limit that a task may lose before it starts. */
export const WAIT_SHARE = 0.1;

/** What the tasks of one poll's response share. */
export class Delivery {
  /** One of `START_STATES` for each task, in memory that the keeper's thread shares. */
  readonly states: Uint8Array;
  startedCount = 0;
  #reports?: SharedReports;
  #holdsMs?: Uint32Array;

  constructor(
    count: number,
    /** The time for which the response may have been unread in its socket, or lost until a retry recovered it. */
    readonly unreadMs: number,
    /** The total of the `BlockMonitor` when the response was read. */
    readonly blockedBeforeMs: number,
    /** The time that the poll took beyond its wait for work. A slow store may have claimed a task that long ago. */
    readonly transitMs = 0,
  ) {
    this.states = new Uint8Array(new SharedArrayBuffer(count));
  }

  /** The length of each task's `RenewalHold`, in memory that the keeper's thread shares. */
  get holdsMs(): Uint32Array {
    const bytes = this.states.length * Uint32Array.BYTES_PER_ELEMENT;
    return (this.#holdsMs ??= new Uint32Array(new SharedArrayBuffer(bytes)));
  }

  get reports(): SharedReports {
    return (this.#reports ??= new SharedReports(this.states.length));
  }
}

/** Tracks whether one task has started, is still waiting, or must go back. */
export class Start {
  /** True once a call under the lease had to be retried, such as the read of its journal. */
  hasMetOutage = false;
  /** The wait of a suspect for open polls, which does not count against its timeout. */
  excusedMs = 0;

  constructor(
    private readonly lease: Lease,
    readonly delivery: Delivery,
    readonly index: number,
  ) {}

  get hasHappened(): boolean {
    return Atomics.load(this.delivery.states, this.index) === START_STATES.started;
  }

  /** True once the task must go back unstarted. */
  get isRefused(): boolean {
    return Atomics.load(this.delivery.states, this.index) === START_STATES.returned;
  }

  /** The time since the task could first have started. */
  get waitedMs(): number {
    return this.lease.ageMs - this.excusedMs;
  }

  /** The longest wait of a task with a time limit. */
  get waitMaxMs(): number {
    return Math.min(WAIT_MAX_MS, this.lease.limitMs * WAIT_SHARE);
  }

  /** Returns false if the task must go back. */
  check(): boolean {
    if (!this.hasHappened && (this.#hasMissedStartDeadline() || this.#hasWaitedTooLong())) this.refuse();
    return !this.isRefused;
  }

  /** Like `check`, but also marks the task as started, so that the keeper no longer returns it. */
  commit(): boolean {
    if (!this.hasHappened) this.#refuseLongDelay();
    if (this.check() && this.#leaveWaiting(START_STATES.started)) {
      this.delivery.startedCount++;
      if (this.lease.task.terms.timeout_allows_prefetch) this.lease.makeUpWait();
    }
    return this.hasHappened;
  }

  /** Marks the task as one that must go back, unless it has already started. */
  refuse(): void {
    this.#leaveWaiting(START_STATES.returned);
  }

  /**
   * Refuses a task that has waited for longer than its hold can make up for. That does not happen to the same task
   * twice in a row, or a slow store would never let it start.
   */
  #refuseLongDelay(): void {
    const { hold, host, task } = this.lease;
    if (!hold || !this.check()) return;

    const wasReturned = host.delayedIds.delete(task.execution_id);
    if (wasReturned || hold.covers(this.waitedMs)) return;

    // Clearing the set is harmless, because other workers have already run most of these tasks.
    if (host.delayedIds.size >= DELAYED_IDS_MAX) host.delayedIds.clear();
    host.delayedIds.add(task.execution_id);
    this.refuse();
  }

  #leaveWaiting(state: number): boolean {
    const { waiting } = START_STATES;
    return Atomics.compareExchange(this.delivery.states, this.index, waiting, state) === waiting;
  }

  /** The estimate may be too late. That is safe, because the server decides whether a returned task has expired. */
  #hasMissedStartDeadline(): boolean {
    const { terms } = this.lease.task;
    return !!terms.first_start && this.lease.now() + this.delivery.unreadMs >= (terms.start_by ?? Infinity);
  }

  #hasWaitedTooLong(): boolean {
    const { lease, delivery } = this;
    if (lease.limitMs === Infinity) return false;
    if (delivery.startedCount > 0) return delivery.unreadMs + this.waitedMs > this.waitMaxMs;

    // Waiting for a slow server never returns a poll's first task, or no task would ever start.
    const blockedMs = lease.host.blocks.measure() - delivery.blockedBeforeMs;
    const lostMs = this.hasMetOutage ? this.waitedMs : Math.min(blockedMs, this.waitedMs);
    return delivery.unreadMs + lostMs > lease.limitMs * WAIT_SHARE;
  }
}
