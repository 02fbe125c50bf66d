// Chooses the partition of new executions that have no idempotency key or mailbox. The server would scatter them, but a
// store writes many records far more cheaply if they are in the same partition.
//
// If the server keeps finished executions, such an execution also gets its id here. The server recognises a retry by
// that id, so the request needs no generated key.
import type { Connection } from "../api/connection.js";
import { hasFault } from "../core/errors.js";
import { performance } from "../core/timers.js";
import { orderedUuid } from "./ids.js";

/** The bounds on the length of a *run*, which here is a series of consecutive creates that share a partition. */
const RUN_MIN = 16;
const RUN_MAX = 256;

/** A longer run holds at most this share of the creates since the last lookup. */
const RUN_SHARE = 1 / 16;

/** The time for which the server's partitions are used. In a cluster they move. */
const FRESH_MS = 10_000;

const LOOKUP_MS = 2000;

/** Returns true if the store lacks the partition of a create. No earlier try can have reached it. */
export const isMisplaced = (error: unknown): boolean =>
  hasFault(error, "unknown_partition", "partition_id") || hasFault(error, "unknown_partition", "execution_id");

export interface Placed {
  /**
   * True if the client may still choose its partition. It does so only once, so that a retry goes to the same
   * partition, where the server finds the first try.
   */
  isFree: boolean;
  /** True if an id may take the place of its generated key. */
  takesId: boolean;
  partition?: number;
  id?: string;
}

export class Placement {
  #partitions: number[] = [];
  #partition?: number;
  /** The creates since the last lookup. */
  #count = 0;
  #leftInRun = 0;
  #freshUntil = 0;
  /** The server's time minus the monotonic clock. It is set only while the server keeps ended executions. */
  #offsetMs?: number;
  /** The lookup that `place` has under way. */
  #learning?: Promise<void>;
  /** The lookup that `keepsEnded` has under way. */
  #confirming?: Promise<void>;

  constructor(private readonly connection: Connection) {}

  /** Sets the partition, and if possible the id, of each create that is free. */
  async place(creates: Placed[]): Promise<void> {
    const free = creates.filter(({ isFree }) => isFree);
    if (free.length === 0) return;
    // A process that submits only a few executions never looks the partitions up, and lets the server choose.
    if (this.#count + free.length >= RUN_MIN && performance.now() >= this.#freshUntil) {
      this.#learning ??= this.#learn(AbortSignal.timeout(LOOKUP_MS)).then(() => (this.#learning = undefined));
    }
    await this.#learning;

    const nowMs = this.#serverTime();
    for (const [at, create] of free.entries()) {
      if (this.#leftInRun === 0) this.#beginRun(free.length - at);
      this.#leftInRun--;
      this.#count++;
      create.isFree = false;
      create.partition = this.#partition;
      if (create.takesId && nowMs !== undefined && this.#partition !== undefined)
        create.id = `{fp:${this.#partition}}:${orderedUuid(nowMs)}`;
    }
  }

  /** Reads the placement anew. Returns true if the server still has each execution that an earlier try has created. */
  async keepsEnded(): Promise<boolean> {
    await (this.#confirming ??= this.#learn().then(() => (this.#confirming = undefined)));
    return this.#offsetMs !== undefined;
  }

  /**
   * Clears the partition of a create after the server has said that it does not exist, and discards the known
   * partitions.
   */
  withdraw(create: Placed): void {
    create.id = create.partition = this.#partition = undefined;
    this.#partitions = [];
    this.#freshUntil = 0;
  }

  /**
   * Long runs make a large bulk cheaper to store. But a partition uses one core and one shard, so runs grow only as
   * the bulk goes on, and a small batch of heavy workflows still spreads out.
   */
  #beginRun(leftInRequest: number): void {
    this.#partition = this.#partitions[Math.floor(Math.random() * this.#partitions.length)];
    this.#leftInRun = Math.max(RUN_MIN, Math.min(Math.floor(this.#count * RUN_SHARE), leftInRequest, RUN_MAX));
  }

  /**
   * Estimates the server's time for a new id. Returns `undefined` unless a recent lookup allows ids. It rounds up, so
   * that the id sorts after those that the server has generated so far.
   */
  #serverTime(): number | undefined {
    const now = performance.now();
    return this.#offsetMs !== undefined && now < this.#freshUntil ? Math.floor(now + this.#offsetMs) + 1 : undefined;
  }

  async #learn(signal?: AbortSignal): Promise<void> {
    // Without an answer, the server chooses the partitions. The create itself reports an outage.
    const answer = await this.connection.call("placement", {}, { signal }).catch(() => undefined);
    this.#partitions = answer?.partitions ?? [];
    this.#offsetMs = answer?.keeps_ended ? answer.now_ms - performance.now() : undefined;
    this.#count = 0;
    this.#leftInRun = 0;
    this.#freshUntil = performance.now() + FRESH_MS;
  }
}
