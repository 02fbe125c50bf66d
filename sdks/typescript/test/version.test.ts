// The check that the server is not older than the SDK. A proxy reports the version.
import { actor, Client, method, schedule } from "leasehold";
import { expect, test } from "vitest";
import { VERSION } from "../src/api/version.js";
import { engine, proxy, until, worker } from "./rig.js";

const [major, minor] = VERSION.split(".").map(Number) as [number, number];

const OLDER = { major: 0, minor: 5, patch: 9 };
const TOO_OLD = {
  name: "Refused",
  code: "server_too_old",
  message:
    `the server has version 0.5.9, but this SDK has version ${VERSION} ` +
    `and needs a server of ${major}.${minor} or later: upgrade the server first`,
};

const UNKNOWN_ROUTE = { status: 404, code: "route_not_found", error: "no route" };
const UNKNOWN_FIELD = { status: 400, code: "invalid_input", error: "", fault: { cause: "unknown_field", field: "a" } };

/** A server that reports `version`, and is down while `net.isDown`. `net.answer` replaces its other responses. */
async function rig(version: object) {
  const e = await engine();
  const net = { paths: [] as string[], isDown: false, answer: undefined as [status: number, body: object] | undefined };
  const url = await proxy(e.url, ({ url }, response) => {
    net.paths.push(url!);
    if (net.isDown) return response.writeHead(502).end();
    if (url === "/v1/capabilities") return response.end(JSON.stringify({ identity: { version } }));
    return net.answer && response.writeHead(net.answer[0]).end(JSON.stringify(net.answer[1]));
  });
  return { net, client: new Client({ url }), w: worker({ url }).on("t", () => "done") };
}

test("a worker does not start on an older server, and sends it nothing else", async () => {
  const { net, w } = await rig(OLDER);
  w.schedules("shop", [schedule("s", "t", null, { cron: "@daily" })]);
  await expect(w.start()).rejects.toMatchObject(TOO_OLD);
  expect(net.paths).toEqual(["/v1/capabilities"]);
});

test.each([
  { major, minor, patch: 0 },
  { major, minor: minor + 1, patch: 0 },
  { major: major + 1, minor: 0, patch: 0 },
])("a worker reads the version %j once, and works", async (version) => {
  const { net, client, w } = await rig(version);
  await w.start();
  expect(await (await client.submit("t")).result()).toBe("done");
  expect(net.paths.lastIndexOf("/v1/capabilities")).toBe(0);
});

test("a worker that starts in an outage stops once it meets an older server", async () => {
  const { net, w } = await rig(OLDER);
  net.isDown = true;
  await w.start();
  net.isDown = false;
  await expect(w.join()).rejects.toMatchObject(TOO_OLD);
  expect(new Set(net.paths)).toEqual(new Set(["/v1/capabilities"]));
});

test("a worker that starts in an outage works afterwards", async () => {
  const { net, client, w } = await rig({ major, minor, patch: 0 });
  net.isDown = true;
  await w.start();
  net.isDown = false;
  expect(await (await client.submit("t")).result()).toBe("done");
  expect(w.lines).toEqual([expect.stringContaining("keeps trying"), "The server is reachable again."]);
});

test("a worker can stop while it waits for the version", async () => {
  const { net, w } = await rig(OLDER);
  net.isDown = true;
  await w.start();
  await until(() => expect(w.lines).toHaveLength(1));
  await w.stop();
  await expect(w.join()).resolves.toBeUndefined();
});

test("a client does not read the version for a success, or for another refusal", async () => {
  const { net, client } = await rig(OLDER);
  await client.submit("t");
  await expect(client.execution(`fp0-${crypto.randomUUID()}`).status()).rejects.toMatchObject({ status: 404 });
  expect(net.paths).not.toContain("/v1/capabilities");
});

test.each([UNKNOWN_ROUTE, UNKNOWN_FIELD])("$code is blamed only on an older server, and not resent", async (error) => {
  for (const [version, expected] of [
    [OLDER, TOO_OLD],
    [{ major, minor, patch: 0 }, { code: error.code }],
  ] as const) {
    const { net, client } = await rig(version);
    net.answer = [error.status, error];
    await expect(client.submit("t", 1, { replacing: "a" })).rejects.toMatchObject(expected);
    expect(net.paths).toEqual(["/v1/executions", "/v1/capabilities"]);
  }
});

test("the refused items of one request share one check", async () => {
  const { net, client } = await rig(OLDER);
  net.answer = [200, [{ Error: UNKNOWN_FIELD }, { Created: { id: "a" } }, { Error: UNKNOWN_FIELD }]];
  const submits = await Promise.allSettled([1, 2, 3].map((payload) => client.submit("t", payload)));
  expect(submits).toMatchObject([{ reason: TOO_OLD }, { value: { id: "a" } }, { reason: TOO_OLD }]);
  expect(net.paths).toEqual(["/v1/executions/bulk", "/v1/capabilities"]);

  net.answer = [200, { items: [{ error: UNKNOWN_FIELD }] }];
  const cart = client.actor(actor("cart", { state: {}, methods: { add: method() } }), "ann");
  await expect(cart.tell.add()).rejects.toMatchObject(TOO_OLD);
});

test("the original error stands if the version cannot be read", async () => {
  const client = new Client({ url: `${(await engine()).url}/wrong` });
  await expect(client.submit("t")).rejects.toThrow(/does not know this route.*check the path in LEASEHOLD_URL/);
});
