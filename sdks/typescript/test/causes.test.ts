// The causes of refusals and of progress, with this server and with an older one.
import { Client, Codec, encryption } from "leasehold";
import { expect, test } from "vitest";
import { engine, mock, proxy, signal, worker } from "./rig.js";

const used = { cause: "sequence_used", field: "sequence" };

test.for([
  [{ error: "other words", fault: used }, used],
  [{ error: "sequence: 3 was used for another write; give each a higher number" }, used],
  [{ error: "partition_id: partition 9, below 4" }, { cause: "unknown_partition", field: "partition_id" }],
  [{ error: "invalid JSON: unknown field `nmae`; did you mean `name`?" }, { cause: "unknown_field", field: "nmae" }],
  [{ error: 'name: "sequence: 3 was used for another write"' }, undefined],
])("the refusal %j has the fault %j", async ([envelope, fault]) => {
  const body = JSON.stringify({ code: "invalid_input", ...envelope });
  const url = await mock((_, response) => response.writeHead(400).end(body));
  await expect(new Client({ url }).call("server_time_ms", {})).rejects.toMatchObject({ code: "invalid_input", fault });
});

test("a codec's fault goes with its cause, and with its first words to an older server", async () => {
  const e = await engine({ codec: new Codec({ layers: [encryption({ keys: { a: "0".repeat(64) }, current: "a" })] }) });
  const reports: { cause?: string; message: string }[] = [];
  const repeated = signal();
  const url = await proxy(e.url, (request, response, body) => {
    if (!request.url!.endsWith("/progress")) return false;
    if (reports.push(JSON.parse(body) as (typeof reports)[0]) > 1) return repeated.resolve();
    return response.writeHead(422).end('{"code":"invalid_input","error":"invalid JSON: unknown field `cause`"}');
  });
  await e.client.submit("t", "secret");
  await worker({ url })
    .on("t", (given) => given)
    .start();
  await repeated;
  expect(reports.slice(0, 2).map(({ cause }) => cause)).toEqual(["codec_failing", undefined]);
  expect(reports[1]!.message).toBe(`it waits for its worker's codec: ${reports[0]!.message}`);
});
