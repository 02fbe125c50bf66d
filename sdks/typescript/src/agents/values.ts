// Converts an AI agent's values to JSON and back without losing types such as `Date`, `Buffer` or `NaN`. A tool's
// result must look the same whether it comes from the tool or from the journal.
import { toBase64 } from "../core/codec.js";

type Path = (string | number)[];

/** The supported types, each with the function that restores it from its JSON. */
const READERS = {
  number: (json: string) => Number(json),
  bigint: (json: string) => BigInt(json),
  Date: (json: string | null) => new Date(json ?? NaN),
  URL: (json: string) => new URL(json),
  Buffer: (json: string) => Buffer.from(json, "base64"),
  Uint8Array: (json: string) => new Uint8Array(Buffer.from(json, "base64")),
  Set: (json: unknown[]) => new Set(json),
  Map: (json: [unknown, unknown][]) => new Map(json),
};

type Type = keyof typeof READERS;

/** The JSON of a value, and the places that had another type. Inner places come first. */
export interface Packed {
  json?: unknown;
  types?: [Path, Type][];
}

/** Returns true for an array or an object literal, including one from another realm, as in Jest. */
export function isPlain(value: object): boolean {
  const prototype = Object.getPrototypeOf(value) as object | null;
  return Array.isArray(value) || !prototype || !Object.getPrototypeOf(prototype);
}

/** Returns the type and the content of a value that JSON has no form for. */
export function typed(value: unknown): [Type, unknown] | undefined {
  if (typeof value === "bigint") return ["bigint", String(value)];
  if (typeof value === "number" && !Number.isFinite(value)) return ["number", String(value)];
  if (value instanceof Date) return ["Date", value.toJSON()];
  if (value instanceof URL) return ["URL", value.href];
  if (value instanceof Uint8Array) return [Buffer.isBuffer(value) ? "Buffer" : "Uint8Array", toBase64(value)];
  if (value instanceof Set) return ["Set", [...value]];
  if (value instanceof Map) return ["Map", [...value]];
  return undefined;
}

/**
 * Throws a `TypeError` for a cycle. As in JSON, an instance of another class keeps only its fields, and a function is
 * dropped. With `isExact`, those throw too.
 */
export function pack(value: unknown, isExact = false): Packed {
  const types: [Path, Type][] = [];
  const walk = (given: unknown, path: Path, parents: unknown[]): unknown => {
    if (parents.includes(given)) throw new TypeError(`${JSON.stringify(path.join("."))} contains itself`);
    const [type, content] = typed(given) ?? [];
    if (type) {
      const json = walk(content, path, [...parents, given]);
      types.push([path, type]);
      return json;
    }

    if (Object(given) !== given) return given;
    const object = given as { toJSON?: unknown };
    if (isExact && (typeof given === "function" || !isPlain(object))) {
      throw new TypeError(`it contains a ${object.constructor.name}`);
    }
    if (typeof given === "function") return undefined;

    const within = [...parents, given];
    const json = typeof object.toJSON === "function" ? (object as Date).toJSON() : given;
    if (json !== given) return walk(json, path, within);
    if (Array.isArray(given)) return given.map((member, at) => walk(member, [...path, at], within));
    return Object.fromEntries(
      Object.entries(object).map(([key, member]) => [key, walk(member, [...path, key], within)]),
    );
  };

  const json = walk(value, [], []);
  return { json, types: types.length > 0 ? types : undefined };
}

export function unpack({ json, types = [] }: Packed): unknown {
  const root = { json: structuredClone(json) };
  for (const [path, type] of types) {
    const keys = ["json", ...path];
    const last = keys.pop()!;
    const holder = keys.reduce<Record<string, unknown>>((found, key) => found[key] as typeof found, root);
    holder[last] = READERS[type](holder[last] as never);
  }
  return root.json;
}
