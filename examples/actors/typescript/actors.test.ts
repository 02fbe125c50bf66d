// Holds each program to its promises, across kills of its worker.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { build } from "esbuild";
import { watchActor } from "leasehold/browser";
import { type Engine, startEngine } from "leasehold/testing";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { addTea, Cart } from "./cart.js";
import { Limiter, notify } from "./limiter.js";
import { Room, ticket } from "./room.js";
import { parcels, worker } from "./shared.js";
import { Wallet } from "./wallet.js";

const outfile = "node_modules/.doomed.mjs";
await build({
  entryPoints: [`${import.meta.dirname}/doomed.ts`],
  outfile,
  bundle: true,
  packages: "external",
  format: "esm",
});

let engine: Engine;

beforeEach(async () => {
  engine = await startEngine();
  vi.stubEnv("LEASEHOLD_URL", engine.url);
});

afterEach(() => engine.stop());

async function crash(kind: string, nth = 1): Promise<void> {
  const doomed = spawn(process.execPath, [outfile, kind, String(nth)], { stdio: "inherit", timeout: 50_000 });
  expect(await once(doomed, "exit")).toEqual([null, "SIGKILL"]);
  // This only spares the wait for the dead worker's leases.
  const { items } = await engine.client.call("search_executions", { state: "active" });
  for (const { id } of items) {
    // A report that left before the kill may still end its execution.
    await engine.client.call("revoke_lease", { execution_id: id }).catch((error: unknown) => {
      expect(error).toMatchObject({ code: "execution_not_active" });
    });
  }
}

const wallet = (key: string) => engine.client.actor(Wallet, key);
const cents = (...keys: string[]) => Promise.all(keys.map(async (key) => (await wallet(key).state()).cents));

test("a cart counts each add once, and refunds a payment that does not end well", async () => {
  const cart = engine.client.actor(Cart, "ann");
  await engine.setState(Wallet.at("ann"), { cents: 100 });
  const adds = await Promise.all(["tea", "cup", "tea"].map((item) => cart.submit.add(item)));
  await crash("cart.add", 2);
  await engine.start(worker);
  for (const [at, add] of adds.entries()) expect(await add.result()).toBe(at + 1);

  parcels.isDown = true;
  const payment = await cart.submit.pay(undefined, { onFailure: "pause" }); // Its step is retried for long enough.
  await engine.advance();
  expect(await cents("ann")).toEqual([89]);
  await payment.cancel();
  expect([await cart.add("piano"), await cents("ann")]).toEqual([4, [100]]);
  await expect(cart.pay()).rejects.toThrow("fits no parcel");
  expect([await cart.add("moon"), await cents("ann")]).toEqual([5, [100]]);
  await expect(cart.pay()).rejects.toThrow("TypeError");
  expect((await cart.state()).items).toHaveLength(5);

  await engine.advance({ days: 1, seconds: 1 });
  parcels.isDown = false;
  expect(await addTea(engine.client)).toBe(1);
  await cart.pay();
  expect([await cart.state(), await cents("ann")]).toEqual([{ items: [] }, [97]]);
  expect(
    readFileSync(`${import.meta.dirname}/cart.ts`, "utf8")
      .split("\n")
      .filter(Boolean).length,
  ).toBeLessThanOrEqual(20);
});

test("transfers keep their sum", async () => {
  for (const key of "abcdefg") await engine.setState(Wallet.at(key), { cents: 100, isClosed: key === "c" });
  await Promise.all([40, 40, 40].map((cents) => wallet("a").tell.transfer({ to: "b", cents })));
  await crash("wallet.credit");
  const offer = await wallet("d").submit.offer({ to: "e", cents: 7 });
  await crash("wallet.offer");
  expect(await cents("d", "e")).toEqual([100, 107]);
  await offer.cancel();
  const opposite = await Promise.all(["fg", "gf"].map(([key, to]) => wallet(key).submit.offer({ to, cents: 5 })));
  await engine.start(worker);
  await expect(wallet("a").offer({ to: "c", cents: 5 })).rejects.toThrow("c is closed");
  await engine.advance();
  await expect(Promise.all(opposite.map((run) => run.result()))).rejects.toMatchObject({ category: "deadlock" });
  expect(new Set(await cents("f", "g"))).toEqual(new Set([95, 105]));

  // Nobody waits for a tell, so in a deadlock it gives way and runs again.
  const [f, g] = await cents("f", "g");
  await Promise.all([wallet("f").tell.offer({ to: "g", cents: 1 }), wallet("g").tell.offer({ to: "f", cents: 3 })]);
  await engine.advance({ minutes: 1 });
  expect(await cents("f", "g")).toEqual([f + 2, g - 2]);

  engine.stub(Wallet, {
    transfer(me, { to, cents }) {
      me.tell(Wallet.at(to)).credit(cents);
      throw new Error("a bug");
    },
  });
  await expect(wallet("a").transfer({ to: "b", cents: 5 })).rejects.toThrow("a bug");
  await engine.advance();
  expect(await cents(..."abcde")).toEqual([20, 180, 100, 100, 100]);
});

test("a limiter gives no token twice, is not starved by its askers, and keeps no messages", async () => {
  const limiter = engine.client.actor(Limiter, "ann");
  const takes = await Promise.all(Array.from({ length: 6 }, () => limiter.submit.take()));
  await crash("limiter.take", 2);
  const mails = await Promise.all(Array.from({ length: 12 }, () => engine.client.submit(notify, "ann")));
  await engine.start(worker);
  await engine.advance();
  expect(await Promise.all(takes.map((take) => take.result()))).toEqual(Array(6).fill(true));
  expect((await Promise.all(mails.map((mail) => mail.result()))).filter((end) => end === "sent")).toHaveLength(4);

  await engine.advance({ hours: 2.5 });
  await engine.client.call("trim_retention", {}); // A server for tests removes nothing by itself.
  expect((await engine.client.call("search_executions", { kind: "limiter.take" })).items).toEqual([]);
  expect([await limiter.take(), await limiter.take(), await limiter.take()]).toEqual([true, true, false]);
});

test("a room passes illegal moves, piles up no ticks, and shows browsers only their fields", async () => {
  const room = engine.client.actor(Room, "lobby");
  const browsers = [1, 2].map(async () => {
    for await (const { state } of watchActor({ url: engine.url, token: () => ticket(engine.client, "lobby") })) {
      expect(state?.secret).toBeUndefined();
      if (state?.winner) return state;
    }
  });
  await room.tell.open(7);
  const moves = await Promise.all([3, 3, 5, 6].map((number) => room.submit.guess({ player: "ann", number })));
  await crash("room.guess", 2);
  await engine.advance({ minutes: 8 });
  await engine.start(worker);
  await engine.advance();
  expect(await Promise.all(moves.map((move) => move.wait()))).toEqual([
    "completed",
    "failed",
    "completed",
    "completed",
  ]);
  expect(await room.guess({ player: "ben", number: 7 })).toBe(true);
  const last = { minutesLeft: 9, guesses: [3, 5, 6, 7], winner: "ben" };
  expect(await Promise.all(browsers)).toEqual([last, last]);
});
