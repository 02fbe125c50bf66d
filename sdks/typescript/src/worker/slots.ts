// Gives the slots to claimed tasks: by priority, and then in the order of their arrival.
import { type Deferred, deferred, nextTurn } from "../core/time.js";
import { performance } from "../core/timers.js";
import type { Lease } from "./lease.js";

/** The time for which handlers may follow each other before the event loop reads signals and sends reports. */
const BURST_MS = 5;

/** The time without prefetch after a task that must not wait. More of its sort would only be claimed and given back. */
const PAUSE_MS = 60_000;

export const CREDITS_MAX = 1024;

/** The slots and prefetch from which a worker with a backlog has two polls open, each for half of them. */
const SPLIT_FROM = 64;

/** The waiting tasks of one priority. It is never empty. */
interface Queue {
  priority: number;
  turns: Map<Lease, Deferred<boolean>>;
  /** It lasts, because a new iterator would pass over all deleted entries again. */
  heads: Iterator<Lease, unknown>;
}

export class Slots {
  /** The leases whose handlers hold a slot. */
  readonly running = new Set<Lease>();
  /** Set while a poll would bring the same suspects again. */
  isolation?: Promise<void>;
  /** In ascending order of priority. */
  readonly #queues: Queue[] = [];
  #waiting = 0;
  #burstAt?: number;
  #isClosed = false;
  #hasHadTask = false;
  #pausedUntil = 0;
  #freed?: Deferred<void>;
  #backlog?: Deferred<void>;
  /** The credits of the open polls. */
  #asked = 0;

  constructor(private readonly limits: { slots: number; prefetch: number }) {}

  /** Resolves when a task leaves or a poll ends, or at the close. */
  freed(): Promise<void> {
    return (this.#freed ??= deferred()).promise;
  }

  /** Resolves when a second poll would find work, or at the close. */
  backlog(): Promise<void> {
    return (this.#backlog = deferred()).promise;
  }

  /** Returns the credits of a poll that holds `held` so far. `release` must follow. */
  ask(held: number, isBusy: boolean): number {
    const share = isBusy && this.#size >= SPLIT_FROM ? Math.ceil(this.#size / 2) : Infinity;
    const credits = Math.min(Math.max(held + this.room, 1), share, CREDITS_MAX);
    this.#asked += credits - held;
    return credits;
  }

  release(credits: number, hasBacklog: boolean): void {
    this.#asked -= credits;
    if (hasBacklog && this.#size >= SPLIT_FROM) this.#backlog?.resolve();
    this.#wake();
  }

  get #size(): number {
    return this.limits.slots + this.prefetch;
  }

  /** The prefetch that is in force. */
  get prefetch(): number {
    // Only a task shows that its lane is fair.
    if (!this.#hasHadTask) return Math.min(this.limits.prefetch, this.limits.slots);
    return this.#pausedUntil > 0 && performance.now() < this.#pausedUntil ? 0 : this.limits.prefetch;
  }

  /** The number of further tasks for which the worker may poll. */
  get room(): number {
    return this.#size - this.running.size - this.#waiting - this.#asked;
  }

  /** Queues the tasks of one poll. Each promise is true once its task has a slot, or false if it gets none. */
  enter(leases: Lease[], mayWait: (lease: Lease) => boolean): Promise<boolean>[] {
    const turns = leases.map((lease) => {
      const { priority } = lease.task;
      const turn = deferred<boolean>();
      const at = this.#placeOf(priority);
      if (this.#queues[at]?.priority !== priority) {
        const turns: Queue["turns"] = new Map();
        this.#queues.splice(at, 0, { priority, turns, heads: turns.keys() });
      }
      this.#queues[at]!.turns.set(lease, turn);
      lease.onCancel = () => this.leave(lease);
      return turn.promise;
    });
    this.#hasHadTask = true;
    this.#waiting += leases.length;
    this.#advance();
    for (const lease of this.limits.prefetch > 0 ? leases : []) {
      if (mayWait(lease)) continue;
      this.#pausedUntil = performance.now() + PAUSE_MS;
      this.#endWait(lease, false);
    }
    const fair = this.limits.prefetch > this.limits.slots && leases.find(({ task }) => task.fair);
    if (fair) this.#shorten(fair);
    return turns;
  }

  /** A long queue in the worker would stand before the turns of all other keys. */
  #shorten({ host, task }: Lease): void {
    const most = (this.limits.prefetch = this.limits.slots);
    host.logger.warn(
      `The lane ${JSON.stringify(task.lane_id)} is fair, so this worker prefetches at most ${most} tasks.`,
    );
    const waiting = this.#queues.toReversed().flatMap(({ turns }) => [...turns.keys()]);
    for (const lease of waiting.slice(most)) this.#endWait(lease, false);
  }

  /** Frees the slot of a task, or its place in the queue. A second call does nothing. */
  leave(lease: Lease): void {
    if (!this.running.delete(lease)) this.#endWait(lease, false);
    this.#wake();
    if (this.#waiting > 0) this.#follow();
  }

  /** Ends every wait without a slot, also those that begin later. */
  close(): void {
    this.#isClosed = true;
    this.#backlog?.resolve();
    this.#wake();
    this.#advance();
  }

  #wake(): void {
    this.#freed?.resolve();
    this.#freed = undefined;
  }

  /** Handlers without I/O would otherwise run the whole queue in one turn of the event loop. */
  #follow(): void {
    if (this.#burstAt === undefined) {
      this.#burstAt = performance.now();
      // The loop reads its sockets and the keeper's messages between two turns.
      void nextTurn()
        .then(nextTurn)
        .then(() => {
          this.#burstAt = undefined;
          if (this.#waiting > 0 && this.running.size < this.limits.slots) this.#follow();
        });
    }
    if (performance.now() - this.#burstAt < BURST_MS) this.#advance();
  }

  #advance(): void {
    while (this.#waiting > 0 && (this.#isClosed || this.running.size < this.limits.slots)) {
      const lease = this.#queues.at(-1)!.heads.next().value as Lease;
      this.#endWait(lease, !this.#isClosed);
      if (!this.#isClosed) this.running.add(lease);
    }
  }

  #endWait(lease: Lease, hasSlot: boolean): void {
    const at = this.#placeOf(lease.task.priority);
    const turns = this.#queues[at]?.turns;
    if (!turns?.has(lease)) return;
    turns.get(lease)!.resolve(hasSlot);
    turns.delete(lease);
    if (turns.size === 0) this.#queues.splice(at, 1);
    this.#waiting--;
    lease.onCancel = undefined;
  }

  /** Returns the place of the first queue of at least this priority. */
  #placeOf(priority: number): number {
    let low = 0;
    let high = this.#queues.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if (this.#queues[middle]!.priority < priority) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
