// Assigns slots to claimed tasks by priority and then by arrival, and computes how many tasks a poll may claim.
//
// A poll asks for one *credit* per task. The *prefetch* is the number of tasks that may wait here without a slot. It is
// either the user's setting, or earned (see `earned.ts`).
import { type Deferred, deferred, nextTurn } from "../core/time.js";
import { performance, setTimeout } from "../core/timers.js";
import { type Earned, mayBePrefetched } from "./earned.js";
import type { Lease } from "./lease.js";
import type { Pacer } from "./pacer.js";

/** The time for which handlers may follow each other before the event loop reads signals and sends reports. */
const BURST_MS = 5;

/** The time without prefetch after a task that must not wait. More of its sort would only be claimed and given back. */
const PAUSE_MS = 60_000;

export const CREDITS_MAX = 1024;

/** A worker with at least this many slots and prefetch places splits them over two polls while it has a backlog. */
const SPLIT_FROM = 64;

/** The longest wait under an earned prefetch, and the time between two looks at the queue. */
const WAIT_MAX_MS = 250;
const LOOK_MS = 25;

/** The credits of one poll. `prefetch` of them are earned, and have no free slot. */
export interface Ask {
  credits: number;
  prefetch: number;
}

export const NO_ASK: Ask = { credits: 0, prefetch: 0 };

/** The waiting tasks of one priority. It is never empty. */
interface Queue {
  priority: number;
  turns: Map<Lease, Deferred<boolean>>;
  /** Yields the next task. The iterator is kept, because a new one would skip over all deleted entries again. */
  heads: Iterator<Lease, unknown>;
}

export class Slots {
  /** The leases whose handlers hold a slot. */
  readonly running = new Set<Lease>();
  /** In ascending order of priority. */
  readonly #queues: Queue[] = [];
  /** The tasks with a timeout that have had to wait for a slot, until they leave. */
  readonly #queuedWithTimeout = new Set<Lease>();
  #waiting = 0;
  /** The start of the current burst of handlers; see `BURST_MS`. */
  #burstAt?: number;
  #isClosed = false;
  #hasHadTask = false;
  /** The time until which the user's prefetch is off; see `PAUSE_MS`. */
  #pausedUntil = 0;
  #freed?: Deferred<void>;
  #backlog?: Deferred<void>;
  /** The sums over the open polls. */
  readonly #asked = { ...NO_ASK };
  /** True if the last poll has filled its earned prefetch. Otherwise the next task may need a free slot. */
  #isAhead = false;
  /** The timer of `#look`. */
  #watch?: NodeJS.Timeout;

  /** With `earned`, the prefetch of `limits` is 0. */
  constructor(
    private readonly limits: { slots: number; prefetch: number },
    readonly pacer: Pacer,
    private readonly earned?: Earned,
  ) {}

  /** True if a handler that blocks now could use up the time of a task that has come through the queue. */
  get hasTimeoutsAtRisk(): boolean {
    return this.#queuedWithTimeout.size > 0;
  }

