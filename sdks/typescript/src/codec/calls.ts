// Applies a codec to the users' values in a request or a response. `places.ts` lists where each operation has such
// values.
//
// Encoding is deterministic, and takes a salt. A retried request has the same salt, and so the same bytes, by which the
// server recognises it.
import { fitted, fromBase64, toBase64, utf8 } from "../core/codec.js";
import { messageOf } from "../core/errors.js";
import { canonical, isSame } from "./canonical.js";
import { spellingOf03 } from "./digests-0.3.js";
import { type Codec, escaped, hasMark, isSet, MARK, MARK_BASE64, sha256, toText, UNDECODED } from "./envelope.js";
import type { Owner } from "./notes.js";
import { type Found, type Holder, type Places, REQUESTS, valuesIn } from "./places.js";
import { inParallel, type Waiter } from "./transfers.js";

/** The start of an envelope that only names an object in the codec's store. */
export const STORED = `${MARK}"codec":"stored"`;

const REASON_BYTES_MAX = 4096;

/**
 * Returns true if a request must be encoded. Even without a codec, a value that looks like an envelope must be escaped.
 */
export const needsEncoding = (codec: Codec, operation: string, body: string): boolean =>
  operation in REQUESTS && (isSet(codec) || body.includes("$leasehold") || body.includes(MARK_BASE64));

/**
 * Returns the arguments in `body`, with their values encoded. `owner` identifies the engine that uses the stored
 * objects, `actor` names the actor whose state is sent, and `waiter` is the task that waits for uploads.
 */
export async function encodeRequest<T = Holder>(
  codec: Codec,
  owner: Owner | undefined,
  operation: string,
  body: string,
  actor = "",
  waiter?: Waiter,
): Promise<T> {
  const args = JSON.parse(body) as Record<string, string | undefined>;
  const { flow_id, execution_id, handle, sequence, idempotency_key, key } = args;
  const encode = async (found: Found, at: number) => {
    const { holder } = found;
    const [, role] = found.place;
    const data = read(found);
    // The server merges the summary frames of a stream, so it must be able to read them.
    if (holder.mode === "summary") return;
    // An imported state has its own address. Its salt must not depend on its place in the request.
    const isImport = operation === "import_actors";
    const origin = isImport
      ? [holder.namespace, holder.name, holder.key]
      : [at, execution_id, handle, sequence, idempotency_key, key];
    // An item of a bulk has the salt that it would have alone.
    const id = operation === "create_executions" ? (holder.execution_id as string | undefined) : execution_id;
    // A payload's salt is its idempotency key, or else the UUID in its id. Any other value's salt is its position.
    const salt =
      role === "payload"
        ? ((holder.idempotency_key as string | undefined) ?? (flow_id ?? id ?? "").slice(-36))
        : JSON.stringify(origin);
    const encoded = await (role === "reason"
      ? encodeReason(codec, data, salt)
      : codec.encode(data, salt, { inline: role === "inline", owner, waiter }));
    if (encoded === data) return;
    const state = holder.state as Holder;
    // The payload of a schedule has no salt, and is compared with no repeat.
    write(found, role === "payload" && salt ? await withDigests(codec, encoded, data, salt) : encoded);
    if (role === "state") addPublic(codec, isImport ? String(holder.name) : actor, state, holder.state as Holder);
  };

  const values = valuesIn(args, REQUESTS[operation]);
  const sizes = codec.store && values.length > 1 ? values.map((found) => read(found).length) : [];
  const largestBytes = sizes.reduce((a, b) => Math.max(a, b), 0);
  await inParallel(values, encode, largestBytes);
  return args as T;
}

/** Copies the fields of an actor's state that the codec declares `public` next to the envelope, unencrypted. */
export function addPublic(codec: Codec, actor: string, plain: Holder, encoded: Holder): void {
  for (const field of codec.public.get(actor) ?? []) {
    // JavaScript puts numeric keys first in an object, but an envelope must begin with `$leasehold`.
    if (/\D/.test(field)) encoded[field] ??= plain[field];
  }
}

