import { join } from "node:path";
import { Client, createTables, type Database, Permanent, postgres, prune, type Query, sqlite } from "leasehold";
import Sqlite from "libsql";
import { describe, expect, onTestFinished, test } from "vitest";
import { database, engine, folder, serve, signal, until, worker } from "./rig.js";

function open(file: string) {
  const db = new Sqlite(file, { timeout: 60_000 });
  onTestFinished(() => void db.close());
  return db;
}

/** A database whose bodies get a function that runs statements. */
async function application(dialect: string) {
  const inner: Database<unknown> =
    dialect === "postgres" ? postgres((await database()).pool) : sqlite(open(join(folder(), "app.db")));
  const db: Database<Query> = { ...inner, transaction: (work) => inner.transaction((_, query) => work(query, query)) };
  const sql = (text: string) => db.transaction(async (query) => query(text, []));
  await sql("CREATE TABLE seats (name TEXT)");
  return { db, sql, seats: async () => (await sql("SELECT name FROM seats ORDER BY name")).map((row) => row.name) };
}

function startingWith(db: Database<Query>, statement: string): Database<Query> {
  return { ...db, transaction: (work) => db.transaction(async (tx) => (await tx(statement, []), work(tx, tx))) };
}

describe.for(["postgres", "sqlite"])("transact on %s", (dialect) => {
  test("a body commits once: after a failed try, a lost commit and a lost answer", async () => {
    const e = await engine();
    const { db, sql, seats } = await application(dialect);
    await Promise.all([createTables(db), createTables(db)]);
    let tries = 0;
    let fault = "";
    const faulty: Database<Query> = {
      dialect: db.dialect,
      async transaction(work) {
        const value = await db.transaction(async (tx, query) => {
          const value = await work(tx, query);
          if (fault === "commit") throw new Error(`lost ${[fault, (fault = "")][0]}`);
          return value;
        });
        if (fault === "answer") throw new Error(`lost ${[fault, (fault = "")][0]}`);
        return value;
      },
    };
    const w = worker().on("book", async (_, steps) => {
      const book = async (query: Query) => {
        await query(`INSERT INTO seats VALUES ('try ${++tries}')`, []);
        if (tries === 1) throw new Error("full");
        fault = tries === 2 ? "commit" : "answer";
        return tries;
      };
      return await steps.transact("book", faulty, book);
    });
    await e.start(w);
    const run = await e.client.submit("book");
    expect([await run.result(), await seats()]).toEqual([3, ["try 3"]]);
    expect((await run.steps()).flatMap(({ reason }) => reason?.split("\n")[0] ?? [])).toEqual([
      "Error: full",
      "Error: lost commit",
    ]);
    await sql("INSERT INTO leasehold_fences VALUES ('{fp:0}:01234567-89ab-7def-8123-456789abcdef@1', 1)");
    expect(await prune(e.client, db)).toBe(1);
    await e.advance({ hours: 25 });
    expect([await prune(e.client, db), await sql("SELECT key FROM leasehold_steps")]).toEqual([1, []]);
  });

  test("a body that outlasts its last timeout rolls back", async () => {
    const e = await engine();
    const { db, seats } = await application(dialect);
    const failed = signal<unknown>();
    await createTables(db);
    const book = (query: Query) => failed.then(() => query("INSERT INTO seats VALUES ('late')", []));
    const w = worker({ grace: { milliseconds: 20 } }).on("book", async (_, steps) => {
      await steps.transact("book", db, book, { retries: 0, timeout: { milliseconds: 20 } }).catch(failed.resolve);
    });
    await e.start(w);
    await (await e.client.submit("book")).result();
    expect([await failed, await seats()]).toMatchObject([{ category: "step_timeout" }, []]);
    expect(w.lines.join()).toContain("did not finish within its timeout and the grace period");
  });

  test("a stale worker is fenced out, and its successor adopts what a stale worker has committed", async () => {
    const e = await engine();
    const { db, seats } = await application(dialect);
    await createTables(db);
    for (const isLate of [true, false]) {
      const held = signal();
      const release = signal();
      const over = signal();
      const bodies: string[] = [];
      const hold = () => (held.resolve(), release);
      const stale: Database<Query> = {
        dialect: db.dialect,
        async transaction(work) {
          if (isLate) await hold();
          const value = await db.transaction(work).finally(over.resolve);
          return isLate ? value : hold().then(() => value);
        },
      };
      let runs = 0;
      e.stub("book", (_, steps) => {
        const [name, target] = runs++ === 0 ? ["stale", stale] : ["successor", db];
        return steps.transact("book", target, async (query) => {
          bodies.push(name);
          await query(`INSERT INTO seats VALUES ('${name}')`, []);
          return name;
        });
      });
      if (isLate) await e.start(worker());
      const run = await e.client.submit("book");
      await held;
      await e.client.call("revoke_lease", { execution_id: run.id, reason: "test" });
      const winner = isLate ? "successor" : "stale";
      expect(await run.result()).toBe(winner);
      release.resolve();
      await over;
      expect(bodies).toEqual([winner]);
    }
    expect(await seats()).toEqual(["stale", "successor"]);
  });

  test("a body that ends its transaction runs once, and has a result only if its changes have committed", async () => {
    const e = await engine();
    const { db, seats } = await application(dialect);
    await createTables(db);
    const w = worker().on("book", (script, steps) =>
      steps.transact("book", db, async (query, { retryCount }) => {
        for (const line of script as string[]) {
          if (line !== "throw") await query(line.length > 1 ? line : `INSERT INTO seats VALUES ('${line}')`, []);
          else if (retryCount < 2) throw new Error("full");
        }
      }),
    );
    await e.start(w);
    const scripts = [
      ["failed", "a", "COMMIT", "throw"],
      ["failed", "b", "ROLLBACK"],
      ["failed", "c", "ROLLBACK", "BEGIN"],
      ["failed", "ROLLBACK", "d", "throw"],
      ["failed", "e", "COMMIT", "BEGIN", "SELECT missing"],
      ["completed", "f", "COMMIT"],
      ["completed", "g", "COMMIT", "BEGIN", "h"],
      ["completed", "i", "SAVEPOINT own", "j", "ROLLBACK TO own", "throw"],
    ];
    const runs = await Promise.all(scripts.map(([, ...script]) => e.client.submit("book", script)));
    for (const [at, run] of runs.entries()) expect(await run.wait(), String(scripts[at])).toBe(scripts[at]![0]);
    await runs[0]!.replay();
    await expect(runs[0]!.result()).rejects.toThrow("an earlier try committed");
    expect(await seats()).toEqual([..."adefghi"]);
    expect(w.lines.filter((line) => line.includes("committed before its result"))).toHaveLength(2);
  });

  test("an adapter without a transaction is misuse, and so are missing tables behind a wrapped error", async () => {
    const { db, seats } = await application(dialect);
    const book = async (transaction: Database<Query>["transaction"]) => {
      const e = await engine();
      const body = async (query: Query) => void (await query("INSERT INTO seats VALUES ('a')", []));
      await e.start(worker().on("book", (_, steps) => steps.transact("book", { ...db, transaction }, body)));
      return (await e.client.submit("book")).result().finally(() => e.stop());
    };
    const wrapped =
      (query: Query): Query =>
      async (sql, parameters) => {
        try {
          return await query(sql, parameters);
        } catch (cause) {
          throw new Error("Failed query", { cause });
        }
      };
    await expect(book((work) => db.transaction((tx) => work(tx, wrapped(tx))))).rejects.toThrow("call createTables");
    await createTables(db);
    const autocommit = book((work) => startingWith(db, "COMMIT").transaction(work));
    await expect(autocommit).rejects.toThrow("did not begin a transaction");
    expect(await seats()).toEqual([]);
  });

  test("missing tables are misuse, and a step in the body rolls it back", async () => {
    const first = await engine();
    const second = await engine();
    const { db, seats } = await application(dialect);
    const w = worker().on("book", (_, steps) =>
      steps.transact("book", db, async (query) => {
        await query("INSERT INTO seats VALUES ('nested')", []);
        await steps.run("inner", () => 1);
      }),
    );
    await first.start(w);
    await expect((await first.client.submit("book")).result()).rejects.toThrow("call createTables once");
    await first.stop();
    await createTables(db);
    await second.start(w);
    await expect((await second.client.submit("book")).result()).rejects.toThrow("in the body of another step");
    expect(await seats()).toEqual([]);
  });
});

