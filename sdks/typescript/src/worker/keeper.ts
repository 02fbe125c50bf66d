// Renews all leases from a thread, so that a handler that blocks the event loop keeps its lease.
import type { Worker as Thread } from "node:worker_threads";
import { messageOf } from "../core/errors.js";
import { builtin } from "../core/node.js";
import { type Host, type Lease, LOST_CODES } from "./lease.js";
import { stderr } from "./log.js";

/** The thread's code. It is a text, so that no bundler can lose or alter it. Each message from the worker is a tick. */
const SOURCE = `
const load = process.getBuiltinModule;
const { parentPort, workerData } = load("node:worker_threads");
const { urls, headers, ca, leaseMs, blockedMaxMs, lostCodes, logsToStderr } = workerData;
const leases = new Map();
let [tickedAt, isReported, preferred] = [performance.now(), false, 0];

parentPort.on("message", ({ add, drop }) => {
  [tickedAt, isReported] = [performance.now(), false];
  for (const [key, id, kind, handle] of add) leases.set(key, { key, id, kind, handle, renewedAt: tickedAt });
  for (const key of drop) leases.delete(key);
});

function lose({ key }, refusal) {
  if (leases.delete(key)) parentPort.postMessage({ key, refusal });
}

function post(url, body) {
  return new Promise((resolve, reject) => {
    const signal = AbortSignal.timeout(Math.max(leaseMs / 6, 1000));
    const options = { method: "POST", headers, ca, signal, agent: false };
    const answer = (response) => load("node:stream/consumers").json(response).then(resolve, reject);
    load(url.startsWith("https:") ? "node:https" : "node:http").request(url, options, answer).on("error", reject).end(body);
  });
}

// Returns false if a lease is neither renewed nor lost.
async function renew(some) {
  const [index, sentAt] = [preferred, performance.now()];
  const items = some.map(({ id, handle }) => ({ renew: { execution_id: id, handle } }));
  const answer = await post(urls[index] + "/v1/batch", JSON.stringify({ items })).catch(() => null);
  const open = some.filter((lease, at) => {
    const item = answer?.items?.[at];
    if (item?.outcome === "renewed") lease.renewedAt = sentAt;
    else if (lostCodes.includes(item?.answer.code)) lose(lease, item.answer);
    else if (performance.now() - lease.renewedAt > leaseMs) lose(lease, { code: "lease_expired" });
    else return true;
  });
  if (open.length > 0) preferred = (index + 1) % urls.length;
  return open.length === 0;
}

async function round() {
  const [all, begun] = [[...leases.values()], performance.now()];
  const blockedMs = begun - tickedAt;
  if (blockedMs > 5000 && all.length > 0 && !isReported) {
    isReported = true;
    const names = all.slice(0, 20).map(({ kind, id }) => kind + " " + id).join(", ");
    const warning = "The event loop is blocked for over 5 s; move long computations to a thread. Running: " + names;
    // The worker's logger could only write it after the block.
    if (logsToStderr) load("node:fs").writeSync(2, "leasehold: " + warning + "\\n");
    else parentPort.postMessage({ warning });
  }
  const batches = [];
  if (blockedMs > blockedMaxMs) for (const lease of all) lose(lease, { code: "lease_expired" });
  else while (all.length > 0) batches.push(renew(all.splice(0, 256)));
  const isDone = (await Promise.all(batches)).every(Boolean);
  const periodMs = Math.min(3000, leaseMs / 3);
  setTimeout(round, isDone ? Math.max(0, begun + periodMs - performance.now()) : periodMs / 10);
}

round();
`;

type Note = { key: number; refusal: Parameters<Lease["learn"]>[0] } | { warning: string };

export class Keeper {
  readonly #leases = new Map<number, Lease>();
  readonly #keys = new Map<Lease, number>();
  #count = 0;
  #dropped: number[] = [];
  #thread?: Thread;
  #ticker?: NodeJS.Timeout;

  constructor(
    private readonly host: Host,
    private readonly times: { leaseMs: number; blockedMaxMs: number },
  ) {}

  /** Resolves once the thread runs. */
  async start(): Promise<void> {
    this.#ticker = setInterval(() => this.#tick(), Math.min(1000, this.times.blockedMaxMs / 4));
    await builtin("node:events").once(this.#spawn(), "online");
  }

  /** The message reaches the thread even if the event loop blocks at once. */
  add(leases: Lease[]): void {
    const add = leases.map((lease) => {
      this.#leases.set(++this.#count, lease);
      this.#keys.set(lease, this.#count);
      return entry([this.#count, lease]);
    });
    this.#thread?.postMessage({ add, drop: this.#dropped.splice(0) });
  }

  /** The thread learns of it with the next message. */
  drop(lease: Lease): void {
    const key = this.#keys.get(lease)!;
    this.#keys.delete(lease);
    this.#leases.delete(key);
    this.#dropped.push(key);
  }

  async stop(): Promise<void> {
    clearInterval(this.#ticker);
    await this.#thread?.removeAllListeners("exit").terminate();
  }

  #tick(): void {
    if (!this.#thread) this.#spawn();
    this.add([]);
  }

  #spawn(): Thread {
    const { connection, logger } = this.host;
    const { urls, headers, ca } = connection.settings;
    const workerData = { urls, headers, ca, ...this.times, lostCodes: LOST_CODES, logsToStderr: logger === stderr };
    // Without the application's flags and variables, the thread runs none of its loaders.
    const thread = new (builtin("node:worker_threads").Worker)(SOURCE, {
      eval: true,
      workerData,
      execArgv: [],
      env: {},
    });
    thread.on("message", (note: Note) => {
      if ("warning" in note) logger.warn(note.warning);
      else this.#leases.get(note.key)?.learn(note.refusal);
    });
    thread.on("error", (error) => logger.error(`The thread that renews leases has failed: ${messageOf(error)}`));
    thread.on("exit", () => (this.#thread = undefined));
    thread.postMessage({ add: [...this.#leases].map(entry), drop: [] });
    return (this.#thread = thread);
  }
}

function entry([key, { task }]: [number, Lease]) {
  return [key, task.id, task.execution_kind, task.handle];
}
