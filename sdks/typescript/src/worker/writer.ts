// Sends the journal writes of one lease, one at a time. Each has the next sequence number, by which the server
// recognises a repeated write.
//
// When an execution is cancelled or expires, a step's body may still be running, and its undo must not start before it
// has finished. So the lease *lingers*: the server holds the undos back, and still accepts the outcomes of bodies. The
// worker keeps that lease alive while bodies run, stores their outcomes, and then releases it.
//
// The lease of an actor's message, or of a task with a quota, also lingers after a timeout that will be retried. That
// only holds the retry back until the handler has stopped. No more outcomes are stored then.
import { serializer } from "../api/batch.js";
import type { Wire } from "../api/types.js";
import { withValue } from "../core/codec.js";
import { hasFault, messageOf } from "../core/errors.js";
import { nextTurn, pause } from "../core/time.js";
import { performance } from "../core/timers.js";
import type { Write } from "../steps/plan.js";
import type { NewEntry } from "../steps/entries.js";
import type { Lease } from "./lease.js";

/** The longest time for which one request asks the server to keep a lingering lease. */
export const LINGER_MAX_MS = 3_600_000;

export class Writer {
  /** Runs calls one after another. All calls use the same key, `""`, so they form a single queue. */
  readonly #inOrder = serializer();
  /** The number of writes that the server has accepted under this lease. */
  #sequence = 0;
  /** Cuts the pauses of `linger` short when the lease is released. */
  #lingering?: AbortController;
  #released?: Promise<unknown>;

  constructor(private readonly lease: Lease) {}

  /**
   * Appends entries. `seen` is the length of the journal as the run knows it, and `park` asks the server to park the
   * execution too. Throws if the execution has ended, but stores the outcomes of bodies even then.
   */
  write({ entries, park }: Write, seen: number): Promise<Wire["StepsWritten"]> {
    return this.#inOrder("", async () => {
      try {
        if (entries.some(({ delayMs }) => delayMs !== undefined)) await this.#fixDelays(entries);
        return await this.#send(entries, { seen, park });
      } catch (error) {
        // A lingering lease may still store the outcomes of bodies that have run, which are the entries with `took_ms`.
        // The same goes for `gave_up`, which records that a handler has stopped waiting for a step.
        const late = entries.filter(({ kind, took_ms }) => kind === "gave_up" || took_ms !== undefined);
        // This write reuses the failed write's sequence number. If only the response was lost, nothing is stored twice.
        if (this.lease.hasEnded) await this.#sendLate(late);
        throw error;
      }
    });
  }

  /** Creates an empty journal, without which the lease would not linger. */
  open(seen: number): Promise<unknown> {
    return this.#inOrder("", async () => this.#sequence > 0 || this.#send([], { seen }));
  }

  /** Keeps the lease of an ended attempt alive until `release` is called, for at most the worker's grace period. */
  async linger(): Promise<void> {
    this.#lingering = new AbortController();
    const { signal } = this.#lingering;
    const { host, task } = this.lease;
    const until = performance.now() + host.graceMs;
    // `dropShield` aborts the signal of the bodies that were allowed to run on, such as those with an undo. It has its
    // own timer, because the loop below may be stuck in a write for as long as an outage lasts.
    void pause(host.graceMs, signal).then(() => this.lease.dropShield());
    // A refused write may be what started this. Waiting lets that write send its outcomes first.
    await nextTurn();
    for (let isKept = true; !this.#released && performance.now() < until;) {
      // An empty write renews the lingering lease. After one has failed, or once the run is over, no more are sent.
      isKept &&= this.lease.isRunning && (await this.#inOrder("", () => this.#sendLate([])));
      await pause(Math.min(task.lease_ttl_ms / 3, until - performance.now()), signal);
    }
    this.lease.dropShield();
    await this.release();
  }

  /**
   * Gives the lingering lease back, so that the undos, the retry or the next message can start. An error is ignored,
   * because the lease then either expires by itself or has never lingered.
   */
  release(): Promise<unknown> {
    this.#lingering?.abort();
    const giveBack = () => this.lease.call("give_back", { handle: this.lease.task.handle, started: true });
    return (this.#released ??= Promise.allSettled([this.#inOrder("", giveBack)]));
  }

  /** Logs the steps whose effect will not be undone, because their result could not be stored. */
  logLost(entries: NewEntry[], cause: string): void {
    for (const { name, undo } of entries) {
      if (undo) this.lease.log.error(`Step ${JSON.stringify(name)} was not stored, so its undo will not run: ${cause}`);
    }
  }

  /** Turns the relative delays of new children into times on the server's clock. */
  async #fixDelays(entries: NewEntry[]): Promise<void> {
    const now = await this.lease.repeat(this.lease.host.connection.now);
    for (const entry of entries) {
      if (entry.child && entry.delayMs !== undefined) entry.child.delay_until = now + entry.delayMs;
      delete entry.delayMs;
    }
  }

  /**
   * Writes under a lingering lease, and extends it by `linger_ms`. Returns false if the write has failed. `seen` is 0,
   * because the run is over and does not use the entries in the response.
   */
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
