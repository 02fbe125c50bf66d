// The adapters on the real libraries. tsc checks that a body gets the library's own type of transaction.
import { PrismaPg } from "@prisma/adapter-pg";
import { drizzle } from "drizzle-orm/node-postgres";
import { pgTable, text } from "drizzle-orm/pg-core";
import { drizzle as drizzleJs } from "drizzle-orm/postgres-js";
import { drizzle as drizzleSqlite } from "drizzle-orm/sqlite-proxy";
import knex, { type Knex } from "knex";
import {
  Client,
  createTables,
  type Database,
  fromDrizzle,
  fromKnex,
  fromPrisma,
  prune,
  type Transaction,
} from "leasehold";
import pg from "pg";
import postgresJs from "postgres";
import { describe, expect, expectTypeOf, onTestFinished, test } from "vitest";
import { database, engine, serve, worker } from "../test/rig.js";
import { PrismaClient } from "./generated/client.js";

interface Orm<Tx> {
  db: Database<Tx>;
  within(this: void, tx: Tx): Transaction;
  insert(this: void, tx: Tx, name: string): PromiseLike<unknown>;
  nest(this: void, tx: Tx, work: (inner: Tx) => Promise<unknown>): Promise<unknown>;
}

const orm = <Tx>(db: Database<Tx>, rest: Omit<Orm<NoInfer<Tx>>, "db">): Orm<unknown> => ({ db, ...rest });

const table = pgTable("seats", { name: text() });

function prisma(connectionString: string) {
  const client = new PrismaClient({ adapter: new PrismaPg({ connectionString }) });
  onTestFinished(() => client.$disconnect());
  return client;
}

const orms = {
  Prisma: (url: string) =>
    orm(fromPrisma(prisma(url), { isolationLevel: "Serializable", timeout: 60_000, maxWait: 60_000 }), {
      within: (tx) => fromPrisma(tx),
      insert: (tx, name) => tx.seats.create({ data: { name } }),
      nest: (tx, work) => tx.$transaction(work),
    }),
  "extended Prisma": (url: string) =>
    orm(fromPrisma(prisma(url).$extends({}), { isolationLevel: "Serializable", timeout: 60_000, maxWait: 60_000 }), {
      within: (tx) => fromPrisma(tx),
      insert: (tx, name) => tx.$executeRaw`INSERT INTO seats VALUES (${name})`,
      nest: (tx, work) => tx.$transaction(work),
    }),
  "Drizzle on pg"(url: string) {
    const db = drizzle(url, { schema: { table } });
    onTestFinished(() => db.$client.on("error", () => {}).end());
    return orm(fromDrizzle(db, { isolationLevel: "serializable" }), {
      within: (tx) => fromDrizzle(tx),
      insert: (tx, name) => tx.insert(table).values({ name }),
      nest: (tx, work) => tx.transaction(work),
    });
  },
  "Drizzle on postgres.js"(url: string) {
    const db = drizzleJs(postgresJs(url, { transform: postgresJs.camel, onnotice() {} }));
    onTestFinished(() => db.$client.end({ timeout: 0 }));
    return orm(fromDrizzle(db, { isolationLevel: "serializable" }), {
      within: (tx) => fromDrizzle(tx),
      insert: (tx, name) => tx.insert(table).values({ name }),
      nest: (tx, work) => tx.transaction(work),
    });
  },
  Knex(url: string) {
    const db = knex({ client: "pg", connection: url });
    onTestFinished(() => db.destroy());
    expectTypeOf(fromKnex(db)).toEqualTypeOf<Database<Knex.Transaction>>();
    return orm(fromKnex(db, { isolationLevel: "serializable" }), {
      within: (tx) => fromKnex(tx),
      insert: (tx, name) => tx("seats").insert({ name }),
      nest: (tx, work) => tx.transaction(work),
    });
  },
};

async function application(open: (url: string) => Orm<unknown>) {
  const { url, pool } = await database();
  await pool.query("CREATE TABLE seats (name TEXT)");
  const seats = async () => (await pool.query<{ name: string }>("TABLE seats ORDER BY 1")).rows.map((row) => row.name);
  return { url, pool, seats, ...open(url) };
}

/** Submits one step with this body to a new server. */
async function book<Tx>(db: Database<Tx>, body: (tx: Tx, retryCount: number) => PromiseLike<unknown>) {
  const e = await engine();
  e.stub("book", (_, steps) =>
    steps.transact("book", db, async (tx, { retryCount }) => (await body(tx, retryCount), `$1? try ${retryCount}`)),
  );
  await e.start(worker());
  const run = await e.client.submit("book");
  return { e, run, result: () => run.result() };
}

