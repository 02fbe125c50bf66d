// Warns of a schema whose default differs at each read, such as a random id or the current time. A workflow reads its
// stored values again in every run, so each run would see different data.
import { decode, type Encoded, type Schema } from "./codec.js";
import type { Logger } from "./log.js";
import { builtin } from "./node.js";
import { isInSeconds } from "./time.js";

const warned = new WeakSet<Schema>();

const isObject = (value: unknown): value is Record<string, unknown> => typeof value === "object" && value !== null;

/** Returns the fields of a read value that its JSON lacks, by their path. */
function filledIn(json: unknown, value: unknown, path = "", found = new Map<string, unknown>()): Map<string, unknown> {
  if (!isObject(json) || !isObject(value)) return found;
  for (const [key, member] of Object.entries(value)) {
    if (json[key] === undefined) found.set(path + key, member);
    else if (isObject(member)) filledIn(json[key], member, `${path}${key}.`, found);
  }
  return found;
}

/**
 * Returns true for a value that looks like the current time. Comparing two reads would miss such a default, because
 * both may fall into the same millisecond.
 */
export function isNow(value: unknown): boolean {
  const time = typeof value === "string" ? Date.parse(value) : value instanceof Date ? value.getTime() : value;
  if (typeof time !== "number") return false;
  return isInSeconds(time) ? Math.abs(Date.now() / 1000 - time) < 2 : Math.abs(Date.now() - time) < 1000;
}

/**
 * Logs one warning for each schema with such a default. `value` is what the schema has made of `stored`. The schema is
 * applied a second time only if it has filled in a field.
 */
export async function checkDefaults(
  stored: Encoded,
  schema: Schema,
  value: unknown,
  subject: string,
  log: Logger,
): Promise<void> {
  if (!isObject(value) || value instanceof Uint8Array || warned.has(schema)) return;
  const json = await decode(stored, undefined, subject);
  const first = filledIn(json, value);
  if (first.size === 0) return;
  const second = filledIn(json, await decode(stored, schema, subject));
  for (const [field, filled] of first) {
    if (
      !isNow(filled) &&
      (typeof filled === "function" || builtin("node:util").isDeepStrictEqual(filled, second.get(field)))
    )
      continue;
    warned.add(schema);
    log.warn(
      `The schema generates a new ${JSON.stringify(field)} for ${subject} on each run, ` +
        "so a step named after that field would run again; include the field in the value, or compute it in a step.",
    );
    return;
  }
}
