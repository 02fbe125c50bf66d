// Keeps generated defaults, such as a random id or the current time, the same in all runs of a workflow.
//
// Each run reads the payload and the stored values again. If their JSON lacks a field with such a default, each run
// would get another value, and a step named after it would run again. So the first run stores what the schema has
// generated, as a *patch* of the value. Later code may add more such fields, so a value can have several patches.
import { isNow, isObject, isPlain, type Members } from "../actors/defaults.js";
import { decode, type Encoded, parse, type Schema, sizeOf } from "../core/codec.js";
import { VALUE_BYTES_MAX } from "./entries.js";
import { DEFAULTS } from "./journal.js";
import { uuidOf } from "./keys.js";
import type { RunState } from "./state.js";

/** A generated default cannot be stored, so the runs of the workflow would differ. */
export class Unkept extends TypeError {}

/** The generated defaults of one run. */
export class Defaults {
  /** The patches that this run has made, by the name of their entry. */
  readonly #patches = new Map<string, unknown>();
  #unqueued: string[] = [];

  constructor(private readonly state: RunState) {}

  /** Decodes the payload, or a step's value with this index. */
  async read<T>(stored: Encoded, schema: Schema<T>, subject: string, step = "", index = 0): Promise<T> {
    const value = await decode(stored, schema, subject);
    if (value instanceof Uint8Array) return value;
    const json = parse(stored, subject);
    if (!isFilledIn(json, value)) return value;

    // The name depends on the JSON, so that a step which runs again with another value gets no outdated patch.
    const { journal, lease } = this.state;
    const id = uuidOf(step, journal.generation(step).seq, index, JSON.stringify(json));
    const patches: unknown[] = [];
    const nextName = () => `${DEFAULTS}/${id}/${patches.length}`;
    // A schema does not tell which of its defaults are generated, so the value is read a second time.
    const second = await decode(stored, schema, subject);
    for (let known; (known = this.#patch(nextName())) !== undefined;) patches.push(known);

    const patch = generated(json, value, second, patches);
    if (patch !== undefined) {
      if (lease.codec.size(sizeOf(JSON.stringify(patch))) > VALUE_BYTES_MAX) {
        throw new Unkept(`the generated defaults of ${subject} exceed ${VALUE_BYTES_MAX} bytes; generate fewer`);
      }
      this.#patches.set(nextName(), patch);
      this.#unqueued.push(nextName());
    }
    return patches.reduce(patched, value) as T;
  }

  /** Queues the new patches, ahead of the entries of the step that may use them. No body starts until they are stored. */
  queue(): void {
    if (this.#unqueued.length === 0 || this.state.stop) return;
    for (const name of this.#unqueued) this.state.storeBeforeBodies(name, this.#patches.get(name));
    this.#unqueued = [];
  }

  #patch(name: string): unknown {
    const step = this.state.journal.steps.get(name);
    return step?.kind === "result" ? parse(step.value, "a stored default") : this.#patches.get(name);
  }
}

const memberOf = (value: unknown, key: string): unknown => (isObject(value) ? value[key] : undefined);

/** Returns true if a read value has a field that its JSON lacks. */
function isFilledIn(json: unknown, value: unknown): boolean {
  if (json === undefined || json === null) return value !== undefined && value !== null;
  return isObject(json) && isObject(value) && Object.keys(value).some((key) => isFilledIn(json[key], value[key]));
}

/** Returns the JSON of a value without members. */
function leafOf(value: unknown): unknown {
  if (typeof value === "bigint") return String(value);
  if (isObject(value)) return typeof value.toJSON === "function" ? JSON.stringify(value) : undefined;
  return typeof value === "function" || Number.isNaN(value) ? undefined : value;
}

/**
 * Returns the parts in which the reads `first` and `second` differ, or which look like the current time, unless the
 * JSON or one of the `known` patches has them.
 */
function generated(json: unknown, first: unknown, second: unknown, known: unknown[], path = ""): unknown {
  const isInstance = isObject(first) && typeof first.toJSON !== "function" && isObject(json);
  if (isPlain(first) || Array.isArray(first) || isInstance) {
    const members = Object.entries(first as Members).flatMap(([key, member]) => {
      const inKnown = known.map((patch) => memberOf(patch, key));
      const part = generated(memberOf(json, key), member, memberOf(second, key), inKnown, `${path}.${key}`);
      return part === undefined ? [] : [[key, part]];
    });
    return members.length > 0 ? Object.fromEntries(members) : undefined;
  }

  if (known.some((patch) => patch !== undefined)) return undefined;
  if (leafOf(first) === leafOf(second) && !(json === undefined && isNow(first))) return undefined;
  if (first instanceof Date) return first.toISOString();
  if (!isObject(first)) return leafOf(first);
  throw new Unkept(
    `the schema generates a new object for "${path.slice(1)}" on each run, which cannot be kept for later runs; ` +
      "generate a string, number or Date, or compute the value in a step",
  );
}

/** Returns a value with the parts that a patch has. Arrays and plain objects are copied, as they may be frozen. */
function patched(value: unknown, patch: unknown): unknown {
  if (!isObject(patch)) {
    if (value instanceof Date) return new Date(patch as string);
    return typeof value === "bigint" ? BigInt(patch as string) : patch;
  }
  if (!isObject(value)) return value;
  const copy = (Array.isArray(value) ? [...(value as unknown[])] : isPlain(value) ? { ...value } : value) as Members;
  for (const [key, part] of Object.entries(patch)) if (key in copy) copy[key] = patched(copy[key], part);
  return copy;
}
