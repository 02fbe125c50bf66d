import { Client, task, Worker } from "leasehold";

const greet = task<string, string>("greet");
const worker = new Worker("first").on(greet, async (name) => `Hello, ${name}`);

await new Client().submit(greet, "Ada");
await worker.start();
