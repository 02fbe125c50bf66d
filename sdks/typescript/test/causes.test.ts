// The causes of refusals and of progress.
import { Client, Codec, encryption } from "leasehold";
import { expect, test } from "vitest";
import { engine, mock, proxy, signal, worker } from "./rig.js";

const used = { cause: "sequence_used", field: "sequence" };

test.for([
  [{ error: "other words", fault: used }, used],
  [{ error: "sequence: 3 was used for another write; give each a higher number" }, undefined],
])("the refusal %j has the fault %j", async ([envelope, fault]) => {
  const body = JSON.stringify({ code: "invalid_input", ...envelope });
  const url = await mock((_, response) => response.writeHead(400).end(body));
  await expect(new Client({ url }).call("server_time_ms", {})).rejects.toMatchObject({ code: "invalid_input", fault });
});

test("a codec's fault is reported with its cause", async () => {
  const e = await engine({ codec: new Codec({ layers: [encryption({ keys: { a: "0".repeat(64) }, current: "a" })] }) });
  const report = signal<string>();
  const url = await proxy(e.url, ({ url }, _, body) => url!.endsWith("/progress") && report.resolve(body));
  await e.client.submit("t", "secret");
  await worker({ url })
    .on("t", (given) => given)
    .start();
  expect(JSON.parse(await report)).toMatchObject({ cause: "codec_failing" });
});
