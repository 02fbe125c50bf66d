// Puts one value into envelopes, and takes it out again.
import { fromBase64, toBase64, utf8 } from "../core/codec.js";
import { CodecError, messageOf, refuseUnknown, Unreachable } from "../core/errors.js";
import type { Store } from "./stores.js";

export const MARK = '{"$leasehold":{';
export const MARK_BASE64 = "eyIkbGVhc2Vob2xkIjp7";

/** Begins the reason of a park. Operators must read it, so it is never encoded. */
export const UNDECODED = "a value cannot be decoded: ";

/** The name of an object in a store. */
export const NAME = /[0-9a-f]{64}-[0-9a-f]{16}/g;

const INLINE_BYTES_MAX = 32 << 10;
const LAYER_BYTES = 256;
const REMEDY = "give this program the codec of its writer";

/** The members of an envelope, beside `codec`. */
export type Members = Record<string, string>;

/** One reversible change of a value. */
export interface Layer {
  /** The `codec` of its envelopes, by which a reader finds the layer. */
  readonly name: string;
  /** Returns the members of the envelope. The same data and salt must give the same members. */
  encode(data: Uint8Array, salt: Uint8Array): Members | Promise<Members>;
  /** Reverses `encode`. The message of an error is shown to operators. */
  decode(members: Members): Uint8Array | Promise<Uint8Array>;
  /** Returns a digest of a payload under each key, the current one first, so that a repeat survives a rotation. */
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
  /** The fields of a state that stay readable, by the actor's name. */
  public?: Record<string, readonly string[]>;
}

export const toText = (data: Uint8Array): string =>
  new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(data);

const begins = (data: Uint8Array, ascii: string) =>
  data[2] === ascii.charCodeAt(2) && String.fromCharCode(...data.subarray(0, ascii.length)) === ascii;

/** Returns false for nearly all values that are no envelope, without a look at their whole content. */
export const hasMark = (data: Uint8Array): boolean => begins(data, MARK);

export const isName = (name: string): boolean => name.match(NAME)?.[0] === name;

export const sha256 = async (data: Uint8Array): Promise<Uint8Array> =>
  new Uint8Array(await crypto.subtle.digest("SHA-256", data));

const hexDigest = async (data: Uint8Array) =>
  Array.from(await sha256(data), (byte) => byte.toString(16).padStart(2, "0")).join("");

function envelope(codec: string, members: Members): Uint8Array {
  const sorted = Object.entries(members).sort(([a], [b]) => (a < b ? -1 : 1));
  return utf8(JSON.stringify({ $leasehold: { codec, ...Object.fromEntries(sorted) } }));
}

/** Returns those of a well-formed envelope. Anything else is a user's value. */
function membersOf(data: Uint8Array): Members | undefined {
  try {
    const members = (JSON.parse(toText(data)) as { $leasehold: Members }).$leasehold;
    const { codec } = members;
    const values = Object.values(members);
    const needed = codec === "plain" ? "data" : codec === "stored" ? "name" : "codec";
    const isWhole = needed in members && values.length > 1 && values.every((one) => typeof one === "string");
    return isWhole ? members : undefined;
  } catch {
    return undefined;
  }
}

/** Encrypts values, and keeps large ones outside the engine's store. Give the same one to each client and worker. */
export class Codec {
  /** The layers, in the order in which they encode. */
  readonly layers: readonly Layer[];
  /** The store of large values. */
  readonly store?: Store;
  /** True if it also encodes the reasons of errors. */
  readonly reasons: boolean;
  /** The readable fields of each actor's state. */
  readonly public: ReadonlyMap<string, readonly string[]>;

  constructor({ layers = [], store, reasons = false, public: fields = {}, ...rest }: CodecOptions = {}) {
    refuseUnknown(rest, "A codec");
    this.layers = [...layers];
    this.store = store;
    this.reasons = reasons;
    this.public = new Map(Object.entries(fields).map(([actor, names]) => [actor, [names].flat()]));
  }

  /** Returns a value as the engine gets it. Throws `Unreachable` if the store fails. */
  async encode(data: Uint8Array, salt = "", { inline = false } = {}): Promise<Uint8Array> {
    if (data.length === 0 || (data.length === 4 && begins(data, "null"))) return data;
    // A user's value must not pass for an envelope.
    if (hasMark(data) && (isSet(this) || membersOf(data))) data = envelope("plain", { data: toBase64(data) });
    let part = "layer";
    try {
      for (const layer of this.layers) data = envelope(layer.name, await layer.encode(data, utf8(salt)));
      if (inline || !this.store || data.length <= INLINE_BYTES_MAX) return data;
      // With the salt, new work does not take up an old object that is just being removed.
      const name = `${await hexDigest(data)}-${(await hexDigest(utf8(salt))).slice(0, 16)}`;
      part = "store";
      await this.store.put(name, data);
      return envelope("stored", { name });
    } catch (cause) {
      throw new Unreachable(`the codec's ${part} does not take a value: ${messageOf(cause)}`, { cause });
    }
  }

  /** Returns the value in an envelope, and any other unchanged. Throws `CodecError`. */
  async decode(data: Uint8Array): Promise<Uint8Array> {
    try {
      while (hasMark(data)) {
        const { codec, ...members } = membersOf(data) ?? {};
        if (codec === undefined && this.#isNamedIn(data)) throw new Error("its envelope is damaged");
        if (codec === undefined) break;
        if (codec === "plain") return fromBase64(members.data!);
        const layer = this.layers.find(({ name }) => name === codec);
        if (codec === "stored") data = await this.#fetch(members.name ?? "");
        else if (layer) data = await layer.decode(members);
        else throw new Error(`it needs a codec with ${JSON.stringify(codec.slice(0, 64))}; ${REMEDY}`);
      }
      return data;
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

  async #fetch(name: string): Promise<Uint8Array> {
    if (!isName(name)) throw new Error("its envelope is damaged");
    if (!this.store) throw new Error(`it needs a codec with a store; ${REMEDY}`);
    const data = await this.store.get(name).catch((cause: unknown) => {
      throw new Error(`the codec's store does not return ${name}: ${messageOf(cause)}`, { cause });
    });
    if (!name.startsWith(await hexDigest(data))) throw new Error(`the object ${name} was changed`);
    return data;
  }

  /** Returns the most bytes that the engine gets for a value of this size. Its limits apply to those. */
  size(bytes: number, { inline = false } = {}): number {
    const size = this.layers.reduce((size) => Math.floor((size * 4) / 3) + LAYER_BYTES, bytes);
    return this.store && !inline ? Math.min(size, INLINE_BYTES_MAX) : size;
  }
}

export const isSet = (codec: Codec): boolean => codec.layers.length > 0 || codec.store !== undefined;

export function checked(codec = new Codec()): Codec {
  if (!Array.isArray(codec.layers) || !codec.size) throw new TypeError("codec must be a new Codec({ layers, store })");
  return codec;
}
