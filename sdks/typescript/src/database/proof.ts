// The statements by which one transaction proves that a step has committed.
//
// The step's row is inserted before the body with a mark, and gets its value afterwards. Both are upserts: under
// SERIALIZABLE a read locks a page of the index, and unrelated steps would conflict. Others see the mark only if
// the body has committed by itself. It is no JSON, so no worker takes it for a result.
import { messageOf } from "../core/errors.js";
import { type Dialect, inDialect, type Query } from "./drivers.js";

export interface Fence {
  /** The id, `@` and the time of creation, because an id may return. */
  execution: string;
  epoch: number;
  leaseMs: number;
  key: string;
}

const MARK = "unfinished ";
const TRANSACTION_ID = "txid_current()::text AS id";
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

  /** Notes the open transaction. Returns false if there is none. */
  async begin(): Promise<boolean> {
    if (this.dialect === "postgres") {
      const limit = `SELECT set_config('idle_in_transaction_session_timeout', $1, true), ${TRANSACTION_ID}`;
      this.#transactionId = (await this.#run(limit, String(Math.min(this.fence.leaseMs, 2 ** 31 - 1))))[0]?.id;
      return this.isInTransaction();
    }
    const isOutside = await this.#succeeds("BEGIN", /within a transaction/);
    await this.#run(isOutside ? "ROLLBACK" : "SAVEPOINT leasehold_step");
    return !isOutside;
  }

  /** Returns true if the transaction of `begin` is still open. On SQLite it can be called once. */
  async isInTransaction(): Promise<boolean> {
    if (this.dialect === "sqlite") return this.#succeeds("RELEASE leasehold_step", /no such savepoint/);
    return (await this.#run(`SELECT ${TRANSACTION_ID}`))[0]?.id === this.#transactionId;
  }

  /** Raises the execution's fence, and locks it. Returns false if a later lease has been here. */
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

  async isRolledBack(): Promise<boolean> {
    if (this.dialect === "sqlite") return (await this.read()) !== this.#mark;
    const [row] = await this.#run("SELECT txid_status($1::text::bigint) AS status", this.#transactionId);
    return row?.status !== "committed";
  }

  async record(value: string): Promise<void> {
    await this.#upsert(value, "excluded.value");
  }

  #upsert(value: string, onConflict: string) {
    const insert = `INSERT INTO ${this.#table} AS step (key, execution, value) VALUES ($1, $2, $3)`;
    const update = this.#upserts ? ` ON CONFLICT (execution, key) DO UPDATE SET value = ${onConflict}` : "";
    return this.#run(insert + update, this.fence.key, this.fence.execution, value);
  }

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
