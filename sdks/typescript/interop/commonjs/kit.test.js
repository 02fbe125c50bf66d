const { Client, StillRunning, Worker } = require("leasehold");
const { startEngine } = require("leasehold/testing");

let engine;
beforeEach(async () => void (engine = await startEngine()));
afterEach(() => engine.stop());

test("the kit runs steps, and skips time", async () => {
  const worker = new Worker("w").on("nap", async ({ cents }, steps) => {
    await steps.sleep("nap", new Date(Date.now() + 86_400_000));
    return steps.run("double", () => ({ cents: [cents * 2] }));
  });
  await engine.start(worker, { rerun: true });
  expect(await (await engine.client.submit("nap", { cents: 2 })).result()).toStrictEqual({ cents: [4] });
});

test("the keeper renews the lease of a handler that blocks", async () => {
  const block = jest.fn(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 3000));
  await engine.start(new Worker("w", { lease: { seconds: 2 } }).on("block", block));
  expect(await (await engine.client.submit("block")).result()).toBe("timed-out");
  expect(block).toHaveBeenCalledTimes(1);
});

test("a wait times out", async () => {
  const run = await new Client({ url: engine.url }).submit("nobody");
  await expect(run.result({ timeout: { milliseconds: 20 } })).rejects.toThrow(StillRunning);
});

test("a refused connection is no unknown outcome", async () => {
  await engine.stop();
  const submit = new Client({ url: engine.url, fetch }).submit("nobody");
  await expect(submit).rejects.toMatchObject({ name: "Unreachable" });
});
