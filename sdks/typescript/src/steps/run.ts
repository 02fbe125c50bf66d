// Runs the body of a step until it has a result or a final error.
import { checkSize, decode, encode, type Encoded, type Schema, sizeOf } from "../core/codec.js";
import { messageOf, Permanent, refuseUnknown } from "../core/errors.js";
import { builtin } from "../core/node.js";
import { backoffOf, type Child, type Retries, retryPolicy } from "../core/task.js";
import { inSpan } from "../core/telemetry.js";
import { isLockout } from "../worker/lease.js";
import { checkRetryOn, LEAVE, outcomeOf, postpone } from "../worker/outcome.js";
import { VALUE_BYTES_MAX } from "./plan.js";
import { type Checked, inBody, RENAME, type Site, unfit } from "./site.js";
import type { Body, NewEntry } from "./state.js";

/** One try of a step, as its body sees it. */
export interface Step {
  /** The name, with its scopes. */
  readonly name: string;
  /** The number of failed tries before this one. */
  readonly retryCount: number;
  /** Returns an idempotency key for outside services, as a UUID. All tries have the same one. */
  key(): string;
}

export interface RunOptions<T> extends Retries {
  /** Reads the stored JSON, on the first run too. It may turn a text into a `Date`. */
  returns?: Schema<T>;
  /** Names the execution that reverses this step if the handler ends without success. */
  undo?: (value: T) => Child;
}

/** A UUID of version 5 in the nil namespace, as in every SDK. */
export function stepKey(executionId: string, createdAt: number, generation: number, name: string): string {
  const text = `${executionId}\n${createdAt}\n${generation}\n${name}`;
  const hash = builtin("node:crypto").createHash("sha1").update(new Uint8Array(16)).update(text).digest();
  hash[6] = (hash[6]! & 0x0f) | 0x50;
  hash[8] = (hash[8]! & 0x3f) | 0x80;
  return hash.toString("hex", 0, 16).replace(/^(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
}

export interface Try {
  step: Step;
  body: Body;
}

/** An entry that a try has queued. `after` is the step's entry before it. */
interface Queued {
  after?: number;
  isBackoff: boolean;
}

/** Returns the stored outcome of a step. Without one, `work` makes its `result` entry. */
export function run<T>(site: Site, options: RunOptions<T>, work: (next: Try) => Promise<NewEntry>): Promise<T> {
  const { returns, undo, retries, backoff, retryOn, ...rest } = options;
  if (!site.hasEnded) {
    refuseUnknown(rest, "A step");
    retryPolicy(options);
  }
  return repeat(site, returns, (next) => attempt(site, next, options, work));
}

export async function repeat<T>(
  site: Site,
  returns: Schema<T> | undefined,
  once: (next: Try) => Promise<Queued>,
): Promise<T> {
  for (let queued: Queued | undefined; ;) {
    const next = await site.until(() => nextTry(site, queued));
    if ("step" in next) queued = await once(next);
    else if (queued && site.state.reruns) return site.end({ type: "rerun" });
    else return site.decode(next.stored, returns, `${RENAME}, or keep its schema readable`);
  }
}

/** Finds the outcome of a step, or begins its next try. */
function nextTry({ state, name }: Site, queued: Queued | undefined): Checked<Try | { stored: Encoded }> {
  const stored = state.journal.steps.get(name);
  const backoff = (): Checked<never> => ({ need: "any", sources: [{ kind: "error", name }] });
  // A backoff is a wait at once, so that its entry and the park share a write.
  if (queued && queued.after === stored?.seq) return queued.isBackoff ? backoff() : { need: "write", name };
  if (stored?.kind === "result" && !stored.of) return { value: { stored: stored.value } };
  if (stored && stored.kind !== "backoff") throw unfit(name, stored);
  if (stored && !stored.endedBy) return backoff();
  if (state.isRaising) return { need: "turn" };
  const [{ execution_id, created_at }, generation] = [state.lease.task, state.journal.generation(name)];
  const key = () => stepKey(execution_id, created_at, generation, name);
  return { value: { step: { name, retryCount: stored?.errors ?? 0, key }, body: state.beginBody() } };
}

/** Runs one try, and queues its `result` or its `error`. */
export async function attempt(
  site: Site,
  next: Try,
  policy: Retries,
  work: (next: Try) => Promise<NewEntry>,
): Promise<Queued> {
  const [{ state, name }, { lease }, begun] = [site, site.state, performance.now()];
  try {
    if (state.stop || lease.reason || lease.host.isStopping) return site.end(LEAVE);
    let entry: NewEntry;
    try {
      const options = () => ({ attributes: { name } });
      entry = await inSpan(lease.host.telemetry, "step", options, () => inBody(next.body, () => work(next)));
      // It may have returned early, with half its work.
      if (lease.reason) return site.end(LEAVE);
    } catch (thrown) {
      const error = lease.frames.takeFailure(thrown) ? unstorable(thrown) : thrown;
      const outcome = state.isMisused ? LEAVE : outcomeOf(lease, error);
      if (outcome.type !== "fail") return site.end(outcome);
      if (isLockout(error)) return site.end(postpone(lease, messageOf(error)));
      lease.log.warn(`A try of the step ${JSON.stringify(name)} has failed: ${outcome.reason}`);
      const mayRetry = checkRetryOn(site.log, outcome, policy.retryOn);
      const sleep_ms = mayRetry ? pauseAfter(policy, next.step.retryCount) : undefined;
      entry = { kind: "error", name, reason: outcome.reason, category: outcome.category, sleep_ms };
    }
    state.push({ ...entry, took_ms: Math.round(performance.now() - begun) });
    return { after: state.journal.steps.get(name)?.seq, isBackoff: entry.sleep_ms !== undefined };
  } finally {
    state.endBody(next.body);
  }
}

/** Returns the backoff after a failed try, or none if it is the last. */
function pauseAfter(policy: Retries, count: number): number | undefined {
  const { retries = 3, backoff = { initial: { seconds: 1 } } } = policy;
  if (count >= retries) return undefined;
  const rule = backoffOf(backoff);
  if (rule.type === "fixed") return rule.delay_ms;
  const full = Math.floor(Math.min(rule.initial_delay_ms * rule.multiplier ** count || 0, rule.max_delay_ms));
  return rule.jitter ? Math.floor(Math.random() * (full + 1)) : full;
}

const unstorable = (error: unknown) =>
  isLockout(error) ? error : new Permanent(messageOf(error), { category: "step_refused" });

export function encodeValue(site: Site, value: unknown): Encoded {
  try {
    const encoded = encode(value, "the value", site.log);
    checkSize("the value", sizeOf(encoded), VALUE_BYTES_MAX);
    return encoded;
  } catch (error) {
    throw unstorable(error);
  }
}

/** Returns the `result` of a value, once the frames before it are durable. Every run must be able to read it. */
export async function resultEntry<T>(site: Site, value: Encoded, { returns, undo }: RunOptions<T>): Promise<NewEntry> {
  await site.state.lease.frames.flush().catch((error: unknown) => {
    throw unstorable(error);
  });
  const entry: NewEntry = { kind: "result", name: site.name, value };
  if (!returns && !undo && typeof value !== "object") return entry;
  try {
    const read = await decode(value, returns, "the value, read back from its stored form,");
    if (undo) entry.undo = undo(read).request;
    if (undo && !entry.undo) throw new TypeError("undo must return child(task, payload)");
    checkSize("the undo", sizeOf(JSON.stringify(entry.undo)), 64 << 10);
    return entry;
  } catch (error) {
    throw unstorable(error);
  }
}
