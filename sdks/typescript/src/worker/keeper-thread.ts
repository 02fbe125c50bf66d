// The code of the keeper's thread. It is a string, so that no bundler can lose or alter it.
//
// The thread renews all leases in rounds. It also renews a started task at its time limit, because the server times an
// attempt out only at a renewal. While the event loop is blocked, the thread acts for the worker: it sends
// finished reports, returns unstarted tasks, and keeps the quota slots of cancelled handlers.
//
// `round` does the regular renewals, and `watch` does everything that depends on a time limit or a blocked worker.
// Every message from the worker, except a report, is a *tick* that shows that its event loop runs. After 3 s without
// one, the worker is *frozen*.
import { BLOCK_MS } from "./blocks.js";
import { REQUEST_SOURCE } from "./keeper-request-source.js";
import { OVERDUE_PAUSE_MS } from "./lease.js";
import { REPORT_BYTES } from "./shared-reports.js";
import { START_STATES, WAIT_SHARE } from "./start.js";

export const SOURCE = `
const load = process.getBuiltinModule;
const { parentPort, workerData } = load("node:worker_threads");
const { urls, headers, authorities, leaseMs, blockedMaxMs, graceMs, exitsWhenFrozen, lostCodes, logsToStderr } = workerData;
// Each address is tried with this thread's CAs first, because the worker's list lacks those of OpenSSL's own store.
const routes = authorities.flatMap((ca) => urls.map((url) => [url, ca]));
const leases = new Map();
// Also holds the lost leases, until the worker drops them.
const running = new Map();
const FROZEN_MS = 3000;
// The most requests that it has open for a blocked worker.
const CALLS_MAX = 32;
const STATES = ${JSON.stringify(START_STATES)};
const isFrozen = () => performance.now() - tickedAt > FROZEN_MS;
const hasStarted = ({ states, index }) => Atomics.load(states, index) === STATES.started;
// A renewal that arrives after the time limit would time out a task that has never run.
const mayRenew = (lease) => (hasStarted(lease) ? !isHeld(lease) : lease.limitAt - performance.now() >= lease.limitMs / 2);
// A prefetched task starts or goes back before it needs a renewal, which a pause of the process could make late.
const isFresh = (lease) => lease.hold && !hasStarted(lease) && performance.now() - lease.renewedAt < periodMs / 2;
const namesOf = (some) => some.slice(0, 20).map(({ kind, id }) => kind + " " + id).join(", ");
const print = (text) => load("node:fs").writeSync(2, "leasehold: " + text + "\\n");
const periodMs = Math.min(3000, leaseMs / 3);
let tickedAt = performance.now();
let isReported = false;
let preferred = 0;
let openCalls = 0;
let watching;

parentPort.on("message", ({ add = [], drop = [], helped, abandoned, finished, report }) => {
  // Every other message is a tick. A report may come between two handlers that block in a row.
  if (report) {
    if (leases.has(finished)) Object.assign(leases.get(finished), { report, reports: undefined });
    return;
  }

  tickedAt = performance.now();
  isReported = false;
  add.forEach(addLeases);
  for (const key of drop) {
    leases.delete(key);
    running.delete(key);
  }
  leases.delete(abandoned);
  const lease = leases.get(helped?.key);
  if (lease) lease.renewedAt = lease.helpedAt = Math.max(lease.renewedAt, helped.at);
  if (running.size > 0) watching ??= setTimeout(watch, 100);
});

// Reads the result of columnsOf.
function addLeases({ uptime, firstKey, firstIndex, states, ids, handles, kinds, hasQuota, limits }) {
  // The whole process may have been paused since the message was sent.
  const sentAt = performance.now() - (process.uptime() - uptime) * 1000;
  const handleList = handles.split("\\n");
  ids.split("\\n").forEach((id, at) => {
    const holdInMs = limits?.holdInMs[at];
    const lease = {
      key: firstKey + at,
      index: firstIndex + at,
      id,
      states,
      kind: kinds[at],
      handle: handleList[at],
      hasQuota: hasQuota[at],
      limitMs: limits?.limitMs[at] ?? Infinity,
      limitAt: sentAt + (limits?.leftMs[at] ?? Infinity),
      reports: limits?.reports,
      hold: holdInMs === undefined ? undefined : { beginsAt: sentAt + holdInMs, lengthsMs: limits.holdsMs },
      renewedAt: tickedAt,
      nextCallAt: 0,
    };
    leases.set(lease.key, lease);
    running.set(lease.key, lease);
  });
}

function lose({ key }, refusal, cause) {
  if (leases.delete(key)) parentPort.postMessage({ key, refusal, cause });
}

// See RenewalHold. Once a frozen worker's report is delivered, only a refused renewal shows that the task has ended.
function isHeld({ hold, index, isDelivered }) {
  if (!hold || (isDelivered && isFrozen())) return false;
  const heldMs = performance.now() - hold.beginsAt;
  return heldMs >= 0 && heldMs < Atomics.load(hold.lengthsMs, index);
}

// A started task is still renewed afterwards, so that the server starts no second copy beside its handler.
function lapseIfExpired(lease, cause) {
  if (lease.hasLapsed || performance.now() - lease.renewedAt <= leaseMs) return;
  // A frozen worker cannot act on a lapse, and only a refusal ends its process before blockedMax.
  if (exitsWhenFrozen && isFrozen()) return;

  lease.hasLapsed = true;
  if (!hasStarted(lease)) lose(lease, undefined, cause);
  else if (leases.has(lease.key)) parentPort.postMessage({ key: lease.key, cause });
}

// Defines keeperRequest, the exports of keeper-request.ts.
${REQUEST_SOURCE}

function post(url, ca, body) {
  const signal = AbortSignal.timeout(Math.max(Math.ceil(leaseMs / 6), 1000));
  return keeperRequest.post(url, body, { headers, ca, proxy: workerData.proxy, signal });
}

// Returns false if a lease is neither renewed nor lost.
async function renew(some) {
  const index = preferred;
  const sentAt = performance.now();
  const items = some.map(({ id, handle }) => ({ renew: { execution_id: id, handle } }));
  const [url, ca] = routes[index];
  const answer = await post(url + "/v1/batch", ca, JSON.stringify({ items })).catch((error) => error);
  const cause = answer?.message || answer?.code || "the response did not include a renewal";
  const open = some.filter((lease, at) => {
    const item = answer?.items?.[at];
    if (item?.outcome === "renewed") lease.renewedAt = sentAt;
    else if (lostCodes.includes(item?.answer.code)) {
      lease.refusedAt = performance.now();
      lose(lease, item.answer);
    } else {
      lapseIfExpired(lease, cause);
      return leases.has(lease.key) && !(performance.now() - lease.helpedAt < periodMs / 2);
    }
  });
  if (open.length > 0) {
    preferred = (index + 1) % routes.length;
    parentPort.postMessage({ open: open.map(({ key }) => key), at: performance.now(), cause });
  }
  return open.length === 0;
}

async function round() {
  const all = [...leases.values()].filter((lease) => mayRenew(lease) && !isFresh(lease));
  const begun = performance.now();
  const blockedMs = begun - tickedAt;
  if (blockedMs > 5000 && running.size > 0 && !isReported) {
    isReported = true;
    const names = namesOf([...running.values()]);
    const warning =
      "The event loop has been blocked for over 5 s; move long computations to a thread. Running: " + names;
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

// Makes a call for a blocked worker. Returns nothing if it should be retried.
// The worker makes the same call once it runs again, and logs a failure then.
async function callFor(lease, path, body) {
  const [url, ca] = routes[preferred];
  lease.nextCallAt = Infinity;
  openCalls++;
  const [{ value }] = await Promise.allSettled([post(url + path, ca, body)]);
  openCalls--;
  lease.nextCallAt = performance.now() + periodMs / 10;
  if (!value && url === routes[preferred][0]) preferred = (preferred + 1) % routes.length;
  return value;
}

// Returns the outcome of one item of a batch, or nothing if it should be retried.
async function sendItem(lease, item) {
  const response = (await callFor(lease, "/v1/batch", '{"items":[' + item + "]}"))?.items?.[0];
  const status = response?.outcome === "refused" && response.answer.status;
  return status === 408 || status === 429 || status >= 500 ? undefined : response?.outcome;
}

function takeSharedReport(lease) {
  const { reports, index } = lease;
  const length = reports && Atomics.load(reports.lengths, index);
  if (!length) return undefined;
  lease.reports = undefined;
  return Buffer.from(reports.bytes.buffer, index * ${REPORT_BYTES}, length).toString();
}

async function sendReport(lease) {
  const { report } = lease;
  lease.isDelivered = !!(await sendItem(lease, report));
  if (lease.isDelivered && lease.report === report) lease.report = undefined;
}

async function giveBack(lease) {
  if (Atomics.compareExchange(lease.states, lease.index, STATES.waiting, STATES.returned) === STATES.started) return;
  const body = JSON.stringify({ handle: lease.handle, started: false });
  const response = await callFor(lease, "/v1/executions/" + lease.id + "/give-back", body);
  if (!response?.public_state && !lostCodes.includes(response?.code)) return;
  running.delete(lease.key);
  lose(lease, { code: "stale_lease" });
}

// Sequence 0 cannot displace a write of the worker. The server refuses it once the run has written to its journal.
async function keepQuotaSlot(lease) {
  const linger_ms = Math.min(leaseMs, workerData.lingerMaxMs);
  const write_steps = { execution_id: lease.id, handle: lease.handle, sequence: 0, seen: 0, entries: [], linger_ms };
  const outcome = await sendItem(lease, JSON.stringify({ write_steps }));
  if (outcome) lease.nextCallAt = outcome === "refused" ? Infinity : performance.now() + periodMs;
}

// Returns the function that makes the call which a lease needs now, if any.
function callDue(lease, now) {
  const blockedMs = now - tickedAt > ${BLOCK_MS} ? now - tickedAt : 0;
  if (!hasStarted(lease)) {
    const mayExpire = !mayRenew(lease) && now - lease.renewedAt > leaseMs / 2;
    return mayExpire || blockedMs > Math.min(FROZEN_MS, lease.limitMs * ${WAIT_SHARE}) ? giveBack : undefined;
  }
  if (blockedMs === 0) return undefined;
  lease.report ??= takeSharedReport(lease);
  if (lease.report) return sendReport;
  return lease.hasQuota && now - lease.refusedAt < graceMs ? keepQuotaSlot : undefined;
}

async function renewOverdue(some) {
  for (const lease of some) lease.limitAt = Infinity;
  await renew(some);
  for (const lease of some) lease.limitAt = performance.now() + ${OVERDUE_PAUSE_MS};
}

function watch() {
  const now = performance.now();
  const overdue = [];
  for (const lease of running.values()) {
    if (now >= lease.nextCallAt && openCalls < CALLS_MAX) callDue(lease, now)?.(lease);
    if (!hasStarted(lease) || !leases.has(lease.key)) continue;
    if (isHeld(lease)) lapseIfExpired(lease, "none was sent, because it would have timed the task out");
    else if (now >= lease.limitAt) overdue.push(lease);
  }
  while (overdue.length > 0) renewOverdue(overdue.splice(0, 256));
  watching = running.size > 0 ? watching.refresh() : undefined;
}

function reasonToExit() {
  const now = performance.now();
  if (!isFrozen()) return undefined;
  if (now - tickedAt > blockedMaxMs) return "for longer than blockedMax";
  const isSpent = running.size > 0 && [...running.values()].every(({ refusedAt }) => now - refusedAt > graceMs);
  return isSpent ? "beyond the grace period of its last task" : undefined;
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
