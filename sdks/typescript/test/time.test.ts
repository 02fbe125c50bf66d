// The bounded wait, which is on the path of every write of steps.
import { expect, onTestFinished, test, vi } from "vitest";
import { deferred, pause, within } from "../src/core/time.js";

const timers = () => process.getActiveResourcesInfo().filter((type) => type === "Timeout").length;

test("a wait that ends in time leaves no timer, and needs no abort", async () => {
  const abort = vi.spyOn(AbortController.prototype, "abort");
  onTestFinished(() => abort.mockRestore());
  const before = timers();

  const error = new Error("broken");
  const ends = await Promise.allSettled([within(60_000, Promise.resolve()), within(60_000, Promise.reject(error))]);
  expect(timers()).toBe(before);
  expect(ends).toMatchObject([{ value: true }, { reason: error }]);
  expect(abort).not.toHaveBeenCalled();
});

test("a wait ends at its limit, which may be infinite", async () => {
  expect(await within(1, deferred().promise)).toBe(false);
  expect(await within(Infinity, pause(5))).toBe(true);
});