describe.for(Object.entries(orms))("%s", ([library, open]) => {
  test("a body with an inner transaction fails twice, commits once, and is pruned", async () => {
    const { db, insert, nest, within, seats } = await application(open);
    await Promise.all([createTables(db), createTables(db)]);
    const { e, result } = await book(db, async (tx, retryCount) => {
      const [setting] = await within(tx).query("SELECT current_setting('transaction_isolation') AS level", []);
      await nest(tx, async (inner) => insert(inner, String(setting?.level)));
      if (retryCount < 2) throw new Error("full");
    });
    expect([await result(), await seats()]).toEqual(["$1? try 2", ["serializable"]]);
    await e.advance({ hours: 25 });
    expect(await prune(e.client, db)).toBe(1);
  });

  test.for(["leasehold_fences", "leasehold_steps"])("the lack of %s holds the execution", async (name) => {
    const { db, insert, pool } = await application(open);
    await createTables(db);
    await pool.query(`DROP TABLE ${name}`);
    const { run, result } = await book(db, (tx) => insert(tx, "a"));
    await expect(result()).rejects.toThrow(/Misuse.*call createTables/);
    expect((await run.status()).public_state).not.toBe("failed");
  });

  test.for(["IMMEDIATE", "DEFERRED"])("a conflict and a deadlock use no retry if they are %s", async (when) => {
    const { db, insert, pool, seats } = await application(open);
    await createTables(db);
    await pool.query(`CREATE FUNCTION clash() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE ''no'' USING ERRCODE = NEW.name; END';
      CREATE CONSTRAINT TRIGGER clash AFTER INSERT ON seats INITIALLY ${when}
      FOR EACH ROW WHEN (NEW.name <> 'a') EXECUTE FUNCTION clash()`);
    const names = ["40001", "40P01", "a"];
    const { result } = await book(db, (tx) => insert(tx, names.shift()!));
    expect([await result(), await seats()]).toEqual(["$1? try 0", ["a"]]);
  });

  // postgres.js 3.4 then throws an uncaught exception, also without this package.
  test.skipIf(library.endsWith("postgres.js"))("a connection that breaks in a body costs one try", async () => {
    const { db, insert, within, pool, seats } = await application(open);
    await createTables(db);
    const { result } = await book(db, async (tx, retryCount) => {
      await insert(tx, "a");
      const [backend] = await within(tx).query("SELECT pg_backend_pid() AS pid", []);
      if (retryCount === 0) await pool.query("SELECT pg_terminate_backend($1, 60000)", [backend?.pid]);
    });
    expect([await result(), await seats()]).toEqual(["$1? try 1", ["a"]]);
  });

  test("within creates an execution only by a commit", async () => {
    const { db, within, url: store } = await application(open);
    const url = await serve(`kind = "postgres"\npostgres.url = "${store}"`);
    const client = new Client({ url });
    const shipped: unknown[] = [];
    await worker({ url })
      .on("ship", (order) => shipped.push(order))
      .start();
    const submit = (tx: unknown, order: string) => client.submit("ship", order, { within: within(tx) });
    const undone = db.transaction((tx) => submit(tx, "undone").then(() => Promise.reject(new Error("no stock"))));
    await expect(undone).rejects.toThrow("no stock");
    await expect(client.submit("ship", "outside", { within: db as never })).rejects.toThrow("an open transaction");
    await (await db.transaction((tx) => submit(tx, "größe"))).result();
    expect(shipped).toEqual(["größe"]);
  });

  test("transact refuses an open transaction", async () => {
    const { db, within, insert } = await application(open);
    await db.transaction(async (outer) => {
      const { result } = await book(within(outer) as never, (tx) => insert(tx, "a"));
      await expect(result()).rejects.toThrow("not an open transaction");
    });
  });
});

test.for([
  ["commit", false, "try 0", ["a"]],
  ["commit", true, "this error is final", ["a"]],
  ["rollback", false, "the step's changes were rolled back", []],
] as const)("a body that calls Knex's %s runs once (throwing: %s)", async ([end, throws, outcome, rows]) => {
  const { db, insert, seats } = await application((url) => orms.Knex(url));
  await createTables(db);
  const { result } = await book(db, async (tx) => {
    await insert(tx, "a");
    await (tx as Knex.Transaction)[end]();
    if (throws) throw new Error("full");
  });
  expect([await result().catch(String), await seats()]).toEqual([expect.stringContaining(outcome), rows]);
});

test("another dialect and a single connection are refused", () => {
  expect(() => fromKnex(knex({ client: "mysql" }))).toThrow("PostgreSQL");
  expect(() => fromDrizzle(drizzleSqlite(() => Promise.resolve({ rows: [] })) as never)).toThrow("PostgreSQL");
  expect(() => fromDrizzle(drizzle(new pg.Client()))).toThrow("uses a pool");
});
