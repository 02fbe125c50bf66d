import { join } from "node:path";
import type { WorkerOptions } from "leasehold";
import { expect, test } from "vitest";
import { engine, node, proxy, root, until } from "./rig.js";

const frozen = (options: WorkerOptions) => node([join(root, "test/fixtures/frozen.js"), JSON.stringify(options)]);

test("a time limit ends a process that hangs in a regular expression", async () => {
  const { url, client } = await engine();
  const app = frozen({ url });
  const run = await client.submit("match", `${"word".repeat(12)}!`, { timeout: { seconds: 2 } });
  expect(await app.closed).toBe("SIGKILL");
  expect(app.stderr).toContain(`beyond the grace period of its last task. Running: match ${run.id}`);
});

test("blockedMax ends a frozen process whose task has no time limit", async () => {
  const { url, client } = await engine();
  const app = frozen({ url, blockedMax: { seconds: 1 } });
  await client.submit("read");
  expect(await app.closed).toBe("SIGKILL");
  expect(app.stderr).toContain("for longer than blockedMax");
});

test("a frozen process outlasts an outage, until the server refuses its lease", async () => {
  const e = await engine();
  let isDown = false;
  const url = await proxy(e.url, (_request, response) => isDown && response.writeHead(503).end());
  const app = frozen({ url, lease: { seconds: 5 } });
  const run = await e.client.submit("read");
  expect(await app.line()).toBe("blocks");
  isDown = true;
  const downAt = +(await e.now());
  await until(async () => expect(+(await e.now()) - downAt).toBeGreaterThan(8000));
  expect(app.child.signalCode).toBeNull();
  await run.cancel();
  isDown = false;
  expect(await app.closed).toBe("SIGKILL");
});