  /** Resolves when a task leaves or a poll ends, or at the close. */
  freed(): Promise<void> {
    return (this.#freed ??= deferred()).promise;
  }

  /** Resolves when a second poll would find work, or at the close. */
  backlog(): Promise<void> {
    return (this.#backlog = deferred()).promise;
  }

  /** Returns true if a poll is due. One that only fills the queue needs room for `roomMin` tasks. */
  hasRoom(roomMin: number, isBusy: boolean): boolean {
    if (!this.earned) return this.#room >= (this.prefetch > 0 ? roomMin : 1);
    if (this.#free > 0) return true;
    const prefetch = isBusy && this.#isAhead ? this.prefetch : 0;
    return prefetch > 0 && this.#room >= Math.max(prefetch >> 1, 1);
  }

  /** Reserves the credits of a poll, in place of those that it `held` so far. `release` must follow. */
  ask(held: Ask, isBusy: boolean, isRetry = false): Ask {
    this.#count(held, -1);
    const size = this.#size;
    const share = isBusy && size >= SPLIT_FROM ? Math.ceil(size / 2) : Infinity;
    const free = Math.max(this.#free, 0);
    // A poll that waits could hang with earned credits which nothing fills.
    const room = this.earned && !isBusy ? 0 : this.#room;
    // With fewer credits, a retry would not recover all tasks of a lost response.
    const paced = Math.max(this.pacer.creditsMax, isRetry ? held.credits : 0);
    const credits = Math.min(Math.max(room, this.earned ? free : 0, 1), share, paced, CREDITS_MAX);
    const ask = { credits, prefetch: isBusy && this.earned ? Math.max(credits - free, 0) : 0 };
    this.#count(ask, 1);
    return ask;
  }

  /** Ends a poll that has brought `count` tasks. Returns true if the backlog goes on. */
  release(ask: Ask, count: number): boolean {
    this.#count(ask, -1);
    this.pacer.notePoll();
    const hasBacklog = count >= (ask.credits - ask.prefetch || ask.credits);
    this.#isAhead = ask.prefetch > 0 && count === ask.credits;
    if (hasBacklog && this.keepsSecondPoll && this.#size >= SPLIT_FROM) this.#backlog?.resolve();
    this.#wake();
    return hasBacklog;
  }

  #count({ credits, prefetch }: Ask, sign: 1 | -1): void {
    this.#asked.credits += sign * credits;
    this.#asked.prefetch += sign * prefetch;
  }

  /** False if only an earned prefetch calls for a second poll, and the server does not fill it. */
  get keepsSecondPoll(): boolean {
    return !this.earned || this.#isAhead || this.limits.slots >= SPLIT_FROM;
  }

  get #size(): number {
    return this.limits.slots + this.prefetch;
  }

  /** The prefetch that is in force. */
  get prefetch(): number {
    if (this.earned) return this.earned.prefetch(this.running);
    // A fair lane allows only a small prefetch, and only its first task shows that a lane is fair.
    if (!this.#hasHadTask) return Math.min(this.limits.prefetch, this.limits.slots);
    return this.#pausedUntil > 0 && performance.now() < this.#pausedUntil ? 0 : this.limits.prefetch;
  }

  /** The number of further tasks for which the worker may poll. */
  get #room(): number {
    return this.#size - this.running.size - this.#waiting - this.#asked.credits;
  }

  /** The slots that no task and no open poll has taken. */
  get #free(): number {
    return this.limits.slots - this.running.size - this.#waiting - (this.#asked.credits - this.#asked.prefetch);
  }

  /** Queues the tasks of one poll. Each promise is true once its task has a slot, or false if it gets none. */
  enter(leases: Lease[], mayWait: (lease: Lease) => boolean): Promise<boolean>[] {
    const turns = leases.map(() => deferred<boolean>());
    const isOver = this.earned && this.running.size + this.#waiting + leases.length > this.limits.slots;

    // Tasks that must not wait take the free slots first, where their priority allows.
    const urgent = new Set(isOver ? leases.filter((lease) => !mayBePrefetched(lease)) : []);
    leases.forEach((lease, at) => urgent.has(lease) && this.#queue(lease, turns[at]!));
    leases.forEach((lease, at) => urgent.has(lease) || this.#queue(lease, turns[at]!));
    this.#hasHadTask = true;
    this.#advance();

    // Give back the tasks that got no slot and must not wait.
    for (const lease of urgent) this.#endWait(lease, false);
    for (const lease of leases) if (lease.hold && !this.running.has(lease)) this.#queuedWithTimeout.add(lease);
    if (this.earned && this.#waiting > 0) this.#watch ??= setTimeout(() => this.#look(), LOOK_MS).unref();

    for (const lease of this.limits.prefetch > 0 ? leases : []) {
      if (mayWait(lease)) continue;
      this.#pausedUntil = performance.now() + PAUSE_MS;
      this.#endWait(lease, false);
    }

    const fair = this.limits.prefetch > this.limits.slots && leases.find(({ task }) => task.fair);
    if (fair) this.#shorten(fair);
    return turns.map(({ promise }) => promise);
  }

  #queue(lease: Lease, turn: Deferred<boolean>): void {
    const { priority } = lease.task;
    const at = this.#placeOf(priority);
    if (this.#queues[at]?.priority !== priority) {
      const turns: Queue["turns"] = new Map();
      this.#queues.splice(at, 0, { priority, turns, heads: turns.keys() });
    }
    this.#queues[at]!.turns.set(lease, turn);
    this.#waiting++;
    lease.onCancel = () => this.leave(lease);
  }

  /** The waiting tasks, in the order of their turns. */
  get #queued(): Lease[] {
    return this.#queues.toReversed().flatMap(({ turns }) => [...turns.keys()]);
  }

  /** Gives the earned queue back if it is stuck behind long handlers, because another worker may have a free slot. */
  #look(): void {
    this.#watch = this.#waiting > 0 ? this.#watch!.refresh() : undefined;
    // Handlers that block the event loop hold no slot at this moment, but they have used up the prefetch.
    if (this.running.size < this.limits.slots && this.prefetch > 0) return;
    const queued = this.#queued;
    if (!queued.some(({ ageMs }) => ageMs >= WAIT_MAX_MS)) return;
    this.earned!.reset();
    for (const lease of queued) this.#endWait(lease, false);
  }

  /** Limits the prefetch in a fair lane, where a long queue would let its tasks overtake those of all other keys. */
  #shorten({ host, task }: Lease): void {
    const most = (this.limits.prefetch = this.limits.slots);
    host.logger.warn(
      `The lane ${JSON.stringify(task.lane_id)} uses fair scheduling, so this worker prefetches at most ${most} tasks.`,
    );
    for (const lease of this.#queued.slice(most)) this.#endWait(lease, false);
  }

  /** Frees the slot of a task, or its place in the queue. A second call does nothing. */
  leave(lease: Lease): void {
    this.#queuedWithTimeout.delete(lease);
    if (this.running.delete(lease)) this.earned?.note(lease);
    else this.#endWait(lease, false);
    this.#wake();
    if (this.#waiting > 0) this.#follow();
  }

  /** Ends every wait without a slot, also those that begin later. */
  close(): void {
    this.#isClosed = true;
    this.pacer.close();
    this.#backlog?.resolve();
    this.#wake();
    this.#advance();
  }

  #wake(): void {
    this.#freed?.resolve();
    this.#freed = undefined;
  }

  /** Fills free slots for up to `BURST_MS`. Handlers without I/O would otherwise run the whole queue in one turn. */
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

  /** Gives free slots to the waiting tasks with the highest priority. After `close`, it ends all waits instead. */
  #advance(): void {
    while (this.#waiting > 0 && (this.#isClosed || this.running.size < this.limits.slots)) {
      const lease = this.#queues.at(-1)!.heads.next().value as Lease;
      this.#endWait(lease, !this.#isClosed);
      if (this.#isClosed) continue;
      this.running.add(lease);
      lease.slotAt = performance.now();
    }
  }

  /** Takes a task out of the queue, and tells it whether it has a slot. Does nothing if it is not waiting. */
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
