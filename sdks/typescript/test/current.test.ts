// What a library sees of the handler that calls it.
import { currentContext, currentStep, currentSteps, type Step } from "leasehold";
import { expect, test } from "vitest";
import { engine, signal, worker } from "./rig.js";

const sees = (...wanted: unknown[]) =>
  [currentContext(), currentSteps(), currentStep()].every((one, at) => one === wanted[at]);

test("each body sees its own step, and only a handler with steps sees those", async () => {
  const leasehold = await engine();
  const own = worker();
  const second = signal();
  own.on("steps", async (_, steps, ctx) => {
    const body = async (step: Step) => {
      if (step.name === "b") second.resolve();
      await second;
      return sees(ctx, undefined, step);
    };
    return [...(await Promise.all([steps.run("a", body), steps.run("b", body)])), sees(ctx, steps)];
  });
  await leasehold.start(own.on("plain", (_) => [currentContext()?.kind, !currentSteps()]));
  expect(await (await leasehold.client.submit("steps", null)).result()).toEqual([true, true, true]);
  expect(await (await leasehold.client.submit("plain", null)).result()).toEqual(["plain", true]);
  expect(sees()).toBe(true);
});
