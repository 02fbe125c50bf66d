// Renews all leases from a thread, so that a handler that blocks the event loop keeps its lease.
// The thread lacks the application's setup of TLS and DNS, so the worker's own connection stands in where it fails.
import type { Worker as Thread } from "node:worker_threads";
import { VIA_SOURCE } from "../api/proxy.js";
import { LeaseholdError, messageOf, Refused } from "../core/errors.js";
import { stderr } from "../core/log.js";
import { builtin } from "../core/node.js";
import { clearInterval, setInterval } from "../core/timers.js";
import { type Host, type Lease, LOST_CODES } from "./lease.js";

/** The thread's code. It is a text, so that no bundler can lose or alter it. Each message from the worker is a tick. */
const SOURCE = `
const load = process.getBuiltinModule;
const { parentPort, workerData } = load("node:worker_threads");
const { urls, headers, authorities, leaseMs, blockedMaxMs, graceMs, exitsWhenFrozen, lostCodes, logsToStderr } = workerData;
// Each address is tried with this thread's CAs first, because the worker's list lacks those of OpenSSL's own store.
const routes = authorities.flatMap((ca) => urls.map((url) => [url, ca]));
const leases = new Map();
// Also holds the lost leases, until the worker drops them.
const running = new Map();
const isFrozen = () => performance.now() - tickedAt > 3000;
const namesOf = (some) => some.slice(0, 20).map(({ kind, id }) => kind + " " + id).join(", ");
const print = (text) => load("node:fs").writeSync(2, "leasehold: " + text + "\\n");
const periodMs = Math.min(3000, leaseMs / 3);
let tickedAt = performance.now();
let isReported = false;
let preferred = 0;

parentPort.on("message", ({ add = [], drop = [], helped }) => {
  tickedAt = performance.now();
  isReported = false;
  for (const [key, id, kind, handle] of add) {
    leases.set(key, { key, id, kind, handle, renewedAt: tickedAt });
    running.set(key, leases.get(key));
  }
  for (const key of drop) {
    leases.delete(key);
    running.delete(key);
  }
  const lease = leases.get(helped?.key);
  if (lease) lease.renewedAt = lease.helpedAt = Math.max(lease.renewedAt, helped.at);
});

function lose({ key }, refusal, cause) {
  if (leases.delete(key)) parentPort.postMessage({ key, refusal, cause });
}
${VIA_SOURCE}

function post(url, ca, body) {
  return new Promise((resolve, reject) => {
    const signal = AbortSignal.timeout(Math.max(Math.ceil(leaseMs / 6), 1000));
    const options = via(workerData.proxy, url, { method: "POST", headers, ca, signal, agent: false });
    const answer = (response) => load("node:stream/consumers").json(response).then(resolve, reject);
    load(url.startsWith("https:") ? "node:https" : "node:http").request(url, options, answer).on("error", reject).end(body);
  });
}

// Returns false if a lease is neither renewed nor lost.
async function renew(some) {
  const index = preferred;
  const sentAt = performance.now();
  const items = some.map(({ id, handle }) => ({ renew: { execution_id: id, handle } }));
  const [url, ca] = routes[index];
  const answer = await post(url + "/v1/batch", ca, JSON.stringify({ items })).catch((error) => error);
  const cause = answer?.message || answer?.code || "the answer has no renewal";
  // A frozen worker cannot act on a lapse, and only a refusal ends its process before blockedMax.
  const mayLapse = !(exitsWhenFrozen && isFrozen());
  const open = some.filter((lease, at) => {
    const item = answer?.items?.[at];
    if (item?.outcome === "renewed") lease.renewedAt = sentAt;
    else if (lostCodes.includes(item?.answer.code)) {
      lease.refusedAt = performance.now();
      lose(lease, item.answer);
    } else if (mayLapse && performance.now() - lease.renewedAt > leaseMs) lose(lease, undefined, cause);
    else return !(performance.now() - lease.helpedAt < periodMs / 2);
  });
  if (open.length > 0) {
    preferred = (index + 1) % routes.length;
    parentPort.postMessage({ open: open.map(({ key }) => key), at: performance.now(), cause });
  }
  return open.length === 0;
}

async function round() {
  const all = [...leases.values()];
  const begun = performance.now();
  const blockedMs = begun - tickedAt;
  if (blockedMs > 5000 && running.size > 0 && !isReported) {
    isReported = true;
    const names = namesOf([...running.values()]);
    const warning = "The event loop is blocked for over 5 s; move long computations to a thread. Running: " + names;
    // The worker's logger could only write it after the block.
    if (logsToStderr) print(warning);
    else parentPort.postMessage({ warning });
  }
  const batches = [];
  if (blockedMs > blockedMaxMs) for (const lease of all) lose(lease, { code: "lease_expired" });
  else while (all.length > 0) batches.push(renew(all.splice(0, 256)));
  const isDone = (await Promise.all(batches)).every(Boolean);
  setTimeout(round, isDone ? Math.max(0, begun + periodMs - performance.now()) : periodMs / 10);
}

function reasonToExit() {
  const now = performance.now();
  if (!isFrozen()) return undefined;
  if (now - tickedAt > blockedMaxMs) return "for longer than blockedMax";
  const isSpent = running.size > 0 && [...running.values()].every(({ refusedAt }) => now - refusedAt > graceMs);
  return isSpent ? "beyond the grace of its last task" : undefined;
}

// After a pause of the whole process this thread may wake first, so a reason must hold for several looks.
let looks = 0;
function exitIfFrozen() {
  const reason = reasonToExit();
  looks = reason ? looks + 1 : 0;
  if (looks !== 5) return;
  try {
    const names = namesOf([...running.values()]) || "no task";
    print("Killing this process, because its event loop is blocked " + reason + ". Running: " + names);
  } finally {
    // process.exit would end only this thread, and a handler of another signal would need the event loop.
    process.kill(process.pid, "SIGKILL");
  }
}

if (exitsWhenFrozen) setInterval(exitIfFrozen, 200);
round();
`;

