// Converts payloads, results and other values of users to JSON or bytes and back, and validates them against schemas.
// It refuses values that JSON would silently change. Encryption is a later stage, in the folder `codec`.
import { messageOf } from "./errors.js";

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

/** JSON cannot carry a value. */
export class Unserializable extends TypeError {}

/** Returns the stored form of a value. `subject` names the value in errors. */
export function encode(value: unknown, subject: string): Encoded {
  if (value === undefined) return undefined;
  if (value instanceof Uint8Array) return new Uint8Array(value);
  try {
    const text = JSON.stringify(value) as string | undefined;
    if (text === undefined) throw new TypeError(`it is a ${typeof value}`);
    // A replacer is slow, so this check runs only if the text contains something that a lost value turns into.
    if (/null|\{\}/.test(text)) JSON.stringify(value, refuseLoss);
    const loss = findLoss(value);
    if (loss) {
      const place = loss.path.length > 0 ? ` in "${loss.path.join(".")}"` : "";
      throw new TypeError(`JSON drops the content of the ${loss.type}${place}; pass the fields that you need instead`);
    }
    return text;
  } catch (cause) {
    throw new Unserializable(`${subject} is not JSON serializable: ${messageOf(cause)}`, { cause });
  }
}

/** A value from another language has an integer that JavaScript cannot hold. */
export class Rounded extends TypeError {}

/** Returns true if `JSON.parse` would change an integer. A number that JavaScript has written is never changed. */
export function isRounded(json: string): boolean {
  // Only a number with at least 16 digits can exceed 2^53. The loop also matches strings, to skip digits inside them.
  if (!/(^|[:,[])\s*-?\d{16}/.test(json)) return false;
  for (const [token] of json.matchAll(/"[^"\\]*(?:\\.[^"\\]*)*"|\d[\d.eE+-]*/g)) {
    if (/^\d{16,}$/.test(token) && String(Number(token)) !== token) return true;
  }
  return false;
}

/** Returns true if a parsed value has a number so large that parsing may have rounded it. Only its source can tell. */
export const mayBeRounded = (value: unknown): boolean => /(^|[:,[])-?(\d{16}|[\d.]+e\+)/.test(JSON.stringify(value));

/** Reads a stored value that has no schema. */
export function parse(encoded: Encoded, subject: string): unknown {
  if (!encoded?.length) return undefined;
  let text, value: unknown;
  try {
    text = typeof encoded === "string" ? encoded : strict.decode(encoded);
    value = JSON.parse(text);
  } catch {
    // The parser's error quotes the text, which must not reach a failure's reason or a log.
    throw new TypeError(`${subject} is not valid UTF-8 JSON; for other data, use the schema \`bytes\``);
  }

  if (isRounded(text)) {
    const remedy = "send it as a string, or read the JSON text with the schema `bytes`";
    throw new Rounded(`${subject} has an integer beyond 2^53, which JavaScript would round; ${remedy}`);
  }
  return value;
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
  const issues = checked.issues.slice(0, 10).map((issue) => describe(issue, value));
  throw new TypeError(`${subject} does not match its schema: ${issues.join("; ")}`);
}

/**
 * Throws if a message does not fit, which is its sender's mistake. A number that JavaScript would round is not, so such
 * a message is taken, and reading it then parks the workflow.
 */
export async function checkMessage(message: Encoded, schema: Schema | undefined): Promise<void> {
  await decode(message, schema, "the message").catch((error: unknown) => {
    if (!(error instanceof Rounded)) throw error;
  });
}

/** Names a field and its fault. Valibot and ArkType quote the value, which must not reach a failure's reason or a log. */
function describe({ path = [], message }: Issue, whole: unknown): string {
  const keys = Array.from(path, (part) => String(typeof part === "object" ? part.key : part));
  const value = keys.reduce((holder, key) => (Object(holder) as Record<string, unknown>)[key], whole);
  const quoted = typeof value === "string" ? `"${value}"` : typeof value === "number" ? String(value) : "";
  // A shorter number may be part of a bound in the message.
  const fault = quoted.length > 3 ? message.replaceAll(quoted, "another value") : message;
  // A key may be data too, such as a card number or an address in a record.
  const field = keys.map((key) => (/@|(\d\D*){4}/.test(key) ? "?" : key)).join(".");
  return field ? `${field}: ${fault}` : fault;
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
