import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect } from "node:net";
import { Client, schedule, StillRunning, task, Unreachable } from "leasehold";
import { expect, onTestFinished, test } from "vitest";
import { encodeRow, type InboxCreate, partitionOf } from "../src/database/inbox.js";
import { stepKey } from "../src/steps/keys.js";
import { mayBePrefetched } from "../src/worker/earned.js";
import { type Assignment, type Host, Lease } from "../src/worker/lease.js";
import { Delivery } from "../src/worker/start.js";
import { engine, mock, node, serve, until, worker } from "./rig.js";

/** A client that sends by `fetch`, and the requests that it has sent. */
function spied(url: string) {
  const sent: { url: URL; init: RequestInit }[] = [];
  const spy: typeof fetch = (input, init) => {
    sent.push({ url: new URL(input instanceof Request ? input.url : input), init: init! });
    return fetch(input, init);
  };
  return { client: new Client({ url, fetch: spy }), sent };
}

test("concurrent submits share a request, and a bad one fails alone", async () => {
  const { client, sent } = spied((await engine()).url);
  const runs = await Promise.all(Array.from({ length: 50 }, (_, at) => client.submit("job", at)));
  expect(new Set(runs.map((run) => run.id)).size).toBe(50);
  expect(sent).toMatchObject([
    { url: { pathname: "/v1/placement" } },
    { url: { pathname: "/v1/executions/bulk" }, init: { cache: "no-store" } },
  ]);
  for (const bad of [{ priority: 9001 }, { priority: "high" as never }]) {
    const both = await Promise.allSettled([client.submit("job", 1, bad), client.submit("job", 2)]);
    expect(both).toMatchObject([{ reason: { name: "Refused" } }, { status: "fulfilled" }]);
  }
});

test("a long wait repeats requests of 25 s, and a timeout cancels nothing", async () => {
  const asked: string[] = [];
  const url = await mock((request, response) => {
    if (asked.push(request.url!) < 3) response.writeHead(204).end();
    else response.end('{"public_state":"completed"}');
  });
  expect(await new Client({ url }).execution("x").wait({ timeout: { hours: 1 } })).toBe("completed");
  expect(asked).toEqual(Array(3).fill("/v1/executions/x/wait?timeout_ms=25000"));
  const run = await new Client({ url: (await engine()).url }).submit("job");
  await expect(run.result({ timeout: { milliseconds: 20 } })).rejects.toThrow(StillRunning);
  expect((await run.status()).public_state).toBe("waiting");
});

test("a wrong address gets one sentence with the remedy", async () => {
  const e = await engine();
  await e.stop();
  const submit = (url: string) => new Client({ url }).submit("job");
  await expect(submit(e.url)).rejects.toThrow(Unreachable);
  await expect(submit(e.url)).rejects.toThrow(
    /^No response from .*ECONNREFUSED.*`leasehold dev`.*LEASEHOLD_URL[^.]*\.$/,
  );
  await expect(spied(e.url).client.submit("job")).rejects.toThrow(/ECONNREFUSED.*LEASEHOLD_URL/);
  await expect(submit("localhost:7420")).rejects.toThrow(/not a valid server URL; set LEASEHOLD_URL to http:/);
  await expect(submit("http://ann:secret@localhost")).rejects.toThrow(/^"http:\/\/localhost" is not a valid/);
  const page = await mock((_, response) => response.end("<html>"));
  await expect(submit(page)).rejects.toThrow(/not from a Leasehold server; check LEASEHOLD_URL/);
  await expect(
    worker({ url: page })
      .on("job", () => {})
      .start(),
  ).rejects.toThrow(/not from a Leasehold server/);
  await expect(submit(page.replace("http", "https"))).rejects.toThrow(/check that the server uses TLS/);
  const w = worker({ url: e.url }).on("job", () => {});
  await w.start();
  await until(() => expect(w.lines).toEqual([expect.stringMatching(/LEASEHOLD_URL.* keeps trying/)]));
});