test("under SERIALIZABLE, unrelated steps do not conflict, and a real conflict uses no retry", async () => {
  const e = await engine();
  const { db, sql, seats } = await application("postgres");
  await createTables(db);
  const strict = startingWith(db, "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE");
  let bodies = 0;
  let allBegun = signal();
  const w = worker().on("book", (statement, steps) => {
    const body = async (query: Query) => {
      if (++bodies === 4) allBegun.resolve();
      await allBegun;
      await query(statement as string, []);
    };
    return steps.transact("book", strict, body, { retries: 0 });
  });
  await e.start(w);
  const fourTimes = async (statement: string) => {
    bodies = 0;
    allBegun = signal();
    for (const run of await Promise.all([1, 2, 3, 4].map(() => e.client.submit("book", statement)))) await run.result();
  };
  await fourTimes("INSERT INTO seats VALUES ('a')");
  expect(bodies).toBe(4);
  await fourTimes("UPDATE seats SET name = name || '+'");
  expect(await seats()).toEqual(Array(4).fill("a++++"));
  await sql("DELETE FROM seats");
  await fourTimes("INSERT INTO seats SELECT count(*) FROM seats");
  expect(await seats()).toEqual([..."0123"]);
});

test("a body may change the search path, and no statement returns a column of the type void", async () => {
  const e = await engine();
  const { pool } = await database();
  const VOID = 2278;
  await pool.query('CREATE SCHEMA "Our app"; CREATE SCHEMA tenant; CREATE TABLE tenant.seats (name TEXT)');
  const db: Database<Query> = {
    dialect: "postgres",
    transaction: (work) =>
      postgres(pool).transaction(async (client, query) => {
        await query('SET LOCAL search_path = "Our app"', []);
        return work(query, async (sql, parameters) => {
          const { rows, fields } = await client.query<Record<string, unknown>>(sql, parameters);
          expect(fields.map((field) => field.dataTypeID)).not.toContain(VOID);
          return rows;
        });
      }),
  };
  await createTables(db);
  const body = async (query: Query) => {
    await query("SET LOCAL search_path = tenant", []);
    return (await query("INSERT INTO seats VALUES ('a') RETURNING name", [])).length;
  };
  await e.start(worker().on("book", (_, steps) => steps.transact("book", db, body)));
  await (await e.client.submit("book")).result();
  const { rows } = await pool.query('SELECT name, value FROM tenant.seats, "Our app".leasehold_steps');
  expect(rows).toEqual([{ name: "a", value: "1" }]);
});

