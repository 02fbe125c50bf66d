// The frames of steps, the words of a model, and the text that a reader makes of them.
import { readFileSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import { child, Delay, type Execution, type FollowItem, Transcript, Transient } from "leasehold";
import { expect, test } from "vitest";
import type * as Current from "../src/worker/current.js";
import type * as Writer from "../src/worker/words.js";
import { engine, root, signal, worker } from "./rig.js";

// The package exports neither, and only the built modules know the worker's handlers.
const { current } = (await import(`${root}dist/worker/current.js`)) as typeof Current;
const { Words } = (await import(`${root}dist/worker/words.js`)) as typeof Writer;

const vectors = JSON.parse(
  readFileSync(new URL("../../../tests/sdks/vectors/transcripts.json", import.meta.url), "utf8"),
) as { name: string; items: [object, string][]; gaps?: number[] }[];

const words = () => new Words(current()!.lease);

/** Runs the task `talk` to its end, and returns its result, the frames with marks as their steps, and its text. */
async function talk(w: ReturnType<typeof worker>) {
  const e = await engine();
  await e.start(w);
  const run: Execution = await e.client.submit("talk");
  const result = await run.result();
  const payloads: string[] = [];
  const transcript = new Transcript();
  for await (const item of run.follow()) {
    transcript.add(item);
    if (item.type === "frame") payloads.push(item.retriedStep ?? item.text);
  }
  return { run, result, payloads, text: transcript.text };
}

test("a transcript of 12,000 frames keeps its beginning", async () => {
  const e = await engine();
  const lines = Array.from({ length: 12_000 }, (_, at) => `${at}\n`);
  await e.start(
    worker().on("log", async (_, _steps, ctx) => void (await Promise.all(lines.map((line) => ctx.emit(line))))),
  );
  const run = await e.client.submit("log");
  await run.result();
  const transcript = new Transcript();
  for await (const item of run.follow()) transcript.add(item);
  expect(transcript.text).toBe(lines.join(""));
});

test.for(vectors)("a transcript: $name", ({ items, gaps }) => {
  const defaults = { type: "frame", attempt_index: 0, frame_type: "stdout", mode: "durable", encoding: "utf8" };
  const transcript = new Transcript();
  for (const [at, [members, text]] of items.entries()) {
    const add = () => transcript.add({ ...defaults, ...members } as FollowItem);
    if (gaps?.includes(at)) expect(add).toThrow("is missing");
    else add();
    expect(transcript.text).toBe(text);
  }
});

test.for([{ percent: 50 }, 50, { step: "work" }])("each frame of a retried step parses as %j", async (value) => {
  const w = worker().on("talk", (_, steps, ctx) =>
    steps.run("work", async ({ retryCount }) => {
      await ctx.emit(value);
      if (retryCount === 0) throw new Transient("once");
    }),
  );
  const { run, text } = await talk(w);
  const values: unknown[] = [];
  for await (const item of run.follow()) if (item.type === "frame") values.push(JSON.parse(item.text));
  expect(values).toEqual([value, value, value]);
  expect(JSON.parse(text)).toEqual(value);
});

test("a delay withdraws its try", async () => {
  let tries = 0;
  const w = worker().on("talk", (_, steps, ctx) =>
    steps.run("talk", async () => {
      await ctx.emit("word");
      if (tries++ === 0) throw new Delay(new Date(current()!.lease.now() + 60_000));
    }),
  );
  expect((await talk(w)).payloads).toEqual(["word", "talk", "word"]);
});

test("a body that outlasts its timeout adds nothing to the next try", async () => {
  const follows = signal();
  const hasWritten = signal();
  const w = worker().on("talk", async (_, steps, ctx) => {
    const body = async ({ retryCount }: { retryCount: number }) => {
      await ctx.emit(retryCount ? "second" : "first");
      if (retryCount) return follows.resolve();
      await follows;
      await ctx.emit("stale");
      hasWritten.resolve();
    };
    const options = { timeout: { milliseconds: 500 }, backoff: { seconds: 0 }, retries: 50 };
    await Promise.all([steps.run("talk", body, options), steps.run("stay", () => hasWritten)]);
  });
  expect((await talk(w)).text).toBe("second");
});

test.for([
  { fails: false, text: "0 late" },
  { fails: true, text: "1" },
])("a shielded body keeps its text if its late result counts: $text", async ({ fails, text }) => {
  const w = worker().on("talk", async (_, steps, ctx) => {
    const body = async ({ retryCount }: { retryCount: number }) => {
      await ctx.emit(String(retryCount));
      if (retryCount) return;
      await pause(100); // The earlier timer of the timeout fires first.
      await ctx.emit(" late");
      if (fails) throw new Transient("late");
    };
    await steps.run("talk", body, { timeout: { milliseconds: 20 }, undo: () => child("undo", null) });
  });
  expect((await talk(w)).text).toBe(text);
});

test("labels count towards the size of an append", async () => {
  const w = worker().on("talk", (_, steps, ctx) =>
    steps.run("talk", () => {
      for (let count = 0; count < 3; count++) void ctx.emit("x".repeat(64 << 10));
    }),
  );
  expect((await talk(w)).text.length).toBe((3 * 64) << 10);
});

test("the first word has a frame of its own, later ones share one, and a long text is split", async () => {
  const long = "🍰".repeat(40_000);
  const w = worker().on("talk", async (_, steps) => {
    await steps.run("one", async () => {
      const writer = words();
      for (const word of ["one ", "a ", "", "b ", "c "]) await writer.write(word);
    });
    await steps.run("long", () => words().write(long));
  });
  const { payloads } = await talk(w);
  expect([payloads.slice(0, 2), payloads.slice(2).join("")]).toEqual([["one ", "a b c "], long]);
});

test("fifty words a second take at most fifteen appends", async () => {
  const w = worker().on("talk", (_, steps) =>
    steps.run("talk", async () => {
      const writer = words();
      const began = performance.now();
      for (let count = 0; count < 50; count++) await writer.write("word ").then(() => pause(20));
      return (performance.now() - began) / 1000;
    }),
  );
  const { result: seconds, payloads, text } = await talk(w);
  expect(text).toBe("word ".repeat(50));
  expect(payloads.length).toBeGreaterThan(2);
  expect(payloads.length).toBeLessThanOrEqual(15 * Number(seconds));
});

test("a call withdraws its own words and those of a lost attempt", async () => {
  const w = worker().on("talk", async (_, steps, ctx) => {
    await steps.run("doubtful", async () => {
      const writer = words();
      writer.withdraw();
      await writer.write("You ");
      await writer.write("may");
      writer.withdraw();
      await writer.write("You may not.");
    });
    await steps.run("lost", async () => {
      const writer = words();
      if (ctx.attempt > 0) return;
      const { lease } = current()!;
      await writer.write(" Lost");
      await lease.frames.flush();
      await lease.call("give_back", { handle: lease.task.handle, started: true });
    });
  });
  const { payloads, text } = await talk(w);
  expect([payloads, text]).toEqual([["You ", "may", "doubtful", "You may not.", " Lost", "lost"], "You may not."]);
});

test.for([
  [300, 300_000],
  [0.5, 2000],
  [-1, 2000],
])("onError may set a least pause of %d s", async ([seconds, sleepMs]) => {
  const onError = () => new Transient("busy", { retryAfter: { seconds } });
  const w = worker().on("talk", (_, steps) =>
    steps.run("call", ({ retryCount }) => void expect(retryCount).toBe(1), { backoff: { seconds: 2 }, onError }),
  );
  const [error] = await (await talk(w)).run.steps();
  expect(error!.wake_at! - error!.at).toBe(sleepMs);
});
