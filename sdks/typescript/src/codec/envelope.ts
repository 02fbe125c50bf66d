// Defines `Codec`, which encrypts users' values and moves large ones to object storage before the engine gets them.
//
// Each stage wraps the value in an *envelope*, `{"$leasehold":{"codec":NAME,...}}`, whose name tells a reader how to
// reverse that stage. Besides the names of layers there are two: `stored` refers to an object, and `plain` escapes a
// user's value that itself looks like an envelope.
import { fromBase64, toBase64, utf8 } from "../core/codec.js";
import { CodecError, messageOf, refuseUnknown, unlessThrown, Unreachable } from "../core/errors.js";
import { noteOf, type Owner, USED } from "./notes.js";
import { isName, type Store } from "./stores.js";
import { type Waiter, hedged } from "./transfers.js";

/** The first bytes of every envelope. */
export const MARK = '{"$leasehold":{';
export const MARK_BASE64 = "eyIkbGVhc2Vob2xkIjp7";

/** Begins the error for a value that cannot be decoded. Operators must be able to read it, so it is never encoded. */
export const UNDECODED = "a value cannot be decoded: ";

/** Larger values go to the object storage. */
const INLINE_BYTES_MAX = 32 << 10;
/** The most bytes that `size` expects one layer to add, apart from base64. */
const LAYER_BYTES = 256;
const REMEDY = "configure the same codec as the program that wrote the value";

/** The members of an envelope, beside `codec`. */
export type Members = Record<string, string>;

/** One reversible change of a value. */
export interface Layer {
  /** The `codec` of its envelopes, by which a reader finds the layer. */
  readonly name: string;
  /** The name of the key with which it writes, if its keys rotate. It must write that name as the member `key`. */
  readonly current?: string;
  /** Returns the members of the envelope. The same data and salt must give the same members. */
  encode(data: Uint8Array, salt: Uint8Array): Members | Promise<Members>;
  /** Reverses `encode`. The message of an error is shown to operators. */
  decode(members: Members): Uint8Array | Promise<Uint8Array>;
  /**
   * Returns a digest of the unencrypted payload for each key, the current key first. The server uses the digests to
   * recognise a duplicate submit, even after a key rotation. Without them, it can only compare the encrypted bytes.
   */
  digests?(data: Uint8Array, salt: Uint8Array): string[] | Promise<string[]>;
}

/** The parts of a `Codec`. All are optional. */
export interface CodecOptions {
  /** Each value passes through these in order, as through `encryption(...)`. */
  layers?: readonly Layer[];
  /** Takes each value that then has more than 32 KiB. */
  store?: Store;
  /** Includes the reasons of errors. */
  reasons?: boolean;
  /**
   * Stores the summaries of streams unencrypted, which is the only way in which the server can merge them. Without
   * this option, a worker whose codec has a layer leaves them empty.
   */
  plainSummaries?: boolean;
  /** The fields of a state that stay readable, by the actor's name. */
  public?: Record<string, readonly string[]>;
}

interface Placement {
  /** Keeps it out of the store. */
  inline?: boolean;
  /** Names the engine that owns its object. */
  owner?: Owner;
  /** The task that waits for the store. */
  waiter?: Waiter;
}

export const toText = (data: Uint8Array): string =>
  new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(data);

/** Tests the third byte first, because the `$` of `MARK` rules out nearly all other JSON. */
const begins = (data: Uint8Array, ascii: string) =>
  data[2] === ascii.charCodeAt(2) && String.fromCharCode(...data.subarray(0, ascii.length)) === ascii;

/** Returns false for nearly all values that are no envelope, without a look at their whole content. */
export const hasMark = (data: Uint8Array): boolean => begins(data, MARK);

/** Returns the bytes in the form that Web Crypto takes. It refuses shared memory, so that is copied. */
export const unshared = (bytes: Uint8Array): Uint8Array<ArrayBuffer> =>
  bytes.buffer instanceof ArrayBuffer ? (bytes as Uint8Array<ArrayBuffer>) : new Uint8Array(bytes);

