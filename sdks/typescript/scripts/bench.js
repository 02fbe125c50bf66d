// Measures the server at LEASEHOLD_URL, which should be fresh: node scripts/bench.js drain|steps
// N is the number of tasks, FN that of runs with steps, and CONC that of slots and of callers.
// PREFETCH is the worker's option of that name. It prints a line of JSON.
import { Client, task, Worker } from "leasehold";

const N = Number(process.env.N ?? 10_000);
const FN = Number(process.env.FN ?? 1000);
const CONC = Number(process.env.CONC ?? 16);
const prefetch = process.env.PREFETCH ? Number(process.env.PREFETCH) : undefined;
const payload = { p: "x".repeat(1024 - 12) };
const lane = `bench-${process.pid}`;
const job = task("job", { lane });
const client = new Client();
const worker = new Worker("bench", { slots: CONC, prefetch });

async function measure(scenario, n, work) {
  const begun = performance.now();
  const cpu = process.cpuUsage();
  await work();
  const seconds = (performance.now() - begun) / 1000;
  const { user, system } = process.cpuUsage(cpu);
  const figures = { throughput_per_s: Math.round(n / seconds), cpu_us_per_job_worker: Math.round((user + system) / n) };
  console.log(JSON.stringify({ system: "leasehold-typescript", scenario, n, workers: CONC, prefetch, ...figures }));
}

/** From the worker's start until the server has accepted the last completion. */
async function drain() {
  for (let left = N; left > 0; left -= 1000) {
    await Promise.all(Array.from({ length: Math.min(1000, left) }, () => client.submit(job, payload)));
  }
  await measure("drain", N, async () => {
    const ids = [];
    await new Promise((resolve, reject) => {
      worker.on(job, (_payload, _steps, ctx) => void (ids.push(ctx.id) === N && resolve()), { steps: false });
      worker
        .start()
        .then(() => worker.join(), reject)
        .catch(reject);
    });
    await Promise.all(ids.slice(-CONC).map((id) => client.execution(id).result()));
  });
}

/** Ten steps in sequence. Each caller submits, waits for the result, and submits again. */
async function steps() {
  worker.on(job, async (_payload, steps) => {
    for (let step = 0; step < 10; step++) await steps.run(["step", step], () => step);
  });
  await worker.start();
  const loop = (left) => {
    const caller = async () => {
      while (left-- > 0) await (await client.submit(job, payload)).result();
    };
    return Promise.all(Array.from({ length: CONC }, caller));
  };
  await loop(50);
  await measure("steps", FN, () => loop(FN));
}

const bench = { drain, steps }[process.argv[2]];
if (!bench) throw new Error("Name a bench: drain or steps");
await bench();
await worker.stop();
