// Adapts the application's own database connection, for `pg` and SQLite. Two features need it: a submit with `within`,
// which inserts a row in the application's transaction, and `steps.transact`, which runs a step in a transaction.

export type Dialect = "postgres" | "sqlite";

export type Row = Record<string, unknown>;

/** Runs one statement and returns its rows. Parameters are `$1` on PostgreSQL and `?` on SQLite. */
export type Query = (sql: string, parameters: unknown[]) => Promise<Row[]> | Row[];

/** An open transaction, for `within`. `postgres`, `sqlite` and the adapters of ORMs make one. */
export interface Transaction {
  /** Selects the SQL that `query` gets. */
  dialect: Dialect;
  /** Runs a statement on the connection of this transaction. */
  query: Query;
  /** The schema of the server's tables on PostgreSQL. The default is `leasehold`. */
  schema?: string;
}

/** A database that opens transactions. `Tx` is what the body of `steps.transact` gets. */
export interface Database<Tx> {
  /** Selects the SQL that `query` gets. */
  dialect: Dialect;
  /** Commits if `work` resolves, and otherwise rolls back. On SQLite it begins with `BEGIN IMMEDIATE`. */
  transaction<T>(work: (tx: Tx, query: Query) => Promise<T>): Promise<T>;
}

/** A client of `pg`. */
export interface PostgresClient {
  query(sql: string, parameters?: unknown[]): Promise<{ rows: Row[] }>;
}

interface PooledClient extends PostgresClient {
  release(destroy?: boolean): void;
  on(event: "error", listener: () => void): unknown;
  off(event: "error", listener: () => void): unknown;
}

/** A pool of `pg`. TypeScript infers from the last overload, so both are named. */
export interface PostgresPool<Client> {
  readonly totalCount: number;
  connect(): Promise<Client>;
  connect(callback: never): void;
}

/**
 * Adapts a pool of `pg` for `steps.transact`.
 *
 * Do not pass its transaction to an ORM, because the ORM could commit or roll back that transaction.
 */
export function postgres<Client extends PooledClient>(pool: PostgresPool<Client>): Database<Client>;
/** Adapts a client of `pg`, after its `BEGIN`, for `within`. */
export function postgres(client: PostgresClient, options?: { schema?: string }): Transaction;
export function postgres(
  given: PostgresPool<PooledClient> | PostgresClient,
  options?: { schema?: string },
): Database<PooledClient> | Transaction {
  const queryOf = (client: PostgresClient): Query => {
    return async (sql, parameters) => (await client.query(sql, parameters)).rows;
  };
  if (!("totalCount" in given)) return { dialect: "postgres", query: queryOf(given), ...options };

  return {
    dialect: "postgres",
    async transaction(work) {
      const client = await given.connect();
      // Without a listener, a connection that breaks between two statements would end the process.
      let isBroken = false;
      const broke = () => void (isBroken = true);
      client.on("error", broke);
      try {
        await client.query("BEGIN");
        const value = await work(client, queryOf(client));
        await client.query("COMMIT");
        return value;
      } catch (error) {
        await client.query("ROLLBACK").catch(broke);
        throw error;
      } finally {
        client.release(isBroken);
        if (!isBroken) client.off("error", broke);
      }
    },
  };
}

/** A connection of `node:sqlite`, `better-sqlite3` or `libsql`. */
export interface SqliteConnection {
  exec(sql: string): unknown;
  prepare(sql: string): { all(...parameters: never[]): unknown; run(...parameters: never[]): unknown };
}

/** The last transaction of each connection. A connection has one at a time. */
const turns = new WeakMap<SqliteConnection, Promise<unknown>>();

/** Adapts a connection for `within` and for `steps.transact`. Give the latter a connection that nothing else uses. */
export function sqlite<Db extends SqliteConnection>(db: Db): Database<Db> & Transaction {
  const query: Query = (sql, parameters) => {
    const statement = db.prepare(sql);
    if (/^SELECT|^PRAGMA| RETURNING /.test(sql)) return statement.all(...(parameters as never[])) as Row[];
    statement.run(...(parameters as never[]));
    return [];
  };

  async function transact<T>(work: (tx: Db, query: Query) => Promise<T>): Promise<T> {
    db.exec("BEGIN IMMEDIATE");
    try {
      const value = await work(db, query);
      db.exec("COMMIT");
      return value;
    } catch (error) {
      try {
        db.exec("ROLLBACK");
      } catch {
        // SQLite has rolled back by itself, and the first error says why.
      }
      throw error;
    }
  }

  return {
    dialect: "sqlite",
    query,
    transaction(work) {
      const begin = () => transact(work);
      const turn = (turns.get(db) ?? Promise.resolve()).then(begin, begin);
      turns.set(db, turn);
      return turn;
    },
  };
}

/** Wraps a `Query` so that it takes `$1`, `$2` and so on in both dialects. Each must occur once, and in order. */
export function inDialect(dialect: Dialect, query: Query): (sql: string, ...parameters: unknown[]) => Promise<Row[]> {
  return async (sql, ...parameters) => query(dialect === "sqlite" ? sql.replace(/\$\d/g, "?") : sql, parameters);
}
