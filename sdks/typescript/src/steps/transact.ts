// Implements `steps.transact`, which runs a step in a transaction of the application's database.
//
// That database and the journal cannot commit together. So the step's result is also stored in the transaction, as a
// *proof*. A later try that finds the proof adopts that result, and does not run the body again. The *fence* is a row
// with the latest lease epoch, which shuts out a worker that has lost its lease.
import { decode } from "../core/codec.js";
import { messageOf, Permanent } from "../core/errors.js";
import { backoffMs, pause } from "../core/time.js";
import type { Database, Query } from "../database/drivers.js";
import { isCausedBy, isMark, Proof } from "../database/proof.js";
import { signalOf } from "./body.js";
import { Unstorable } from "./bugs.js";
import { keyOf } from "./cache.js";
import type { NewEntry } from "./entries.js";
import { encodeValue, resultEntry, type RunOptions, type Step, type Try } from "./tries.js";
import { RENAME, type Site } from "./site.js";

/** The conflicts in a row that count as one failed try, so that a body that always reports one ends. */
const CONFLICTS_MAX = 100;

const RULE = "the body of transact must not commit or roll back; use a savepoint for an inner transaction";

const refused = (reason: string) => new Permanent(reason, { category: "step_refused" });

/** The codes and messages of PostgreSQL, and those that Prisma puts in their place. */
const CONFLICT = /^(40001|40P01|P2034|TransactionWriteConflict)$|could not serialize access|Code: `(40001|40P01)`/;

/** Returns true for a serialisation failure or a deadlock, after which the transaction is simply repeated. */
const isConflict = (error: unknown) => !(error instanceof Permanent) && isCausedBy(error, CONFLICT);

/** One try of `steps.transact`. */
export class Transact<Tx, T> {
  constructor(
    private readonly site: Site,
    private readonly next: Try,
    private readonly db: Database<Tx>,
    private readonly work: (tx: Tx, step: Step) => unknown,
    private readonly options: RunOptions<T>,
  ) {}

  /** Returns the step's `result`, once its changes have committed. */
  async commit(): Promise<NewEntry> {
    if (typeof this.db?.transaction !== "function") {
      this.#misuse(
        "transact needs postgres(pool), sqlite(db) or an ORM client such as fromPrisma(client), " +
          "not an open transaction",
      );
    }

    const { lease } = this.site.state;
    for (let conflicts = 1; ; await pause(backoffMs(conflicts++), lease.signal)) {
      let entry: NewEntry | undefined;
      try {
        return await this.db.transaction(async (tx, query) => {
          const { proof, found } = await this.#enter(query, "claim");
          return (entry = await (found === undefined ? this.#apply(tx, proof) : this.#adopt(found)));
        });
      } catch (error) {
        if (error instanceof Unstorable) {
          this.#misuse(`the transaction was rolled back, because its result cannot be stored: ${error.message}`);
        }
        // The body has finished, so it is the commit that has failed, and it may still have taken effect.
        if (entry && !isConflict(error)) return this.#lookAgain(error);
        if (!isConflict(error) || conflicts === CONFLICTS_MAX || lease.reason) throw error;
      }
    }
  }

  /** Raises the fence, and finds the value that an earlier try has committed. */
  async #enter(query: Query, find: "claim" | "read"): Promise<{ proof: Proof; found?: string }> {
    const { lease } = this.site.state;
    const { lease_epoch: epoch, lease_ttl_ms: leaseMs } = lease.task;
    const fence = { execution: keyOf(lease), epoch, leaseMs, key: this.next.step.journalKey() };
    const proof = new Proof(this.db.dialect, query, fence);
    if (!(await proof.begin()))
      this.#misuse("the connection did not begin a transaction; run BEGIN and all queries on one connection");

    let found: string | undefined;
    try {
      if (await proof.raiseFence()) found = await proof[find]();
      else lease.cancel("lease_lost");
    } catch (error) {
      if (!isCausedBy(error, /42P01|no such table/)) throw error;
      this.#misuse("the tables that transact needs are missing; call createTables once");
    }
    if (found === undefined) lease.signal.throwIfAborted();
    return { proof, found };
  }

  /** Runs the body, and records its value. */
  async #apply(tx: Tx, proof: Proof): Promise<NewEntry> {
    const { lease } = this.site.state;
    const value = encodeValue(this.site, await this.#callBody(tx, proof)) ?? "null";
    // After a cancel it rolls back, which needs no undo.
    lease.signal.throwIfAborted();
    signalOf(this.next.body).throwIfAborted();
    if (typeof value !== "string") throw refused("transact stores JSON, so it cannot return bytes");
    if (!(await proof.isInTransaction())) {
      if (await proof.isRolledBack()) throw refused(`the step's changes were rolled back: ${RULE}`);
      const problem = "committed before its result was stored, so the two are not saved atomically";
      lease.log.warn(`Step ${JSON.stringify(this.site.name)} ${problem}: ${RULE}.`);
    }

    const entry = await resultEntry(this.site, value, this.options);
    await proof.record(value);
    // The step may have timed out meanwhile.
    this.next.body.signal?.throwIfAborted();
    return entry;
  }

  async #callBody(tx: Tx, proof: Proof): Promise<unknown> {
    const { step, body } = this.next;
    // A body that calls a step never ends, and would hold the transaction.
    const abandoned = new Promise((_, reject) => (body.abandon = () => reject(new Error("steps are misused"))));
    const call = async () => await this.work(tx, step);
    try {
      return await Promise.race([abandoned, call()]);
    } catch (error) {
      // SQLite may roll back by itself after these errors.
      if (error instanceof Permanent || isCausedBy(error, /disk is full|disk I\/O error/)) throw error;
      // The error is ordinary unless the body has ended the transaction. An aborted transaction or a broken connection
      // cannot tell, which is safe: if the body has committed, the next try finds the proof without a result.
      if (await proof.isInTransaction().catch(() => true)) throw error;
      throw refused(`${RULE}. A retry could repeat changes, so this error is final: ${messageOf(error)}`);
    }
  }

  /** Returns the entry for the result that an earlier try has committed. */
  async #adopt(value: string): Promise<NewEntry> {
    if (isMark(value)) throw refused(`an earlier try committed without storing a result: ${RULE}, and ${RENAME}`);
    await decode(value, this.options.returns, "the result stored in leasehold_steps").catch((error) =>
      this.#misuse(`${messageOf(error)}; ${RENAME}`),
    );
    return resultEntry(this.site, value, this.options);
  }

  /**
   * Finds out whether a commit without a response has succeeded. Locking the fence waits for one that is still in
   * flight.
   */
  async #lookAgain(error: unknown): Promise<NewEntry> {
    const { lease } = this.site.state;
    const read = async (_: Tx, query: Query) => (await this.#enter(query, "read")).found;
    for (let looks = 0; ; looks++, await pause(1000, lease.signal)) {
      const look = await this.db.transaction(read).catch((error: unknown) => ({ error }));
      if (typeof look === "string") return this.#adopt(look);
      // The next run looks again, maybe with a connection that works.
      if (look && looks * 1000 >= lease.task.lease_ttl_ms) lease.cancel("lease_lost");
      if (look === undefined || lease.reason || this.site.state.isMisused) throw error;
      if (looks === 0)
        lease.log.warn(`Cannot tell yet whether the step committed, and will check again: ${messageOf(look.error)}`);
    }
  }

  #misuse(reason: string): never {
    this.site.misuse(reason);
    throw new Error(reason);
  }
}
