// Creates and cleans up the two tables that `steps.transact` needs in the application's database.
//
// `leasehold_steps` has the result of each committed step, so that a retry does not apply its changes again.
// `leasehold_fences` has the highest lease epoch that has written for each execution, which shuts out a worker that has
// lost its lease.
import type { Client } from "../client/client.js";
import { isRefused } from "../core/errors.js";
import { type Database, inDialect } from "./drivers.js";

const DAY_MS = 86_400_000;

/** Creates the tables that `steps.transact` needs, unless they exist. */
export async function createTables(db: Database<unknown>): Promise<void> {
  await db.transaction(async (_, query) => {
    const run = inDialect(db.dialect, query);
    // The lock keeps two processes from creating the tables at once. Its function returns `void`, which Prisma cannot
    // read.
    if (db.dialect === "postgres") await run("SELECT 1 AS locked FROM pg_advisory_xact_lock(7810756276994469748)");
    await run(
      "CREATE TABLE IF NOT EXISTS leasehold_fences (execution TEXT NOT NULL PRIMARY KEY, epoch BIGINT NOT NULL)",
    );
    await run(`CREATE TABLE IF NOT EXISTS leasehold_steps
      (key TEXT NOT NULL, execution TEXT NOT NULL, value TEXT NOT NULL, PRIMARY KEY (execution, key))`);
  });
}

/** Deletes the rows of executions that completed a day ago or were removed. Returns the number of those executions. */
export async function prune(client: Client, db: Database<unknown>): Promise<number> {
  const { server_time_ms: now } = await client.call("server_time_ms", {});
  const page = "SELECT execution FROM leasehold_fences WHERE execution > $1 ORDER BY execution LIMIT 256";
  let count = 0;
  let after = "";
  for (;;) {
    const rows = await db.transaction((_, query) => inDialect(db.dialect, query)(page, after));
    if (rows.length === 0) return count;
    for (const row of rows) {
      after = row.execution as string;
      if (!(await isOver(client, after, now))) continue;
      await db.transaction(async (_, query) => {
        for (const table of ["leasehold_fences", "leasehold_steps"]) {
          await inDialect(db.dialect, query)(`DELETE FROM ${table} WHERE execution = $1`, after);
        }
      });
      count++;
    }
  }
}

/**
 * Returns true if an execution's rows are no longer needed. `execution` is `ID@CREATED_AT`. Another creation time means
 * that the execution was deleted and its id used again.
 */
async function isOver(client: Client, execution: string, now: number): Promise<boolean> {
  const [id = "", createdAt] = execution.split("@");
  try {
    const { created_at_ms, public_state, completed_at_ms } = await client.execution(id).status();
    const isOld = public_state === "completed" && (completed_at_ms ?? now) <= now - DAY_MS;
    return isOld || created_at_ms !== Number(createdAt);
  } catch (error) {
    if (isRefused(error, "execution_not_found")) return true;
    throw error;
  }
}
