// Unhandled rejections. The worker has its own process, because the test runner listens for them.
import { Client } from "leasehold";
import { expect, test } from "vitest";
import { engine, node, parked } from "./rig.js";

async function application(env = {}) {
  const { url } = await engine();
  const app = node(["test/fixtures/rejections.js"], { LEASEHOLD_URL: url, ...env });
  const client = new Client({ url });
  const result = async (kind: string, options = {}) => {
    const run = await client.submit(kind, null, options);
    const hangUp = new AbortController();
    void app.closed.then(() => hangUp.abort(new Error(`The worker has ended: ${app.stderr}`)));
    return run.result({ signal: hangUp.signal });
  };
  return { app, client, result };
}

test("a failed branch ends nothing, and parks the completion only if it is never awaited", async () => {
  const { app, client, result } = await application();
  expect([await result("late"), await app.line()]).toEqual(["sold out", "flight"]);
  expect(await parked(await client.submit("never"))).toMatch(/"(boat|car)" has failed, but nothing awaits it/);
  expect(app.stderr).not.toContain("Warning");
});

test("another rejection ends its run alone, and one of no run ends the process", async () => {
  const { app, client, result } = await application();
  const stray = await client.submit("stray");
  expect(await parked(stray)).toContain("RangeError: no metrics");
  await stray.cancel();
  await result("stray", { retries: 1, backoff: { milliseconds: 1 } });
  await expect(result("plain")).rejects.toMatchObject({ category: "RangeError" });
  for (const effect of ["charge", "charge", "ship", "stopped"]) expect(await app.line()).toBe(effect);
  app.child.stdin.write("x");
  expect([await app.closed, app.stderr]).toEqual([1, expect.stringContaining("Error: of no run")]);
});

test.for([
  { env: { LISTENS: "1" }, lines: ["no metrics", "charge", "ship"] },
  { env: { NODE_OPTIONS: "--unhandled-rejections=warn" }, lines: ["charge", "ship"] },
])("an application that tolerates rejections by $env completes its run", async ({ env, lines }) => {
  const { app, result } = await application(env);
  await result("stray");
  for (const line of lines) expect(await app.line()).toBe(line);
});
