// The keys of steps. sdks/python/tests/test_idempotency_keys.py takes them through a restore.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Codec, encryption, type Step } from "leasehold";
import { expect, test } from "vitest";
import { type Entry, Journal } from "../src/steps/journal.js";
import { KeySeed } from "../src/steps/keys.js";
import type { RunningStep } from "../src/steps/tries.js";
import { engine, root, worker } from "./rig.js";

interface Vector {
  seed: string;
  seed_lacks_payload: boolean;
  payload: string;
  has_restarted: boolean;
  name: string;
  forgotten_results: number;
  key: string;
}

const file = join(root, "../../tests/sdks/vectors/idempotency_keys.json");

test.each(JSON.parse(readFileSync(file, "utf8")) as Vector[])("all SDKs derive the key $key", (vector) => {
  const { name } = vector;
  const forgotten = [
    { kind: "result", name },
    { kind: "forget", from: 1 },
  ];
  const entries: object[] = vector.has_restarted ? [...forgotten, { kind: "forget", floor: 1 }] : [];
  for (let count = 0; count < vector.forgotten_results; count++) entries.push(...forgotten);
  const journal = new Journal(1);
  journal.extend(entries.map((entry, index) => ({ ...entry, seq: index + 1, at: 0 }) as Entry));

  const payload = Buffer.from(vector.payload);
  const seed = new KeySeed(vector.seed, vector.seed_lacks_payload ? payload : undefined);
  payload.fill(0);
  expect(seed.key(name, journal.generation(name).forgottenResults)).toBe(vector.key);
});

test.each([false, true])("only a child has a seed, which all its tries use (encrypted: %s)", async (isEncrypted) => {
  const codec = new Codec({ layers: isEncrypted ? [encryption({ keys: { k: "ab".repeat(32) }, current: "k" })] : [] });
  const tries: Step[] = [];
  const failOnce = (step: Step) => {
    tries.push(step);
    if (step.retryCount === 0) throw new Error("the bank is down");
  };
  const w = worker({ codec })
    .on("order", async (_, steps) => {
      await steps.run("reserve", (step) => void tries.push(step));
      await steps.call("pay", "pay", 7);
    })
    .on("pay", (_, steps) => steps.run("charge", failOnce, { backoff: { minutes: 5 } }));

  const e = await engine();
  await e.start(w);
  expect(await (await e.client.submit("order")).wait()).toBe("completed");

  expect(tries.map((step) => step.idempotencyKey() === (step as RunningStep).journalKey())).toEqual([
    true,
    false,
    false,
  ]);
  expect(tries[1]!.idempotencyKey()).toBe(tries[2]!.idempotencyKey());
});
