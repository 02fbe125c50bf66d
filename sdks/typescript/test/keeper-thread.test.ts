// The keeper's thread on its own, with messages that it reads late, as after a pause of the whole process.
import { Worker } from "node:worker_threads";
import { expect, onTestFinished, test } from "vitest";
import { SOURCE } from "../src/worker/keeper-thread.js";
import { engine, proxy, signal } from "./rig.js";

const LIMIT_MS = 600_000;

function unstarted(key: number, id: string, unreadMs: number) {
  return {
    uptime: process.uptime() - unreadMs / 1000,
    firstKey: key,
    firstIndex: 0,
    states: new Uint8Array(1),
    ids: id,
    handles: "handle",
    kinds: ["t"],
    hasQuota: [false],
    limits: { limitMs: [LIMIT_MS], leftMs: [LIMIT_MS], holdInMs: [LIMIT_MS], holdsMs: new Uint32Array(1) },
  };
}

test("an unstarted task is not renewed if its timeout has passed before the thread has heard of it", async () => {
  const renewal = signal<string>();
  const url = await proxy((await engine()).url, (_, response, body) => {
    if (body.includes('"renew"')) renewal.resolve(body);
    return response.end("{}");
  });
  const workerData = { urls: [url], authorities: [undefined], leaseMs: 600, blockedMaxMs: LIMIT_MS, lostCodes: [] };
  const thread = new Worker(SOURCE, { eval: true, workerData });
  onTestFinished(async () => void (await thread.terminate()));

  thread.postMessage({ add: [unstarted(1, "late", LIMIT_MS), unstarted(2, "in time", 0)] });
  expect(JSON.parse(await renewal)).toEqual({ items: [{ renew: { execution_id: "in time", handle: "handle" } }] });
});
