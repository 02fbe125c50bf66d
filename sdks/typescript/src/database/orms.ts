// Adapts Prisma, Drizzle and Knex on PostgreSQL, without importing them.
//
// A client becomes only a `Database`, because a create on it would commit at once. An open transaction becomes only
// a `Transaction`, because a step inside it would be a savepoint, and could be rolled back after its result is stored.
//
// A `Database` serves `steps.transact`, and a `Transaction` serves a submit with `within`.
import type { EventEmitter } from "node:events";
import type { Database, Query, Row, Transaction } from "./drivers.js";

/** The options of a transaction that is adapted for `within`. */
export type Within = Pick<Transaction, "schema">;

type Begin<Tx, Options> = (work: (tx: Tx) => Promise<unknown>, options?: Options) => Promise<unknown>;

const dialect = "postgres";

function demandPostgres(holds: boolean, adapter: string): void {
  if (!holds) throw new TypeError(`${adapter} needs a PostgreSQL client; for SQLite, use sqlite(connection)`);
}

interface Prisma {
  $queryRawUnsafe(sql: string, ...parameters: unknown[]): PromiseLike<unknown>;
}

interface PrismaClient<Tx, Options> extends Prisma {
  $connect: unknown;
  $transaction: Begin<Tx, Options>;
}

/**
 * Adapts a client for `steps.transact`. The options are those of `$transaction`, such as its `timeout`.
 *
 * It supports Prisma 7 on PostgreSQL. Your body gets Prisma's own transaction, so nested transactions become
 * savepoints. Prisma's `timeout` and `maxWait` apply, so raise them for long bodies.
 */
export function fromPrisma<Tx, Options>(client: PrismaClient<Tx, Options>, options?: NoInfer<Options>): Database<Tx>;
/** Adapts the argument of `$transaction`'s callback for `within`. */
export function fromPrisma(tx: Prisma, options?: Within): Transaction;
export function fromPrisma(given: Prisma, options?: Within): Database<Prisma> | Transaction {
  const client = given as PrismaClient<Prisma, unknown> & { _activeProvider?: string };
  demandPostgres((client._activeProvider ?? "postgresql") === "postgresql", "fromPrisma");
  const queryOf = (tx: Prisma): Query => {
    return async (sql, parameters) => (await tx.$queryRawUnsafe(sql, ...parameters)) as Row[];
  };
  // Prisma's transaction object lacks `$connect`, which tells it from the client.
  if (!client.$connect) return { dialect, query: queryOf(given), ...options };
  return { dialect, transaction: (work) => client.$transaction((tx) => work(tx, queryOf(tx)), options) as never };
}

interface Drizzle<Tx, Options> {
  _: { session: object };
  transaction: Begin<Tx, Options>;
}

/** Runs a statement that is a text. `execute` takes parameters only by Drizzle's own `sql`. */
interface DrizzleSession {
  client?: Partial<EventEmitter> & { connectionParameters?: unknown };
  prepareQuery(query: { sql: string; params: unknown[] }): { execute(): Promise<Row[] | { rows: Row[] }> };
}

type AnyDrizzle = Drizzle<unknown, never>;

const ignore = () => {};

/** Adapts the argument of `transaction`'s callback for `within`. */
export function fromDrizzle(tx: AnyDrizzle & { rollback(): never }, options?: Within): Transaction;
/**
 * Adapts a database for `steps.transact`. The options are those of `transaction`.
 *
 * It supports Drizzle 0.45 on PostgreSQL. Your body gets Drizzle's own transaction, so nested transactions become
 * savepoints. Prefer a `pg` pool. postgres.js 3.4 crashes the process if a connection breaks during a transaction, and
 * a transaction that is idle for one lease period breaks its connection.
 */
export function fromDrizzle<Tx, Options>(db: Drizzle<Tx, Options>, options?: NoInfer<Options>): Database<Tx>;
export function fromDrizzle(given: AnyDrizzle, options?: Within): Database<unknown> | Transaction {
  // Only Drizzle's PostgreSQL databases have this method.
  demandPostgres("selectDistinctOn" in given, "fromDrizzle");
  const sessionOf = (db: unknown) => (db as AnyDrizzle)._.session as DrizzleSession;
  const queryOf = (tx: unknown): Query => {
    return async (sql, params) => {
      const result = await sessionOf(tx).prepareQuery({ sql, params }).execute();
      return Array.isArray(result) ? result : result.rows;
    };
  };

  if ("rollback" in given) return { dialect, query: queryOf(given), ...options };
  if (sessionOf(given).client?.connectionParameters) {
    throw new TypeError(
      "fromDrizzle needs a database that uses a pool, because concurrent steps on one client would share a transaction",
    );
  }
  return {
    dialect,
    transaction(work) {
      const run = (tx: unknown) => {
        // Without a listener, a broken connection of `pg` ends the process. Its next statement fails in any case.
        sessionOf(tx).client?.off?.("error", ignore).on?.("error", ignore);
        return work(tx, queryOf(tx));
      };
      return given.transaction(run, options as never) as never;
    },
  };
}

interface Knex {
  client: { dialect: string };
  isTransaction?: boolean;
  raw(sql: string, parameters: never): PromiseLike<unknown>;
}

interface KnexTransaction extends Knex {
  executionPromise: Promise<unknown>;
  isCompleted(): boolean;
}

interface KnexClient<Tx, Options> extends Knex {
  transaction: Begin<Tx, Options>;
}

/** Adapts a transaction for `within`. */
export function fromKnex(tx: KnexTransaction, options?: Within): Transaction;
/**
 * Adapts an instance for `steps.transact`. The options are those of `transaction`.
 *
 * It supports Knex 3 on PostgreSQL. Your body gets Knex's own transaction, so nested transactions become savepoints.
 */
export function fromKnex<Tx, Options>(knex: KnexClient<Tx, Options>, options?: NoInfer<Options>): Database<Tx>;
export function fromKnex(given: Knex, options?: Within): Database<Knex> | Transaction {
  demandPostgres(given.client?.dialect === "postgresql", "fromKnex");
  const run = async (on: Knex, sql: string, parameters: unknown[]) =>
    ((await on.raw(sql.replace(/\$\d+/g, "?"), parameters as never)) as { rows: Row[] }).rows;
  if (given.isTransaction) return { dialect, query: (...statement) => run(given, ...statement), ...options };
  // If the body itself commits or rolls back, Knex returns the connection to the pool. The queries that find out which
  // of the two it did must then use another connection.
  const queryOf = (tx: KnexTransaction): Query => {
    return async (...statement) => {
      if (!tx.isCompleted()) return run(tx, ...statement);
      await Promise.allSettled([tx.executionPromise]);
      return run(given, ...statement);
    };
  };
  return {
    dialect,
    async transaction<T>(work: (tx: Knex, query: Query) => Promise<T>) {
      let worked!: Promise<T>;
      const knex = given as KnexClient<KnexTransaction, unknown>;
      // Such a commit or rollback also settles Knex's promise before the work has ended, so the work is awaited too.
      await knex.transaction((tx) => (worked = work(tx, queryOf(tx))), { ...options }).finally(() => worked);
      return worked;
    },
  };
}
