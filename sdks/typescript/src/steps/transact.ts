// Runs a step in the application's transaction. Its changes and the proof of its result commit together.
import { decode } from "../core/codec.js";
import { messageOf, Permanent } from "../core/errors.js";
import { pause } from "../core/time.js";
import type { Database, Query } from "../database/drivers.js";
import { enter, type Fence, record } from "../database/fences.js";
import { keyOf } from "./cache.js";
import { encodeValue, resultEntry, type RunOptions, type Step, type Try } from "./run.js";
import { RENAME, type Site } from "./site.js";
import type { NewEntry } from "./state.js";

export async function transact<Tx, T>(
  site: Site,
  { step, body }: Try,
  db: Database<Tx>,
  work: (tx: Tx, step: Step) => unknown,
  options: RunOptions<T>,
): Promise<NewEntry> {
  const { lease } = site.state;
  const { lease_epoch: epoch, lease_ttl_ms: leaseMs } = lease.task;
  const fence: Fence = { execution: keyOf(lease), epoch, leaseMs, key: step.key() };
  const misuse = (reason: string): never => {
    site.misuse(reason);
    throw new Error(reason);
  };
  if (typeof db?.transaction !== "function") misuse("give it postgres(pool) or sqlite(db)");

  /** Raises the fence, and returns the value that an earlier try has committed. */
  const begin = async (query: Query) => {
    const entered = await enter(db.dialect, query, fence).catch((error: unknown) => {
      const isMissing = /42P01|no such table/.test(`${(error as { code?: string }).code} ${messageOf(error)}`);
      if (isMissing) misuse("the database lacks the tables of transact; call createTables once");
      throw error;
    });
    if (!entered) lease.cancel("lease_lost");
    if (entered?.value === undefined) lease.signal.throwIfAborted();
    return entered?.value;
  };
  const adopt = async (value: string) => {
    await decode(value, options.returns, "its row").catch((error: unknown) => misuse(`${messageOf(error)}; ${RENAME}`));
    return resultEntry(site, value, options);
  };

  let isCommitting = false;
  try {
    return await db.transaction(async (tx, query) => {
      const found = await begin(query);
      let entry = found === undefined ? undefined : await adopt(found);
      if (!entry) {
        // A body that calls a step never ends, and would hold the transaction.
        const abandoned = new Promise((_, reject) => (body.abandon = () => reject(new Error("steps are misused"))));
        const call = async () => await work(tx, step);
        const value = encodeValue(await Promise.race([abandoned, call()])) ?? "null";
        lease.signal.throwIfAborted();
        if (typeof value !== "string") throw new Permanent("the value is no JSON", { category: "step_refused" });
        entry = await resultEntry(site, value, options);
        await record(db.dialect, query, fence, value);
      }
      isCommitting = true;
      return entry;
    });
  } catch (error) {
    if (!isCommitting) throw error;
    // The commit may have landed. The fence waits for one that is in flight.
    for (let looks = 0; ; looks++, await pause(1000, lease.signal)) {
      const look = await db.transaction((_, query) => begin(query)).catch((error: unknown) => ({ error }));
      if (typeof look === "string") return adopt(look);
      // The next run looks again, maybe with a connection that works.
      if (look && looks * 1000 >= leaseMs) lease.cancel("lease_lost");
      if (look === undefined || lease.reason || site.state.isMisused) throw error;
      if (looks === 0) lease.log.warn(`The outcome of a commit is unknown; looking again: ${messageOf(look.error)}`);
    }
  }
}
