// Converts payloads, results and other values of users to JSON or bytes and back, and validates them against schemas.
// It reports values that JSON would silently change. Encryption is a later stage, in the folder `codec`.
import { messageOf } from "./errors.js";
import { type Logger, stderr } from "./log.js";

/** A [Standard Schema](https://standardschema.dev), as Zod, Valibot and ArkType make. */
export interface Schema<Output = unknown, Input = unknown> {
  /** The entry point of the standard, which the schema's library provides. */
  readonly "~standard": {
    readonly version: 1;
    readonly vendor: string;
    readonly validate: (value: unknown) => Checked<Output> | Promise<Checked<Output>>;
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}

type Checked<T> = { readonly value: T; readonly issues?: undefined } | { readonly issues: readonly Issue[] };

interface Issue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

/** The schema of a payload or a result that is not read as JSON. */
export const bytes: Schema<Uint8Array, Uint8Array> = {
  "~standard": { version: 1, vendor: "leasehold", validate: (value) => ({ value: value as Uint8Array }) },
};

/** A value that JSON can carry. A step that returns any other, such as a `Date`, needs a `returns` schema. */
export type Json = string | number | boolean | null | readonly Json[] | { readonly [key: string]: Json | undefined };

/** The types that JSON cannot represent. */
type Lossy = bigint | symbol | ReadonlyMap<unknown, unknown> | ReadonlySet<unknown> | ((...args: never) => unknown);

/** `T`, with `never` wherever JSON would not return what it was given. */
export type Plain<T> = unknown extends T
  ? T
  : T extends Json | undefined | void
    ? T
    : T extends Lossy
      ? never
      : { [Key in keyof T]: Plain<T[Key]> };

/** The text of JSON, other bytes, or no value. */
export type Encoded = string | Uint8Array | undefined;

export const utf8 = (text: string): Uint8Array => new TextEncoder().encode(text);

const strict = new TextDecoder("utf-8", { fatal: true });

export function toBase64(data: Uint8Array): string {
  if (typeof Buffer === "function") return Buffer.from(data.buffer, data.byteOffset, data.length).toString("base64");
  return btoa(Array.from(data, (byte) => String.fromCharCode(byte)).join(""));
}

export function fromBase64(text: string): Uint8Array {
  if (typeof Buffer === "function") return Buffer.from(text, "base64");
  return Uint8Array.from(atob(text), (char) => char.charCodeAt(0));
}

/** Returns the size in bytes. */
export function sizeOf(value: Encoded): number {
  if (typeof value !== "string") return value?.length ?? 0;
  return typeof Buffer === "function" ? Buffer.byteLength(value) : utf8(value).length;
}

export function checkSize(subject: string, size: number, most: number): void {
  if (size <= most) return;
  const remedy = "store it elsewhere and pass a reference";
  throw new RangeError(`payload_too_large: ${subject} is ${size} bytes, but the limit is ${most}; ${remedy}`);
}

/** Refuses what `JSON.stringify` would turn into `null` or `{}`. */
function refuseLoss(key: string, value: unknown): unknown {
  const isCollection = value instanceof Map || value instanceof Set || value instanceof Promise;
  if (isCollection || (typeof value === "number" && !Number.isFinite(value))) {
    throw new TypeError(
      `${key ? JSON.stringify(key) : "it"} is ${isCollection ? `a ${value.constructor.name}` : value}`,
    );
  }
  return value;
}

/** Finds the first object whose content JSON drops, such as an `Error` or a `Response`. The value has no cycle. */
function findLoss(value: unknown): { path: (string | number)[]; type: string } | undefined {
  if (typeof value !== "object" || value === null) return undefined;
  if (value instanceof Date && Number.isNaN(value.getTime())) return { path: [], type: "invalid Date" };
  if (typeof (value as Partial<Date>).toJSON === "function") return undefined;
  const type = Object.prototype.toString.call(value).slice(8, -1);
  if (type !== "Object" && type !== "Array") {
    const isLost = type === "Error" ? !Object.keys(value).includes("message") : JSON.stringify(value) === "{}";
    if (isLost) return { path: [], type };
  }
  for (const key of Array.isArray(value) ? value.keys() : Object.keys(value)) {
    const loss = findLoss((value as Record<string, unknown>)[key]);
    if (loss) return { ...loss, path: [key, ...loss.path] };
  }
  return undefined;
}

/** Returns the stored form of a value. `subject` names the value in errors and warnings. */
export function encode(value: unknown, subject: string, log: Logger = stderr): Encoded {
  if (value === undefined) return undefined;
  if (value instanceof Uint8Array) return new Uint8Array(value);
  try {
    const text = JSON.stringify(value) as string | undefined;
    if (text === undefined) throw new TypeError(`it is a ${typeof value}`);
    // A replacer is slow, so this check runs only if the text contains something that a lost value turns into.
    if (/null|\{\}/.test(text)) JSON.stringify(value, refuseLoss);
    const loss = findLoss(value);
    if (loss) {
      const place = loss.path.length > 0 ? `"${loss.path.join(".")}" of ${subject}` : subject;
      log.warn(`JSON drops the content of the ${loss.type} in ${place}; pass the fields that you need instead.`);
    }
    return text;
  } catch (cause) {
    throw new TypeError(`${subject} is not JSON serializable: ${messageOf(cause)}`, { cause });
  }
}

/** Reads a stored value that has no schema. */
export function parse(encoded: Encoded, subject: string): unknown {
  try {
    return encoded?.length ? JSON.parse(typeof encoded === "string" ? encoded : strict.decode(encoded)) : undefined;
  } catch (cause) {
    throw new TypeError(
      `${subject} is not valid UTF-8 JSON (for other data, use the schema \`bytes\`): ${messageOf(cause)}`,
      {
        cause,
      },
    );
  }
}

/** Reads a stored value. Its error names each field that does not fit the schema. */
export async function decode<T>(encoded: Encoded, schema: Schema<T> | undefined, subject: string): Promise<T> {
  // This is the schema `bytes`, whose value is not parsed.
  if (schema?.["~standard"].vendor === "leasehold") {
    return (typeof encoded === "string" ? utf8(encoded) : new Uint8Array(encoded ?? [])) as T;
  }
  const value = parse(encoded, subject);
  if (!schema) return value as T;
  const checked = await schema["~standard"].validate(value);
  if (!checked.issues) return checked.value;
  if (value === undefined || value === null) {
    // Other languages do not distinguish `null` from a missing value, so the schema may accept either.
    const other = await schema["~standard"].validate(value === null ? undefined : null);
    if (!other.issues) return other.value;
  }
  throw new TypeError(`${subject} does not match its schema: ${checked.issues.slice(0, 10).map(describe).join("; ")}`);
}

function describe({ path = [], message }: Issue): string {
  const field = Array.from(path, (part) => String(typeof part === "object" ? part.key : part)).join(".");
  return field ? `${field}: ${message}` : message;
}

/**
 * Returns the JSON of `fields`, which must not be empty, with one more field for `value`. JSON text is inserted without
 * being parsed, under the name `json`. Bytes are inserted as base64, under the name `base64`.
 */
export function withValue(fields: object, value: Encoded, json: string, base64: string): string {
  return `${JSON.stringify(fields).slice(0, -1)}${valueMember(value, json, base64)}}`;
}

/** Returns the member that `withValue` adds, with its comma. */
export function valueMember(value: Encoded, json: string, base64: string): string {
  if (value === undefined) return "";
  return typeof value === "string" ? `,"${json}":${value}` : `,"${base64}":"${toBase64(value)}"`;
}

/**
 * Cuts a text to at most `most` bytes of UTF-8. It also replaces NUL and unpaired surrogates, so that every store
 * accepts the text.
 */
export function fitted(text: string, most: number): string {
  const clean = text.slice(0, most).toWellFormed().replaceAll("\0", "\ufffd");
  return clean.slice(0, new TextEncoder().encodeInto(clean, new Uint8Array(most)).read);
}
