// A create in the caller's transaction behaves as one over HTTP.
import { join } from "node:path";
import { actor, Client, type Execution, method, sqlite, type SubmitOptions } from "leasehold";
import Database from "libsql";
import { expect, onTestFinished, test } from "vitest";
import { engine, folder, recorder, until, worker } from "./rig.js";

async function started() {
  const path = join(folder(), "db");
  const e = await engine({ db: path });
  const db = new Database(path, { timeout: 60_000 });
  onTestFinished(() => void db.close());
  return { e, db, within: sqlite(db) };
}

test("a submit leaves SQLite's checkpoints to the server", async () => {
  const { e, db, within } = await started();
  db.exec("BEGIN IMMEDIATE");
  await new Client({ url: e.url }).submit("t", 1, { within });
  db.exec("COMMIT");
  expect(db.prepare("PRAGMA wal_autocheckpoint").raw().all()).toEqual([[0]]);
});

const CUT = "a😀".slice(0, 2);
const LONG = "ü".repeat(129);
const TEXTS = ["", "a😀", CUT, "a\0b", "a b", LONG];
const DURATIONS = [0, 1, 1000, Number.MAX_SAFE_INTEGER].map((milliseconds) => ({ milliseconds }));
const BUDGETS = Array.from({ length: 65 }, (_, at) => `b${at}`);

const TABLE: SubmitOptions[] = [
  ...TEXTS.flatMap((text): SubmitOptions[] => [
    { quota: text },
    { quota: "q", quotaKey: text },
    { quotaKey: text },
    { budgets: [text] },
    { fairKey: text },
    { orderedBy: text },
    { orderedBy: "k", mailbox: text },
    { idempotencyKey: text },
    { singleton: text },
    { lane: text },
    { tags: { "shop.order": text } },
    { tags: { [`shop.${text}`]: "a" } },
    { requires: [text] },
    { retryOn: [text] },
    { afterFailure: text },
    { afterFailure: { kind: "alert", policy: { fairKey: text } } },
  ]),
  ...DURATIONS.flatMap((time): SubmitOptions[] => [
    { retention: time },
    { timeout: time },
    { deadline: time },
    { backoff: time },
    { backoff: { initial: time, max: time } },
    { delay: time },
    { debounce: { key: "d", wait: { seconds: 1 }, atMost: time } },
  ]),
  ...[0, -1, 1.7e9, 8e15].map((time) => ({ delay: new Date(time) })),
  ...[-1, 0.5, 9000, 9001].map((priority) => ({ priority })),
  ...[0, 64, 65].map((length) => ({ budgets: BUDGETS.slice(0, length) })),
  { budgets: ["b", "b"] },
  { backoff: { initial: { seconds: 9 }, max: { seconds: 1 }, multiplier: 0 } },
  { tags: { "leasehold.role": "undo" } },
  { tags: { "mailbox.address": "a/b" }, orderedBy: "k" },
  { orderedBy: "k", delay: { seconds: 1 } },
  { orderedBy: "k", replacing: "r" },
  { orderedBy: "k", spread: true },
  { spread: true },
];

test("both ways accept and refuse the same options", async () => {
  const { e, db, within } = await started();
  const client = new Client({ url: e.url, logger: recorder().logger });
  for (const quota of ["q", "a😀"]) await client.createQuota(quota, { concurrency: 1 });
  for (const budget of ["b", "a😀", ...BUDGETS]) await client.createBudget(budget, { limits: { tokens: 1 } });
  const accepted = (submit: Promise<Execution>) => submit.catch(() => undefined);
  const overHttp = await Promise.all(TABLE.map((options, at) => accepted(client.submit(`http${at}`, 1, options))));
  const inInbox = [];
  db.exec("BEGIN");
  for (const [at, options] of TABLE.entries()) {
    // All kinds share the idempotency keys.
    const idempotencyKey = options.idempotencyKey?.replace("a", "b");
    inInbox.push(await accepted(client.submit(`inbox${at}`, 1, { ...options, idempotencyKey, within })));
  }
  db.exec("COMMIT");
  await until(() => expect(db.prepare("SELECT 1 FROM inbox").all()).toEqual([]));
  const disagreements = [];
  for (const [at, run] of inInbox.entries()) {
    const state = await run?.status().then(({ public_state }) => public_state, String);
    const isLost = state === "failed" || state?.startsWith("Refused");
    if (isLost || !run !== !overHttp[at]) disagreements.push({ ...TABLE[at], http: !!overHttp[at], state });
  }
  expect(disagreements).toEqual([]);
  expect(overHttp.filter(Boolean).length).toBeGreaterThan(TABLE.length / 3);
});

test("a message exists only after its commit, and has the defaults of one over HTTP", async () => {
  const { e, db, within } = await started();
  const Log = actor("shop:log", { state: { lines: [] as number[] }, methods: { add: method<number, number>() } });
  const log = e.client.actor(Log, "ü");
  await e.start(worker().actor(Log, { add: (me, line) => me.state.lines.push(line) }));
  db.exec("BEGIN");
  await log.tell.add(1, { within });
  db.exec("ROLLBACK; BEGIN");
  const told = await log.tell.add(2, { within, idempotencyKey: "k" });
  const asked = await log.submit.add(3, { within });
  await expect(log.ask("add", 4, { within } as object)).rejects.toThrow("its own transaction");
  await expect(log.tell.add(4, { within, fairKey: CUT })).rejects.toThrow("unpaired surrogate");
  await expect(log.tell.add(4, { within, refuseDifferent: true })).rejects.toThrow(
    "cannot be combined with refuseDifferent",
  );
  db.exec("COMMIT");
  await until(() => asked.status());
  expect([await asked.result(), await log.state()]).toEqual([2, { lines: [2, 3] }]);
  expect(await log.submit.add(2, { idempotencyKey: "k", onFailure: "pause" })).toMatchObject({ id: told, differs: [] });
  const policyOf = async (execution_id: string) =>
    (await e.client.call("read_execution_policy", { execution_id })).policy;
  expect(await policyOf(told)).toMatchObject({ retry_policy: { max_retries: 150 } });
  expect(await policyOf(asked.id)).not.toMatchObject({ retry_policy: { max_retries: 150 } });
});
