// A failure is logged at the right level, and a signal to a worker's whole process group causes none.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import type { Event } from "@sentry/node";
import { Permanent } from "leasehold";
import { expect, onTestFinished, test, vi } from "vitest";
import { engine, mock, node, root, until, worker } from "./rig.js";

/** Starts a worker in its own process group, and sends SIGTERM to that group once the subprocesses run. */
async function stopGroup(url: string, subprocesses: number) {
  const app = spawn(process.execPath, [join(root, "test/fixtures/subprocesses.js")], {
    env: { PATH: process.env.PATH, LEASEHOLD_URL: url },
    stdio: ["ignore", "pipe", "ignore"],
    detached: true,
  });
  const closed = once(app, "close");
  onTestFinished(() => void (app.exitCode ?? app.signalCode ?? process.kill(-app.pid!, "SIGKILL")));
  const lines = createInterface(app.stdout)[Symbol.asyncIterator]();
  for (let count = 0; count < subprocesses; count++) expect((await lines.next()).value).toBe("sleeps");
  process.kill(-app.pid!, "SIGTERM");
  expect(await closed).toEqual([0, null]);
}

test.each(["plain", "blocking"])("a %s task whose subprocess gets the worker's signal runs again", async (kind) => {
  const e = await engine();
  const run = await e.client.submit(kind);
  await stopGroup(e.url, 1);
  await e.start(worker().on(kind, (_payload, _steps, ctx) => ctx.retryCount));
  expect(await run.result()).toBe(0);
});

test("a workflow whose subprocess gets the worker's signal runs again without parking, and forgets no step", async () => {
  const e = await engine();
  const run = await e.client.submit("workflow");
  await stopGroup(e.url, 1);
  expect((await run.status()).public_state).toBe("resumable");
  await e.start(worker().on("workflow", (_payload, steps) => steps.run("charge", () => "again").catch(() => "stored")));
  expect(await run.result()).toBe("stored");
});

test("a signal excuses no permanent error, no error that retryOn excludes, and no task that runs only once", async () => {
  const e = await engine();
  const runs = [
    await e.client.submit("permanent"),
    await e.client.submit("plain", null, { retries: 1, retryOn: ["TypeError"] }),
    await e.client.submit("plain", null, { policy: { max_reclaim_count: 0 } }),
  ];
  await stopGroup(e.url, runs.length);
  for (const run of runs) expect((await run.status()).public_state).toBe("failed");
});

test("a signal excuses no failure six seconds later", async () => {
  const e = await engine();
  const run = await e.client.submit("late");
  await stopGroup(e.url, 1);
  expect((await run.status()).public_state).toBe("failed");
});

const spies = () => ({ info: vi.fn(), warn: vi.fn(), error: vi.fn() });

test.each([
  [new Error("down"), 2],
  [new Permanent("down"), 0],
])("only the last failure is an error, and it carries what was thrown (%s)", async (thrown, warnings) => {
  const e = await engine();
  const logger = spies();
  await e.start(worker({ logger }).on("t", () => Promise.reject(thrown)));
  const run = await e.client.submit("t", null, { retries: 2 });
  await expect(run.result()).rejects.toThrow("down");
  expect(logger.warn.mock.calls).toEqual(Array(warnings).fill([expect.stringContaining("The attempt failed")]));
  expect(logger.error.mock.calls).toEqual([[expect.stringContaining("The attempt failed"), thrown]]);
});

test("a task that expires at its timeout is logged as an error", async () => {
  const e = await engine();
  const logger = spies();
  await e.start(worker({ logger }).on("t", (_payload, _steps, ctx) => once(ctx.signal, "abort")));
  await e.client.submit("t", null, { timeout: { milliseconds: 200 } });
  await until(() => expect(logger.error.mock.calls).toEqual([[expect.stringContaining("The task expired")]]));
});

test("the manual reports each failure to Sentry once, and with its own user", async () => {
  const events: string[] = [];
  const sentry = await mock((request, response) => {
    void text(request).then((envelope) => {
      const [, header, body] = envelope.split("\n");
      if (header!.includes('"type":"event"')) {
        const { tags, exception, user } = JSON.parse(body!) as Event;
        events.push(`${String(tags?.task)}: ${exception?.values?.[0]?.value}, ${user?.id}`);
      }
      response.end();
    });
  });
  const e = await engine();
  await e.client.submit("fail", "ann");
  await e.client.submit("fail", "");
  await e.client.submit("hang", null, { timeout: { milliseconds: 200 } });

  const env = { LEASEHOLD_URL: e.url, SENTRY_DSN: `${sentry.replace("//", "//key@")}/1` };
  const app = node([join(root, "test/fixtures/monitored.js")], env);
  await until(() => expect(events.length).toBeGreaterThanOrEqual(3));
  app.child.kill("SIGTERM");
  expect(await app.closed).toBe(0);
  expect(events.sort()).toEqual([
    "fail: down for , undefined",
    "fail: down for ann, ann",
    expect.stringMatching(/The task expired.*, undefined$/),
  ]);
});
