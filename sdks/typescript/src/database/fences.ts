// The two tables in the application's database by which a step's transaction commits at most once.
import type { Client } from "../client/client.js";
import { isRefused } from "../core/errors.js";
import { type Database, type Dialect, inDialect, type Query } from "./drivers.js";

const DAY_MS = 86_400_000;

/** Creates the tables that `steps.transact` needs, unless they exist. */
export async function createTables(db: Database<unknown>): Promise<void> {
  await db.transaction(async (_, query) => {
    const run = inDialect(db.dialect, query);
    // Two creates at once would collide.
    if (db.dialect === "postgres") await run("SELECT pg_advisory_xact_lock(7810756276994469748)");
    await run(
      "CREATE TABLE IF NOT EXISTS leasehold_fences (execution TEXT NOT NULL PRIMARY KEY, epoch BIGINT NOT NULL)",
    );
    await run(`CREATE TABLE IF NOT EXISTS leasehold_steps
      (key TEXT NOT NULL, execution TEXT NOT NULL, value TEXT NOT NULL, PRIMARY KEY (execution, key))`);
  });
}

export interface Fence {
  /** The id, `@` and the time of creation, because an id may return. */
  execution: string;
  epoch: number;
  leaseMs: number;
  key: string;
}

/** Raises the execution's fence, and reads the step's value. Returns none if a later lease has been here. */
export async function enter(dialect: Dialect, query: Query, fence: Fence): Promise<{ value?: string } | undefined> {
  const run = inDialect(dialect, query);
  if (dialect === "postgres") {
    const limit = String(Math.min(fence.leaseMs, 2 ** 31 - 1));
    await run("SELECT set_config('idle_in_transaction_session_timeout', $1, true)", limit);
  }
  const raise = `INSERT INTO leasehold_fences (execution, epoch) VALUES ($1, $2) ON CONFLICT (execution)
    DO UPDATE SET epoch = excluded.epoch WHERE leasehold_fences.epoch <= excluded.epoch RETURNING epoch`;
  if ((await run(raise, fence.execution, fence.epoch)).length === 0) return undefined;
  const [row] = await run(
    "SELECT value FROM leasehold_steps WHERE execution = $1 AND key = $2",
    fence.execution,
    fence.key,
  );
  return { value: row?.value as string | undefined };
}

export async function record(dialect: Dialect, query: Query, fence: Fence, value: string): Promise<void> {
  const insert = "INSERT INTO leasehold_steps (key, execution, value) VALUES ($1, $2, $3)";
  await inDialect(dialect, query)(insert, fence.key, fence.execution, value);
}

/** Deletes the rows of executions that completed a day ago or were removed. Returns the number of those executions. */
export async function prune(client: Client, db: Database<unknown>): Promise<number> {
  const { server_time_ms: now } = await client.call("server_time_ms", {});
  const page = "SELECT execution FROM leasehold_fences WHERE execution > $1 ORDER BY execution LIMIT 256";
  for (let [count, after] = [0, ""]; ;) {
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
