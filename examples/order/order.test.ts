// Tests the order on a real server, whose clock skips time.
import { type Engine, startEngine } from "leasehold/testing";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { order, worker } from "./order.js";
import { bank, ledger } from "./services.js";

const placed = { items: ["lamp", "chair"], cents: 9900, address: "Berlin" };
const paid = ["reserve lamp", "reserve chair", "charge 9900"];
const undone = [...paid, "undo charge 9900", "undo reserve chair", "undo reserve lamp"];
let engine: Engine;

beforeEach(async () => {
  ledger.clear();
  engine = await startEngine();
  await engine.start(worker, { rerun: true });
});

afterEach(() => engine.stop());

test("an order outlasts a failure of the bank, and ships after the cool-off", async () => {
  const charge = vi.spyOn(bank, "charge").mockRejectedValueOnce(new Error("the bank is down"));
  const once = { idempotencyKey: "order:A-1", keepKey: true, refuseDifferent: true };
  const run = await engine.client.submit(order, placed, once);
  expect(await run.result()).toBe("parcel for Berlin");
  expect([...ledger.values()]).toEqual([...paid, "ship to Berlin"]);
  expect(charge).toHaveBeenCalledTimes(2);
});

test("an order that cannot ship is undone, newest first", async () => {
  const run = await engine.client.submit(order, { ...placed, address: "the moon" });
  await expect(run.result()).rejects.toThrow("nobody delivers to the moon");
  await engine.advance();
  expect([...ledger.values()]).toEqual(undone);
});

test("an order that is cancelled during the cool-off is undone", async () => {
  const run = await engine.client.submit(order, placed);
  await engine.advance({ minutes: 10 });
  expect([...ledger.values()]).toEqual(paid);
  await run.cancel();
  await engine.advance();
  expect([...ledger.values()]).toEqual(undone);
});
