// The SQL with which `steps.transact` stores a step's result in the same transaction as its changes. That row proves to
// a later try that the step has committed, so the changes are made exactly once.
//
// The row is inserted before the body with a *mark* as its value, and gets the result afterwards. Both statements are
// upserts, because under SERIALIZABLE a read locks a page of the index, and unrelated steps would conflict. Others see
// the mark only if the body has committed by itself. The mark is not JSON, so no worker takes it for a result.
import { messageOf } from "../core/errors.js";
import { type Dialect, inDialect, type Query } from "./drivers.js";

/** Identifies a step, and the lease under which it runs. */
export interface Fence {
  /** The id, `@` and the time of creation, because an id can be used again after its execution is deleted. */
  execution: string;
  /** The epoch of the lease, which grows with each claim. */
  epoch: number;
  leaseMs: number;
  /** The step's key. */
  key: string;
}

const MARK = "unfinished ";
const TRANSACTION_ID = "txid_current()::text AS id";
/** Columns that tell whether this role may update `leasehold_steps`, and in which schema that table is. */
const TABLE_FACTS = `has_table_privilege('leasehold_steps', 'UPDATE') AS upserts,
  (SELECT relnamespace::regnamespace::text FROM pg_class WHERE oid = 'leasehold_steps'::regclass) AS schema`;

export const isMark = (value: string): boolean => value.startsWith(MARK);

/** Returns true if an error or one of its causes has such a code or message. An ORM wraps the driver's error. */
export function isCausedBy(error: unknown, pattern: RegExp, depth = 8): boolean {
  const { code, cause } = Object(error) as { code?: unknown; cause?: unknown };
  if (pattern.test(String(code)) || pattern.test(messageOf(error))) return true;
  return cause !== undefined && depth > 0 && isCausedBy(cause, pattern, depth - 1);
}

export class Proof {
  readonly #run: ReturnType<typeof inDialect>;
  /** Is unique to this try, so that `claim` can tell its own mark from an earlier try's. */
  readonly #mark = MARK + crypto.randomUUID();
  /** Gains its schema before the body, which may change the search path. */
  #table = "leasehold_steps";
  /** False for a role without UPDATE on that table. It reads and inserts, and leaves no mark. */
  #upserts = true;
  #transactionId?: unknown;

  constructor(
    private readonly dialect: Dialect,
    query: Query,
    private readonly fence: Fence,
  ) {
    this.#run = inDialect(dialect, query);
  }

  /**
   * Remembers the open transaction, for `isInTransaction`. Returns false if there is none. On PostgreSQL it also limits
   * the idle time to one lease, so that a frozen worker does not keep its locks.
   */
  async begin(): Promise<boolean> {
    if (this.dialect === "postgres") {
      const limit = `SELECT set_config('idle_in_transaction_session_timeout', $1, true), ${TRANSACTION_ID}`;
      this.#transactionId = (await this.#run(limit, String(Math.min(this.fence.leaseMs, 2 ** 31 - 1))))[0]?.id;
      return this.isInTransaction();
    }
    // SQLite refuses `BEGIN` inside a transaction, which shows that one is open.
    const isOutside = await this.#succeeds("BEGIN", /within a transaction/);
    await this.#run(isOutside ? "ROLLBACK" : "SAVEPOINT leasehold_step");
    return !isOutside;
  }

  /** Returns true if the transaction of `begin` is still open. On SQLite it can be called once. */
  async isInTransaction(): Promise<boolean> {
    if (this.dialect === "sqlite") return this.#succeeds("RELEASE leasehold_step", /no such savepoint/);
    return (await this.#run(`SELECT ${TRANSACTION_ID}`))[0]?.id === this.#transactionId;
  }

  /** Stores this lease's epoch in the execution's row, and so locks it. Returns false if that row has a later epoch. */
  async raiseFence(): Promise<boolean> {
    const columns = this.dialect === "postgres" ? TABLE_FACTS : "epoch";
    const raise = `INSERT INTO leasehold_fences (execution, epoch) VALUES ($1, $2) ON CONFLICT (execution)
      DO UPDATE SET epoch = excluded.epoch WHERE leasehold_fences.epoch <= excluded.epoch RETURNING ${columns}`;
    const [row] = await this.#run(raise, this.fence.execution, this.fence.epoch);
    if (typeof row?.schema === "string") this.#table = `${row.schema}.leasehold_steps`;
    this.#upserts = row?.upserts !== false;
    return row !== undefined;
  }

  /** Returns the content of the step's row. */
  async read(): Promise<string | undefined> {
    const select = `SELECT value FROM ${this.#table} WHERE execution = $1 AND key = $2`;
    return (await this.#run(select, this.fence.execution, this.fence.key))[0]?.value as string | undefined;
  }

  /** As `read`, but inserts the mark if there is no row. */
  async claim(): Promise<string | undefined> {
    if (!this.#upserts) return this.read();
    const [row] = await this.#upsert(this.#mark, "step.value RETURNING value");
    return row?.value === this.#mark ? undefined : (row?.value as string);
  }

  /**
   * Once the body has ended the transaction itself, returns true if it has rolled back, and false if it has committed.
   */
  async isRolledBack(): Promise<boolean> {
    if (this.dialect === "sqlite") return (await this.read()) !== this.#mark;
    const [row] = await this.#run("SELECT txid_status($1::text::bigint) AS status", this.#transactionId);
    return row?.status !== "committed";
  }

  /** Replaces the mark with the step's result. */
  async record(value: string): Promise<void> {
    await this.#upsert(value, "excluded.value");
  }

  #upsert(value: string, onConflict: string) {
    const insert = `INSERT INTO ${this.#table} AS step (key, execution, value) VALUES ($1, $2, $3)`;
    const update = this.#upserts ? ` ON CONFLICT (execution, key) DO UPDATE SET value = ${onConflict}` : "";
    return this.#run(insert + update, this.fence.key, this.fence.execution, value);
  }

  /** Runs a statement as a probe. Returns false for the expected error, and throws any other. */
  async #succeeds(sql: string, refusal: RegExp): Promise<boolean> {
    try {
      await this.#run(sql);
      return true;
    } catch (error) {
      if (isCausedBy(error, refusal)) return false;
      throw error;
    }
  }
}
