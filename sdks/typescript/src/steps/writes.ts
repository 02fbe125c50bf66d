// Queues the journal entries that a run has not stored yet, and splits them into writes that fit the server's limits.
// It also makes bodies wait for the entries that must be durable before any further side effect.
import { sizeOf } from "../core/codec.js";
import { type Deferred, deferred, optional } from "../core/time.js";
import type { Lease } from "../worker/lease.js";
import { type NewEntry, VALUE_BYTES_MAX } from "./entries.js";
import type { Journal } from "./journal.js";

const ENTRIES_MAX = 256;
const SPAWNS_MAX = 96;

/** The unsent entries of a run, in the order in which the journal will have them. */
export class Writes {
  readonly #queue: NewEntry[] = [];
  /** The number of queued entries that are sent one by one, to find the one that the server refuses. */
  #toSendAlone = 0;
  #beforeBodies?: Promise<unknown>;
  /** The results that bodies wait for, by name, until they are stored. */
  readonly #unstored = new Map<string, Deferred<void>>();

  constructor(
    private readonly lease: Lease,
    private readonly journal: Journal,
  ) {}

  get isEmpty(): boolean {
    return this.#queue.length === 0;
  }

  /** The last write that must precede a body. All later bodies await it, and so start in the order of their calls. */
  get beforeBodies(): Promise<unknown> | undefined {
    return this.#beforeBodies;
  }

  /** A step uses `RunState.push`, which also wakes the driver. */
  push(entry: NewEntry): void {
    this.#queue.push(entry);
  }

  /** Queues a result of the SDK's own that must be durable before another body starts. Returns false for a repeat. */
  pushBeforeBodies(name: string, value: unknown): boolean {
    if (this.#unstored.has(name) || this.journal.steps.has(name)) return false;
    const write = deferred();
    this.#unstored.set(name, write);
    this.#beforeBodies = optional(write.promise);
    this.push({ kind: "result", name, value: JSON.stringify(value) });
    return true;
  }

  /** Makes sure that the execution has a journal before another body starts. That may take an empty write. */
  requireJournal(): void {
    if (!this.journal.isBegun) this.#beforeBodies ??= this.lease.writer.open(this.journal.length);
  }

  /** Takes as many queued entries as one write holds. An oversized entry goes alone, and the server refuses it. */
  takeBatch(): NewEntry[] {
    const most = this.#toSendAlone > 0 ? 1 : ENTRIES_MAX;
    this.#toSendAlone = Math.max(0, this.#toSendAlone - 1);

    let spawns = 0;
    let bytes = 0;
    const end = this.#queue.findIndex(({ kind, value, child, undo }, at) => {
      spawns += Number(kind === "spawn");
      bytes += sizeOf(value) + sizeOf(JSON.stringify(child)) + sizeOf(JSON.stringify(undo));
      if (at === 0) return false;
      return at === most || spawns > SPAWNS_MAX || this.lease.codec.size(bytes, { inline: true }) > VALUE_BYTES_MAX;
    });
    return this.#queue.splice(0, end < 0 ? Infinity : end);
  }

  /** Releases the bodies whose entries have reached the journal. */
  noteAccepted(): void {
    for (const [name, write] of this.#unstored) {
      if (!this.journal.steps.has(name)) break;
      this.#unstored.delete(name);
      write.resolve();
    }
  }

  /** Fails the bodies that wait for an entry, because the run can write no more. */
  noteBroken(): void {
    for (const [name, write] of this.#unstored) write.reject(new Error(`the entry ${name} could not be stored`));
  }

  /** Sends the entries of a refused write again one by one, because the refusal does not name the bad entry. */
  retryOneByOne(entries: NewEntry[]): void {
    this.#toSendAlone = entries.length;
    this.#queue.unshift(...entries);
  }

  /** Sends a step's final error next, in place of the single entry that the server has refused. */
  replaceRefused(error: NewEntry): void {
    this.#toSendAlone++;
    this.#queue.unshift(error);
  }
}
