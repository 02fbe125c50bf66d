// Sends the writes of one lease to its journal, one at a time.
//
// When an execution is cancelled or expires, its lease lingers, and its undos wait. The worker then keeps the lease
// while bodies run, stores their results, and releases it. So no undo overtakes an effect.
// The lease of a message or of a task with a quota also lingers after a timeout that is retried. It stores no more.
import { serializer } from "../api/batch.js";
import type { Wire } from "../api/types.js";
import { withValue } from "../core/codec.js";
import { hasFault, messageOf } from "../core/errors.js";
import { nextTurn, pause } from "../core/time.js";
import { performance } from "../core/timers.js";
import type { Write } from "../steps/plan.js";
import type { NewEntry } from "../steps/entries.js";
import type { Lease } from "./lease.js";

export const LINGER_MAX_MS = 3_600_000;

export class Writer {
  readonly #inOrder = serializer();
  #sequence = 0;
  #lingering?: AbortController;
  #released?: Promise<unknown>;

  constructor(private readonly lease: Lease) {}

  /** Throws if the execution has ended. The outcomes of bodies are stored even then. */
  write({ entries, park }: Write, seen: number): Promise<Wire["StepsWritten"]> {
    return this.#inOrder("", async () => {
      try {
        if (entries.some(({ delayMs }) => delayMs !== undefined)) await this.#fixDelays(entries);
        return await this.#send(entries, { seen, park });
      } catch (error) {
        // These are the outcomes of bodies that have run, which a lingering lease may still store.
        const late = entries.filter(({ kind, took_ms }) => kind === "gave_up" || took_ms !== undefined);
        // It has the same sequence, so the server knows it for a repeat if only the answer was lost.
        if (this.lease.hasEnded) await this.#sendLate(late);
        throw error;
      }
    });
  }

  /** Creates an empty journal, without which the lease would not linger. */
  open(seen: number): Promise<unknown> {
    return this.#inOrder("", async () => this.#sequence > 0 || this.#send([], { seen }));
  }

  /** Keeps the lease of an ended attempt until `release`, for at most the grace. */
  async linger(): Promise<void> {
    this.#lingering = new AbortController();
    const { signal } = this.#lingering;
    const { host, task } = this.lease;
    const until = performance.now() + host.graceMs;
    // A write outlasts any outage, but the bodies must stop when the grace ends.
    void pause(host.graceMs, signal).then(() => this.lease.dropShield());
    await nextTurn();
    for (let isKept = true; !this.#released && performance.now() < until;) {
      isKept &&= this.lease.isRunning && (await this.#inOrder("", () => this.#sendLate([])));
      await pause(Math.min(task.lease_ttl_ms / 3, until - performance.now()), signal);
    }
    this.lease.dropShield();
    await this.release();
  }

  /** Lets the undos, the retry or the next message start. If this fails, the lease lapses, or has never lingered. */
  release(): Promise<unknown> {
    this.#lingering?.abort();
    const giveBack = () => this.lease.call("give_back", { handle: this.lease.task.handle, started: true });
    return (this.#released ??= Promise.allSettled([this.#inOrder("", giveBack)]));
  }

  logLost(entries: NewEntry[], cause: string): void {
    for (const { name, undo } of entries) {
      if (undo) this.lease.log.error(`Step ${JSON.stringify(name)} was not stored, so its undo will not run: ${cause}`);
    }
  }

  async #fixDelays(entries: NewEntry[]): Promise<void> {
    const now = await this.lease.repeat(this.lease.host.connection.now);
    for (const entry of entries) {
      if (entry.child && entry.delayMs !== undefined) entry.child.delay_until = now + entry.delayMs;
      delete entry.delayMs;
    }
  }

  async #sendLate(entries: NewEntry[]): Promise<boolean> {
    const linger_ms = Math.min(this.lease.task.lease_ttl_ms, LINGER_MAX_MS);
    try {
      await this.#send(entries, { seen: 0, linger_ms });
      return true;
    } catch (error) {
      if (hasFault(error, "sequence_used")) {
        // The write that had these entries was stored before the end.
        this.#sequence++;
        return true;
      }
      this.logLost(entries, messageOf(error));
      return false;
    }
  }

  async #send(entries: NewEntry[], fields: object): Promise<Wire["StepsWritten"]> {
    const { handle, id: execution_id } = this.lease.task;
    const list = entries.map(({ value, ...entry }) => withValue(entry, value, "value", "value_base64"));
    const head = { execution_id, handle, sequence: this.#sequence + 1, ...fields };
    const answer = await this.lease.post("write_steps", withValue(head, `[${list.join()}]`, "entries", ""));
    this.#sequence++;
    return answer as Wire["StepsWritten"];
  }
}