export const sha256 = async (data: Uint8Array): Promise<Uint8Array> =>
  new Uint8Array(await crypto.subtle.digest("SHA-256", unshared(data)));

const hexDigest = async (data: Uint8Array) =>
  Array.from(await sha256(data), (byte) => byte.toString(16).padStart(2, "0")).join("");

function envelope(codec: string, members: Members): Uint8Array {
  const sorted = Object.entries(members).sort(([a], [b]) => (a < b ? -1 : 1));
  return utf8(JSON.stringify({ $leasehold: { codec, ...Object.fromEntries(sorted) } }));
}

function membersOf(data: Uint8Array): Members | undefined {
  return unlessThrown(() => wellFormed((JSON.parse(toText(data)) as { $leasehold: unknown }).$leasehold));
}

/** Returns the content of `$leasehold` if it makes an envelope. Anything else is a user's value. */
export function wellFormed(content: unknown): Members | undefined {
  if (typeof content !== "object" || content === null) return undefined;
  const members = content as Members;
  const values = Object.values(members);
  const needed = members.codec === "plain" ? "data" : members.codec === "stored" ? "name" : "codec";
  const isWhole = needed in members && values.length > 1 && values.every((one) => typeof one === "string");
  return isWhole ? members : undefined;
}

/** An empty value and `null` are never encoded. */
const isEmpty = (data: Uint8Array) => data.length === 0 || (data.length === 4 && begins(data, "null"));

/** Wraps a user's value that would pass for an envelope. */
export function escaped(codec: Codec, data: Uint8Array): Uint8Array {
  return hasMark(data) && (isSet(codec) || membersOf(data)) ? envelope("plain", { data: toBase64(data) }) : data;
}

/** Encrypts values, and keeps large ones outside the engine's store. Give the same one to each client and worker. */
export class Codec {
  /** The layers, in the order in which they encode. */
  readonly layers: readonly Layer[];
  /** The store of large values. */
  readonly store?: Store;
  /** True if it also encodes the reasons of errors. */
  readonly reasons: boolean;
  /** True if the summaries of streams are stored although the layers cannot encode them. */
  readonly plainSummaries: boolean;
  /** The readable fields of each actor's state. */
  readonly public: ReadonlyMap<string, readonly string[]>;

  constructor(options: CodecOptions = {}) {
    const { layers = [], store, reasons = false, plainSummaries = false, public: fields = {}, ...rest } = options;
    refuseUnknown(rest, "A codec");
    this.layers = [...layers];
    this.store = store;
    this.reasons = reasons;
    this.plainSummaries = plainSummaries;
    this.public = new Map(Object.entries(fields).map(([actor, names]) => [actor, [names].flat()]));
  }

  /** Returns a value as the engine gets it. Throws `Unreachable` if the store fails. */
  async encode(data: Uint8Array, salt = "", { inline, owner, waiter }: Placement = {}): Promise<Uint8Array> {
    if (isEmpty(data)) return data;
    data = escaped(this, data);
    let part = "layer";
    try {
      for (const layer of this.layers) data = envelope(layer.name, await layer.encode(data, utf8(salt)));
      if (inline || !this.store || data.length <= INLINE_BYTES_MAX) return data;
      // The name includes the salt, so that new work does not reuse an old object that is just being removed.
      const name = `${await hexDigest(data)}-${(await hexDigest(utf8(salt))).slice(0, 16)}`;
      part = "store";
      const id = await owner?.();
      const store = hedged(this.store, waiter);
      // The note is a small object which says that this engine uses the value. It is written first, so that a
      // `removeUnused` that is deleting this object notices the write.
      if (id) await store.put(noteOf(name, id), utf8(USED));
      await store.put(name, data);
      return envelope("stored", { name });
    } catch (cause) {
      throw new Unreachable(`the codec's ${part} failed to write a value: ${messageOf(cause)}`, { cause });
    }
  }

