// A Cloudflare Worker whose requests share one client. The path names a call, and `n` is its payload.
import { Client, Codec, encryption } from "leasehold";

const codec = new Codec({ layers: [encryption({ keys: { only: "ab".repeat(32) }, current: "only" })] });
let client;
let encrypting;
let startup;

const submit = async (payload, options) => (await client.submit("echo", payload, options)).id;
const tell = (n) => client.actor("log", "key").tell("add", n);
const burst = (length, call) => Promise.all(Array.from({ length }, (_, at) => call(at)));

const calls = {
  tell,
  submit,
  ask: (n) => client.actor("log", "key").ask("add", n),
  ordered: (n) => submit(n, { orderedBy: "key" }),
  idempotent: () => submit(0, { idempotencyKey: "key" }),
  debounced: (n) => submit(n, { debounce: { key: "key", wait: { hours: 1 } } }),
  encrypted: async (n) => (await encrypting.submit("echo", n, { orderedBy: "key" })).id,
  result: async (n) => (await client.submit("echo", n)).result(),
  // 16 submits are enough for the client to look up the placement.
  submits: () => burst(16, submit),
  tells: (n) => burst(n, tell),
  async staggeredTells(length) {
    const open = [];
    for (let n = 0; n < length; n++) {
      open.push(tell(n));
      await Promise.resolve();
    }
    return Promise.all(open);
  },
  async afterSharedPromise(n) {
    await (startup ??= client.call("server_time_ms", {}));
    return tell(n);
  },
};

export default {
  async fetch(request, { url }) {
    client ??= new Client({ url });
    encrypting ??= new Client({ url, codec });

    const { pathname, searchParams } = new URL(request.url);
    const [, name, mode] = pathname.split("/");
    const result = calls[name](Number(searchParams.get("n")));
    if (mode !== "abandon") return Response.json(await result);

    // The test's proxy responds once it holds the call. Ending the request then makes workerd cancel that call.
    await fetch(`${url}/arrival`);
    return Response.json(null);
  },
};
