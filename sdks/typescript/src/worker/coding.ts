// Passes a claimed task and the calls under its lease through the worker's codec. The time spent waiting for object
// storage does not count toward the task's timeout: `losingTime` wraps such a wait.
import type { Wire } from "../api/types.js";
import { decodeAnswer, encodeRequest, needsEncoding, STORED } from "../codec/calls.js";
import { type Codec, hasMark, isSet, MARK, toText } from "../codec/envelope.js";
import { ownerOf } from "../codec/notes.js";
import { type Holder, type Places, WORKERS_ENTRY, WORKERS_SUSPENSION } from "../codec/places.js";
import type { Waiter } from "../codec/transfers.js";
import { type Encoded, fitted, utf8, withValue } from "../core/codec.js";
import { CodecError, messageOf, Unreachable } from "../core/errors.js";
import { backoffMs, pause } from "../core/time.js";
import { membersOf, objectOf } from "../core/verbatim.js";
import { KeySeed } from "../steps/keys.js";
import type { Assignment, Lease } from "./lease.js";

const VALUE: Places = { value: ["verbatim", "value"] };

/** A decoded value, as JSON text or in base64. */
interface Opened {
  value?: string;
  value_base64?: string;
}

/** A signal's payload cannot be decoded. Unlike a `CodecError` from a handler's own client, it fails no step. */
export class UndecodedSignal extends CodecError {}

/**
 * Describes a task to the code that transfers its values. A *stall* is a wait for the storage that has led to a retry.
 */
function waiterOf(lease: Lease, operation?: string): Waiter {
  return {
    // The time to wait for the storage before repeating a request: until half of the task's time limit has passed, but
    // at least a sixth of the lease. Past its timeout the lease is not renewed, as a renewal would time the task out,
    // so the retry must come before the lease expires.
    patienceMs: () => Math.max(lease.limitMs / 2 - lease.ageMs, lease.task.lease_ttl_ms / 6),
    waiting: (wait) => lease.losingTime(wait),
    // Returns true once nobody needs the transfer, so that it is given up.
    hasLeft(stalls) {
      // After a cancel, the server still takes the result of a step, whose undo must run. That write is given up only
      // at its second stall.
      const isNeeded = lease.mayLinger && operation === "write_steps" && stalls < 2;
      return lease.isDropped || (lease.isLost && !isNeeded);
    },
    report(stall) {
      if (stall) lease.log.warn(`The task is waiting for the codec: ${stall}`);
      return show(lease, stall);
    },
  };
}

/** Sends the JSON of a call with its values encoded, and decodes those of the answer. */
export async function coded<T>(lease: Lease, operation: string, body: string, send: (body: string) => Promise<T>) {
  const encode = () =>
    encodeRequest(
      lease.codec,
      ownerOf(lease.host.connection),
      operation,
      body,
      lease.task.actor?.name,
      waiterOf(lease, operation),
    );
  const answer = await send(
    needsEncoding(lease.codec, operation, body) ? JSON.stringify(await patiently(lease, encode)) : body,
  );
  if (operation === "read_suspension") {
    await decodeAnswer(lease.codec, answer, WORKERS_SUSPENSION).catch((cause: Error) => {
      throw new UndecodedSignal(cause.message, { cause });
    });
  }
  if (operation === "write_steps") {
    const { items } = answer as Wire["StepsWritten"];
    // The write has succeeded, so it must not fail here. The run gets the error when it reads the dropped entries
    // again.
    await decodeEntries(lease, items).catch(() => items.splice(0));
  }
  return answer;
}

/** Reports a result, which travels beside the JSON of its call. */
export function complete(lease: Lease, result: Encoded): Promise<unknown> {
  const isText = typeof result === "string";
  if (result === undefined || !(isSet(lease.codec) || (isText ? result.startsWith(MARK) : hasMark(result)))) {
    return lease.complete(result);
  }
  const data = isText ? utf8(result) : result;
  const owner = ownerOf(lease.host.connection);
  const encoding = patiently(lease, () =>
    lease.codec.encode(data, lease.task.handle, { owner, waiter: waiterOf(lease) }),
  );
  return encoding.then((encoded) => lease.complete(isText ? toText(encoded) : encoded));
}

/**
 * Encodes values. If the codec's store is down, it retries for as long as the lease lasts. Giving the task back instead
 * would repeat the work that produced the values.
 */
async function patiently<T>(lease: Lease, encode: () => Promise<T>): Promise<T> {
  for (let failures = 0; ; await lease.losingTime(pause(backoffMs(failures++, 5000)))) {
    try {
      const encoded = await encode();
      if (failures > 0) await show(lease);
      return encoded;
    } catch (error) {
      // A call that fails after the lease has run out lets the application see that, and it may then stop early.
      lease.mayHaveNoticed ||= lease.hasLapsed;
      // The server may still accept a report, so this must not look like a value that can never be stored.
      if (lease.hasLapsed) throw new Unreachable(messageOf(error), { cause: error });
      if (lease.isLost || lease.isDropped || lease.reason === "shutdown") throw error;
      if (failures > 0) continue;
      lease.log.warn(`The task is waiting for the codec: ${messageOf(error)}`);
      await show(lease, error);
    }
  }
}