test("an address has 5 s for the connection and its handshake", async () => {
  const frozen = async () => {
    const code = `const server = net.createServer().listen({ host: "127.0.0.1", port: 0, backlog: 1 }, () => {
      fs.writeSync(1, server.address().port + "\\n");
      fs.readSync(0, Buffer.alloc(1));
    })`;
    return Number(await node(["-e", code]).line());
  };
  const [full, silent, live] = await Promise.all([
    frozen(),
    frozen(),
    mock((_, response) => response.end('{"Replayed":{}}')),
  ]);
  // The system ignores further connections once the backlog is full.
  const sockets = [1, 2, 3].map(() => connect(full, "127.0.0.1"));
  onTestFinished(() => sockets.forEach((socket) => socket.destroy()));
  await once(sockets[0]!, "connect");
  const replay = (url: string) => new Client({ url }).execution("x").replay();
  await Promise.all([
    expect(replay(`http://127.0.0.1:${full}`)).rejects.toThrow("timed out after 5 s"),
    replay(`https://127.0.0.1:${silent},${live}`),
  ]);
});

test("a wrong token ends a call and a worker at once", async () => {
  const url = await serve('kind = "memory"', 'token = "0123456789abcdef"');
  const token = "wrong";
  const sentence =
    `The server at ${url} rejected the token; ` + "set LEASEHOLD_TOKEN to a valid API key or the server's http.token.";
  await expect(new Client({ url, token }).submit("job")).rejects.toMatchObject({ message: sentence, status: 401 });
  await expect(
    worker({ url, token })
      .on("job", () => {})
      .run(),
  ).rejects.toThrow(sentence);
  await new Client({ url: ` ${url}/ `, token: "0123456789abcdef\r\n" }).submit("job");
});

test("a mistake in the options is refused before anything is sent", async () => {
  const { client, sent } = spied("http://127.0.0.1:1");
  // @ts-expect-error The option is `retries`.
  expect(() => task("job", { retry: 3 })).toThrow('has no option "retry"');
  // @ts-expect-error A number has no unit.
  expect(() => task("job", { timeout: 60 })).toThrow("timeout must be a non-negative duration");
  // @ts-expect-error The unit is `minutes`.
  await expect(client.submit("job", 1, { delay: { minute: 1 } })).rejects.toThrow(
    "delay must be a non-negative duration",
  );
  // @ts-expect-error The payload is a number.
  await expect(client.submit(task<number>("job"), "x".repeat(1 << 20))).rejects.toThrow("pass a reference");
  await expect(client.submit("job", 1, { singleton: "a", replacing: "a" })).rejects.toThrow("singleton and replacing");
  await expect(client.pauseSchedule("..")).rejects.toThrow("name must be");
  expect(sent).toEqual([]);
});

test("a schedule of any name runs a flow, until it is deleted", async () => {
  const e = await engine({ now: new Date("2030-01-01T00:00Z") });
  const name = "a/b ?&#é";
  const seen: unknown[] = [];
  await e.start(worker().on("note", (payload) => seen.push(payload)));
  const flow = e.client.flow("pair");
  flow.add("second", "note", "own", { after: flow.add("first", "note", 1), always: true, results: true });
  await e.client.putSchedule(schedule(name, flow, null, { cron: "30 2 * * *", timeZone: "Europe/Berlin" }));
  expect((await e.client.getSchedule(name)).upcoming[0]).toBe("2030-01-01T01:30:00.000Z");
  await e.advance({ days: 1 });
  expect(seen).toEqual([1, { payload: "own", results: { first: 1 } }]);
  expect([await e.client.deleteSchedule(name), await e.client.deleteSchedule(name)]).toEqual([true, false]);
  await expect(e.client.triggerSchedule(name)).rejects.toMatchObject({ code: "not_found" });
  expect(await (await flow.submit()).wait()).toEqual({ first: "completed", second: "completed" });
});