test("a role without UPDATE on the table of steps commits", async () => {
  const e = await engine();
  const { db, sql, seats } = await application("postgres");
  await createTables(db);
  // A predefined role, because a new one would outlive the database.
  await sql("GRANT SELECT, INSERT ON seats, leasehold_steps TO pg_monitor");
  await sql("GRANT ALL ON leasehold_fences TO pg_monitor");
  const limited = startingWith(db, "SET LOCAL ROLE pg_monitor");
  const body = async (query: Query) => void (await query("INSERT INTO seats VALUES ('a')", []));
  await e.start(worker().on("book", (_, steps) => steps.transact("book", limited, body)));
  expect([await (await e.client.submit("book")).wait(), await seats()]).toEqual(["completed", ["a"]]);
});

test("a create may be the first statement of a transaction on SQLite, beside another writer", async () => {
  const file = join(folder(), "store.db");
  const e = await engine({ db: file });
  const own = sqlite(open(file));
  const other = open(file);
  other.exec("CREATE TABLE seats (name TEXT); PRAGMA busy_timeout = 0");
  const query: Query = async (sql, parameters) => {
    const rows = await own.query(sql, parameters);
    expect(() => other.exec("INSERT INTO seats VALUES ('a')")).toThrow("database is locked");
    return rows;
  };
  await own.query("BEGIN", []);
  const run = await e.client.submit("ship", 1, { within: { dialect: "sqlite", query } });
  await own.query("COMMIT", []);
  await until(() => run.status());
});