  /** Returns the value in an envelope, and any other unchanged. Throws `CodecError`. */
  async decode(data: Uint8Array, waiter?: Waiter): Promise<Uint8Array> {
    return (await this.open(data, waiter)).data;
  }

  /** Decodes a value. It is *stale* if it lacks one of the layers, or that layer's current key. */
  async open(data: Uint8Array, waiter?: Waiter): Promise<{ data: Uint8Array; isStale: boolean }> {
    const keys = new Map<string, string | undefined>();
    while (hasMark(data) && !keys.has("plain")) {
      const members = membersOf(data);
      if (!members && this.#isNamedIn(data)) throw new CodecError(`${UNDECODED}its envelope is damaged`);
      if (!members) break;
      keys.set(members.codec!, members.key);
      data = await this.#content(members, waiter);
    }
    const isCurrent = this.layers.every(
      ({ name, current }) => keys.has(name) && (!current || current === keys.get(name)),
    );
    return { data, isStale: !isCurrent && !isEmpty(data) };
  }

  /** Returns the name of the key that an envelope needs, for which it fetches a large value. Throws `CodecError`. */
  async keyOf(members: Members): Promise<string | undefined> {
    if (members.codec === "plain") return undefined;
    if (members.key !== undefined) return members.key;
    const data = await this.#content(members);
    const inner = hasMark(data) ? membersOf(data) : undefined;
    return inner && this.keyOf(inner);
  }

  /** Opens one envelope. */
  async #content({ codec, ...members }: Members, waiter?: Waiter): Promise<Uint8Array> {
    try {
      if (codec === "plain") return fromBase64(members.data!);
      if (codec === "stored") return await this.#fetch(members.name!, waiter);
      const layer = this.layers.find(({ name }) => name === codec);
      if (!layer) throw new Error(`it needs a codec with ${JSON.stringify(codec!.slice(0, 64))}; ${REMEDY}`);
      return await layer.decode(members);
    } catch (cause) {
      throw new CodecError(UNDECODED + messageOf(cause), { cause });
    }
  }

  /** Tells a damaged envelope of this codec from a user's value that only begins like an envelope. */
  #isNamedIn(data: Uint8Array): boolean {
    const rest = data.subarray(`${MARK}"codec":"`.length);
    const names = [...this.layers.map(({ name }) => name), ...(this.store ? ["stored"] : [])];
    return names.some((name) => utf8(name).every((byte, at) => rest[at] === byte));
  }

  async #fetch(name: string, waiter?: Waiter): Promise<Uint8Array> {
    if (!isName(name)) throw new Error("its envelope is damaged");
    if (!this.store) throw new Error(`it needs a codec with a store; ${REMEDY}`);
    const store = hedged(this.store, waiter);
    const data = await store.get(name).catch((cause: unknown) => {
      throw new Error(`the codec's store failed to read ${name}: ${messageOf(cause)}`, { cause });
    });
    if (!name.startsWith(await hexDigest(data)))
      throw new Error(`the object ${name} was changed in the codec's store: its checksum does not match`);
    return data;
  }

  /** Returns the most bytes that the engine gets for a value of this size. Its limits apply to those. */
  size(bytes: number, { inline = false } = {}): number {
    const size = this.layers.reduce((size) => Math.floor((size * 4) / 3) + LAYER_BYTES, bytes);
    return this.store && !inline ? Math.min(size, INLINE_BYTES_MAX) : size;
  }
}

/** Returns false for the default codec, which neither encrypts nor stores anything. */
export const isSet = (codec: Codec): boolean => codec.layers.length > 0 || codec.store !== undefined;

/** Validates the option `codec`. It avoids `instanceof`, as a codec may come from another copy of this package. */
export function checked(codec = new Codec()): Codec {
  if (!Array.isArray(codec.layers) || !codec.size)
    throw new TypeError("codec must be a Codec, such as new Codec({ layers, store })");
  return codec;
}