test("a quota limits each key alone, and a debounce runs the last payload", async () => {
  const e = await engine();
  const quota = crypto.randomUUID();
  const seen: unknown[] = [];
  await e.client.createQuota(quota, { rate: { limit: 1, per: { hours: 1 } } });
  await e.start(worker().on("note", (payload) => seen.push(payload)));
  for (const key of ["a", "a", "b"]) await e.client.submit("note", key, { quota, quotaKey: key });
  for (const draft of [1, 2]) await e.client.submit("note", draft, { debounce: { key: "doc", wait: { minutes: 10 } } });
  await e.advance({ minutes: 5 });
  expect(seen.splice(0).sort()).toEqual(["a", "b"]);
  await e.advance({ hours: 2 });
  expect(seen).toEqual([2, "a"]);
});

test("keys, lanes, partitions and rows equal those of the other SDKs", () => {
  const read = <T>(name: string) => {
    const vectors = JSON.parse(
      readFileSync(new URL(`../../../tests/sdks/vectors/${name}.json`, import.meta.url), "utf8"),
    ) as T[];
    expect(vectors.length).toBeGreaterThan(0);
    return vectors;
  };
  type Texts<Name extends string> = Record<Name, string>;
  for (const v of read<Texts<"execution_id" | "name" | "key"> & { created_at: number; generation: number }>(
    "step_keys",
  )) {
    expect(stepKey(v.execution_id, v.created_at, v.generation, v.name)).toBe(v.key);
  }
  for (const v of read<{ task: object; may_wait: boolean }>("prefetch")) {
    const assignment = { tags: {}, lease_reclaim_count: 0, ...v.task } as Assignment;
    const lease = new Lease({} as Host, assignment, new Delivery(1, 0, 0), 0);
    expect(mayBePrefetched(lease), JSON.stringify(v.task)).toBe(v.may_wait);
  }
  for (const v of read<Texts<"namespace" | "key"> & { count: number; partition: number }>("partitions")) {
    expect(partitionOf(v.namespace, v.key, v.count)).toBe(v.partition);
  }
  for (const v of read<Texts<"uuid" | "lane" | "kind" | "payload" | "row"> & { partition: number; deadline_at: null }>(
    "inbox_rows",
  )) {
    const named = { ...v, lane_id: v.lane, execution_kind: v.kind, execution_deadline_at: v.deadline_at };
    const create = Object.entries({ ...named, payload: Buffer.from(v.payload, "base64") }).filter(
      ([, value]) => value !== null,
    );
    const row = encodeRow(
      v.partition,
      Buffer.from(v.uuid.replaceAll("-", ""), "hex"),
      Object.fromEntries(create) as unknown as InboxCreate,
    );
    expect(Buffer.from(row).toString("base64")).toBe(v.row);
  }
});

test("waiting for a large flow does not ask for each member", async () => {
  const { client, sent } = spied((await engine()).url);
  const flow = client.flow("wide");
  for (let at = 0; at < 100; at++) flow.add(`member-${at}`, "job", at);
  const run = await flow.submit();
  await run.cancel();
  await Promise.all(Object.keys(run.ids).map((name) => run.member(name).wait()));

  sent.length = 0;
  expect(Object.values(await run.wait())).toEqual(Array(100).fill("cancelled"));
  expect(sent).toHaveLength(2);
});

test("waiting for a large flow survives an outage while its members are listed", async () => {
  let lists = 0;
  const failing: typeof fetch = (input, init) => {
    if (!new URL(input instanceof Request ? input.url : input).pathname.endsWith("/members")) return fetch(input, init);
    lists++;
    return Promise.resolve(new Response("Bad Gateway", { status: 502 }));
  };
  const flow = new Client({ url: (await engine()).url, fetch: failing }).flow("wide");
  for (let at = 0; at < 30; at++) flow.add(`member-${at}`, "job", at);
  const run = await flow.submit();
  await run.cancel();

  expect(Object.values(await run.wait())).toEqual(Array(30).fill("cancelled"));
  expect(lists).toBeGreaterThan(0);
});