export const decodeEntries = <T>(lease: Lease, entries: T[]): Promise<T[]> =>
  decodeAnswer(lease.codec, entries, WORKERS_ENTRY, true, waiterOf(lease));

/** Returns true if the engine has put the payload together from other values. */
const isComposed = ({ payload_encoding, tags }: Assignment) =>
  payload_encoding === "json+results" || "leasehold.after_failure" in tags;

/** Returns false if `openTask` would find nothing to decode. */
export const needsOpening = ({ task }: Lease): boolean =>
  !!(task.actor ?? task.suspension) || isComposed(task) || hasMark(task.payload);

/**
 * Decodes the task's payload and its actor's state. The journal is decoded later, because most of it may be cached. If
 * a message runs again under the same lease, only the state is new.
 */
export async function openTask(lease: Lease): Promise<void> {
  const { codec, task, isDecoded } = lease;
  const { payload } = task;
  lease.isDecoded = true;
  if (!isDecoded) {
    let opened = payload;
    if (hasMark(payload)) opened = await codec.decode(payload, waiterOf(lease));
    else if (isComposed(task) && Buffer.from(payload).includes("$leasehold")) opened = await openParts(lease, payload);
    task.payload = opened;
    const { seed, seed_lacks_payload } = task.steps ?? {};
    if (seed) lease.keySeed = new KeySeed(seed, seed_lacks_payload ? opened : undefined);
    if (task.suspension) await decodeAnswer(codec, task.suspension, WORKERS_SUSPENSION);
  }

  const { actor } = task;
  // A stale state must be written again with the current key. With layers, that holds for a state that is not encoded
  // at all. For an encoded one, `codec.open` decides below.
  lease.hasStaleState = codec.layers.length > 0;
  if (actor?.stored?.includes("$leasehold")) {
    const { state, ...rest } = JSON.parse(actor.stored) as Holder;
    const data = utf8(JSON.stringify(state));
    // The state stays text, so that a number beyond JavaScript's range is noticed.
    const opened = await codec.open(data, waiterOf(lease));
    lease.hasStaleState = opened.isStale;
    if (opened.data !== data) actor.stored = withValue(rest, toText(opened.data), "state", "");
  }
  if (actor?.followers?.includes("$leasehold")) actor.followers = await openFollowers(codec, actor.followers);
}

/**
 * Decodes the values that the engine has put together: the results of upstreams, or the payload and the reason of a
 * failure. They stay JSON text, because parsing would round large numbers.
 */
async function openParts(lease: Lease, payload: Uint8Array): Promise<Uint8Array> {
  const open = <T>(holders: T, places: Places) => decodeAnswer(lease.codec, holders, places, true, waiterOf(lease));
  const whole = membersOf(toText(payload));

  const reason: unknown = JSON.parse(whole.reason ?? "null");
  const failure: Opened & Holder = { value: whole.payload, reason };
  await open(failure, { ...VALUE, reason: ["text", "reason"] });
  if (whole.reason) whole.reason = JSON.stringify(failure.reason);
  // A decoded value that is not JSON is in `payload_base64`, so clear the member that held its envelope.
  if (whole.payload) whole.payload = failure.value ?? "null";
  if (failure.value_base64) whole.payload_base64 = JSON.stringify(failure.value_base64);

  if (whole.results) {
    const results = membersOf(whole.results);
    const bytes = membersOf(whole.results_base64 ?? "{}");
    const parts = Object.entries(results).map(([name, value]): Opened & { name: string } => ({ name, value }));
    for (const { name, value, value_base64 } of await open(parts, VALUE)) {
      if (value === undefined) delete results[name];
      else results[name] = value;
      if (value_base64) bytes[name] = JSON.stringify(value_base64);
    }
    whole.results = objectOf(results);
    if (Object.keys(bytes).length > 0) whole.results_base64 = objectOf(bytes);
  }
  return utf8(objectOf(whole));
}

/**
 * Decodes followers up to the first that is in object storage or cannot be decoded. That one is left for a later claim.
 */
async function openFollowers(codec: Codec, text: string): Promise<string> {
  const opened = [];
  for (const follower of JSON.parse(text) as Holder[]) {
    if (JSON.stringify(follower.payload).startsWith(STORED)) break;
    const [{ status }] = await Promise.allSettled([decodeAnswer(codec, follower, { payload: ["json", "value"] })]);
    if (status === "rejected" || follower.payload === undefined) break;
    opened.push(follower);
  }
  return JSON.stringify(opened);
}

/**
 * Tells the server why the task waits for its codec, so that `explain` shows it. Without `error`, it clears that cause.
 */
export async function show(lease: Lease, error?: unknown): Promise<void> {
  const message = error ? fitted(messageOf(error), 4096) : "";
  // The cause says which report this is, so it is also sent with the empty message that clears the report.
  const report = lease.call("progress", { handle: lease.task.handle, message, cause: "codec_failing" });
  // The log has the error too, so a refusal does no harm.
  await Promise.allSettled([report]);
}