type Note = { key: number; refusal?: Parameters<Lease["learn"]>[0]; cause?: string } | { warning: string } | Unrenewed;

/** Leases that the thread has failed to renew. `at` is on its own clock. */
interface Unrenewed {
  open: number[];
  at: number;
  cause: string;
}

export class Keeper {
  readonly #leases = new Map<number, Lease>();
  readonly #keys = new Map<Lease, number>();
  readonly #renewing = new Set<number>();
  readonly #loggedCauses = new Set<string>();
  #count = 0;
  #dropped: number[] = [];
  #thread?: Thread;
  #ticker?: NodeJS.Timeout;

  constructor(
    private readonly host: Host,
    private readonly settings: { leaseMs: number; blockedMaxMs: number; graceMs: number; exitsWhenFrozen: boolean },
  ) {}

  /** Resolves once the thread runs. */
  async start(): Promise<void> {
    if (this.settings.exitsWhenFrozen && process.pid === 1) {
      const remedy = "start the container with an init process, as with docker run --init";
      throw new LeaseholdError(`exitWhenFrozen cannot work, because process 1 cannot kill itself; ${remedy}.`);
    }
    this.#ticker = setInterval(() => this.#tick(), Math.min(1000, this.settings.blockedMaxMs / 4));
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

  /** Renews a lease over the worker's own connection. */
  async #renew(key: number, { at, cause }: Unrenewed): Promise<void> {
    const lease = this.#leases.get(key);
    if (!lease || this.#renewing.has(key)) return;
    const { id, handle } = lease.task;
    this.#renewing.add(key);
    try {
      await this.host.outbox.add({ operation: "renew", id, body: () => JSON.stringify({ execution_id: id, handle }) });
    } catch (error) {
      // The thread sends the lease again, and its lapse is logged.
      if (error instanceof Refused && this.#leases.has(key)) lease.learn(error);
      return;
    } finally {
      this.#renewing.delete(key);
    }
    this.#thread?.postMessage({ helped: { key, at } });
    if (this.#loggedCauses.has(cause)) return;
    this.#loggedCauses.add(cause);
    const effect = "While that lasts, the event loop renews them, and a handler that blocks it may lose its lease";
    this.host.logger.warn(`The thread that renews leases cannot reach the server (${cause}). ${effect}.`);
  }

  #spawn(): Thread {
    const { connection, logger } = this.host;
    const { urls, headers, ca, proxy } = connection.settings;
    const authorities = [ca, ca ?? defaultAuthorities(urls)];
    const workerData = {
      urls,
      headers,
      authorities,
      proxy,
      ...this.settings,
      lostCodes: LOST_CODES,
      logsToStderr: logger === stderr,
    };
    // Without the application's flags and variables, the thread runs none of its loaders.
    const thread = new (builtin("node:worker_threads").Worker)(SOURCE, {
      eval: true,
      workerData,
      execArgv: [],
      env: {},
    });
    thread.on("message", (note: Note) => {
      if ("warning" in note) return logger.warn(note.warning);
      if ("open" in note) return note.open.forEach((key) => void this.#renew(key, note));
      const lease = this.#leases.get(note.key);
      if (note.refusal) lease?.learn(note.refusal);
      else lease?.lapse(note.cause!);
    });
    thread.on("error", (error) => logger.error(`The thread that renews leases has failed: ${messageOf(error)}`));
    thread.on("exit", () => (this.#thread = undefined));
    thread.postMessage({ add: [...this.#leases].map(entry), drop: [] });
    return (this.#thread = thread);
  }
}

/** Returns the CAs that this thread trusts, where Node can list them. `--use-system-ca` may hold for one thread only. */
function defaultAuthorities(urls: string[]): string[] | undefined {
  if (!urls.some((url) => url.startsWith("https:"))) return undefined;
  return (builtin("node:tls") as { getCACertificates?(): string[] }).getCACertificates?.();
}

function entry([key, { task }]: [number, Lease]) {
  return [key, task.id, task.execution_kind, task.handle];
}