/** Adds the digests of a payload to its envelope, by which the engine recognises a repeat. */
async function withDigests(codec: Codec, encoded: Uint8Array, data: Uint8Array, salt: string): Promise<Uint8Array> {
  // A digest without a key would let anybody test guesses, so only a codec without layers writes one.
  const isOnlyStored = codec.layers.length === 0 && toText(encoded).startsWith(STORED);
  const digests = isOnlyStored ? [await unkeyedDigest(escaped(codec, data))] : await keyedDigests(codec, data, salt);
  return digests.length > 0 ? utf8(`${toText(encoded).slice(0, -1)},"digests":${JSON.stringify(digests)}}`) : encoded;
}

const unkeyedDigest = async (data: Uint8Array) => `sha256:${toBase64(await sha256(canonical(data)))}`;

/**
 * Returns the digests of a payload under each key. They cover the canonical form of the JSON, and also the form that
 * version 0.3.0 used, so that a duplicate of that version's submit is recognised.
 */
async function keyedDigests({ layers }: Codec, data: Uint8Array, salt: string): Promise<string[]> {
  if (!layers.some((layer) => "digests" in layer)) return [];
  const own = canonical(data);
  const stored = spellingOf03(data);
  const digests: string[] = [];
  for (const spelling of isSame(own, stored) ? [own] : [own, stored]) {
    for (const layer of layers) digests.push(...((await layer.digests?.(spelling, utf8(salt))) ?? []));
  }
  return digests;
}

/**
 * Encodes the text of an error if the codec covers those. The text is shortened until its envelope fits the limit.
 * Errors of the codec itself stay readable, because operators need them.
 */
async function encodeReason(codec: Codec, data: Uint8Array, salt: string): Promise<Uint8Array> {
  if (!(codec.reasons || hasMark(data)) || toText(data).startsWith(UNDECODED)) return data;
  const encoded = await codec.encode(data, salt, { inline: true });
  if (encoded.length <= REASON_BYTES_MAX || data.length <= 16) return encoded;
  return encodeReason(codec, utf8(fitted(toText(data), Math.floor((data.length * 2) / 3))), salt);
}

/**
 * Decodes the values of a response in place. Throws for a value that cannot be decoded. For a client, an undecodable
 * error text is instead replaced with the decoding error.
 */
export async function decodeAnswer<T>(
  codec: Codec,
  answer: T,
  places?: Places,
  isForWorker = false,
  waiter?: Waiter,
): Promise<T> {
  const marked = valuesIn(answer, places).filter(isMarked);
  if (marked.length === 0) return answer;

  await inParallel(marked, async (found) => {
    try {
      write(found, await codec.decode(read(found), waiter));
    } catch (error) {
      // These two texts may only look like envelopes. A stored `kept` entry may have a truncated reason, and the reason
      // of a cancellation is never encoded.
      if (found.name === "reason" && (found.holder.kind === "kept" || found.holder.outcome === "cancelled")) return;
      if (isForWorker || found.place[1] !== "reason") throw error;
      found.holder[found.name] = messageOf(error);
    }
  });
  return answer;
}

/** Returns false for nearly all values that are no envelope, without a look at their whole content. */
function isMarked({ holder, name }: Found): boolean {
  const value = holder[name];
  if (typeof value === "string") return value.startsWith(MARK) || value.startsWith(MARK_BASE64);
  return Object.hasOwn(value as object, "$leasehold");
}

/** Returns the bytes of a value, whatever form its field has. */
export function read({ holder, name, place: [form, role] }: Found): Uint8Array {
  if (form === "json") return utf8(JSON.stringify(holder[name]));
  const isBase64 = form === "base64" || (role !== "reason" && holder.encoding === "base64");
  return (isBase64 ? fromBase64 : utf8)(holder[name] as string);
}

/** Replaces a value in its field. Bytes that do not fit the field's form are written as base64. */
export function write({ holder, name, place: [form, role] }: Found, data: Uint8Array): void {
  if (form === "base64") return void (holder[name] = toBase64(data));
  if (role === "reason") return void (holder[name] = new TextDecoder().decode(data));
  try {
    const text = toText(data);
    if (form === "text") {
      holder[name] = text;
      holder.encoding = "utf8";
    } else holder[name] = { json: JSON.parse(text) as unknown, verbatim: text }[form];
  } catch {
    // It is no text, or no JSON.
    if (form === "text") {
      holder[name] = toBase64(data);
      holder.encoding = "base64";
    } else {
      holder[name] = undefined;
      holder[`${name}_base64`] = toBase64(data);
    }
  }
}