test("a connection that PostgreSQL ends in a body is a failed try, and is not used again", async () => {
  const e = await engine();
  const { pool } = await database();
  const db = postgres(pool);
  await createTables(db);
  const w = worker().on("book", (_, steps) =>
    steps.transact("book", db, async (tx, { retryCount }) => {
      const { rows } = await tx.query<{ pid: number }>("SELECT pg_backend_pid() AS pid");
      if (retryCount > 1) throw new Permanent("the connection was used again");
      if (retryCount === 0) await pool.query("SELECT pg_terminate_backend($1, 60000)", [rows[0]!.pid]);
      return retryCount;
    }),
  );
  await e.start(w);
  expect(await (await e.client.submit("book")).result()).toBe(1);
});

test.for(["postgres", "sqlite"])(
  "a create within a transaction on %s exists only after its commit",
  async (dialect) => {
    let url, within;
    if (dialect === "postgres") {
      const { pool, url: address } = await database();
      const tx = await pool.connect();
      onTestFinished(() => tx.release());
      url = await serve(`kind = "postgres"\npostgres.url = "${address}"`);
      within = postgres(tx);
      await expect(new Client().submit("ship", 1, { within: postgres(pool) as never })).rejects.toThrow("not a pool");
      const elsewhere = new Client().submit("ship", 1, { within: postgres(tx, { schema: "shop" }) });
      await expect(elsewhere).rejects.toThrow("submit after the commit");
    } else {
      const db = join(folder(), "store.db");
      url = (await engine({ db })).url;
      within = sqlite(open(db));
    }
    const client = new Client({ url });
    await worker({ url, lanes: ["post"] })
      .on("ship", (order, _steps, { tags }) => [order, tags])
      .start();
    const tags = { "shop.order": "größe" };
    const policy = { lane: "post", tags, retries: 2, backoff: { initial: { seconds: 2 } }, timeout: { hours: 1 } };
    const create = async (order: string, end: string) => {
      await within.query("BEGIN", []);
      await expect(client.submit("ship", 1, { within, tags: { order } })).rejects.toThrow(
        'invalid key "order" in tags',
      );
      await expect(client.submit("ship", 1, { within, retention: { milliseconds: 5 } })).rejects.toThrow(
        "at least 1 s",
      );
      await expect(client.submit("ship", 1, { within, policy: { max_retries: 1 } })).rejects.toThrow("a raw policy");
      const run = await client.submit("ship", order, { within, idempotencyKey: order, ...policy });
      await within.query(end, []);
      return run;
    };
    const dropped = await create("dropped", "ROLLBACK");
    const kept = await create("kept", "COMMIT");
    expect(await kept.result()).toEqual(["kept", tags]);
    await expect(dropped.status()).rejects.toMatchObject({ code: "execution_not_found" });
    expect(await client.submit("ship", "kept", { idempotencyKey: "kept" })).toMatchObject({
      id: kept.id,
      duplicate: true,
    });
    for (const options of [
      { idempotencyKey: "k", keepKey: true },
      { orderedBy: "k" },
      { fairKey: "k" },
      { afterFailure: "alert" },
      { debounce: { key: "d", wait: { seconds: 1 }, afterEnd: true } },
      { group: "g" },
      { startWithin: { hours: 1 } },
      { startBy: new Date("2100-01-01") },
    ]) {
      await within.query("BEGIN", []);
      await client.submit("ship", 1, { within, ...options });
      await within.query("ROLLBACK", []);
    }
  },
);
