// Measures the durable actors of Leasehold. This process is caller and worker of the server that its last argument names.

import { Client, Worker, actor, method } from "../../../sdks/typescript/dist/index.js";
import { address, counters, fastest, finish, held } from "./measure.js";

const add = /** @type {typeof method<void, number>} */ (method)({ pure: fastest });
const Counter = actor("counter", { state: { count: 0 }, methods: { add, hold: method() } });

const worker = new Worker("bench", { url: address });
worker.actor(Counter, { add: (me) => ++me.state.count, hold: () => held.promise });
await worker.start();

const client = new Client({ url: address });
await counters(
  (key) => client.actor(Counter, key).add(undefined, { timeout: { minutes: 5 } }),
  (key, name) => client.actor(Counter, key).tell[name](),
);
finish();
