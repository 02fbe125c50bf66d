// Reads the stored state of an actor, and checks a new one. A state that does not fit is an error, never reset.
import type { Wire } from "../api/types.js";
import type { Codec } from "../codec/envelope.js";
import { decode, sizeOf } from "../core/codec.js";
import { LeaseholdError, messageOf } from "../core/errors.js";
import { builtin } from "../core/node.js";
import type { Actor, AnyActor } from "./actor.js";
import { isObject, isPlain, type Members, unstableFields, watchDefaults } from "./defaults.js";

export const STATE_BYTES_MAX = 1_000_000;

/** A state as JSON, or none. */
export type Stored = { text: string; schema: number } | undefined;

/** This code cannot use a stored state. */
export class Unreadable extends LeaseholdError {}

export function storedOf({ state, schema }: Wire["ActorSnapshot"]): Stored {
  return state ? { text: JSON.stringify(state), schema: schema ?? 1 } : undefined;
}

/** Refuses JSON with a whole number that another language has stored, and that would be written back rounded. */
export function checkNumbers({ name }: AnyActor, json: string): void {
  if (!/[:,[]\s*-?\d{16}/.test(json)) return;
  for (const [token] of json.matchAll(/"[^"\\]*(?:\\.[^"\\]*)*"|\d[\d.eE+-]*/g)) {
    if (/^\d{16,}$/.test(token) && String(Number(token)) !== token) {
      throw new Unreadable(`the state of ${name} has a number that JavaScript would round; store it as a string`);
    }
  }
}

/** Returns a state in the present schema, or the default. */
export async function read<State>(actor: Actor<State, unknown>, stored: Stored): Promise<State> {
  return parse(actor, stored, await migrated(actor, stored));
}

/** Returns the JSON of a stored state in the present schema. */
async function migrated(actor: AnyActor, stored: Stored): Promise<string> {
  const { text, schema } = stored ?? { text: "{}", schema: actor.schema };
  if (schema === actor.schema) return text;
  if (schema > actor.schema) {
    const fault = `has schema version ${schema}, but this code only supports ${actor.schema}`;
    throw new Unreadable(`the state of ${actor.name} ${fault}; deploy the newer code`);
  }
  try {
    const state = await actor.migrate?.(schema, JSON.parse(text) as Members);
    if (!isObject(state)) throw new TypeError("migrate is missing, or did not return an object");
    return JSON.stringify(state);
  } catch (cause) {
    throw unreadable(actor, stored, cause);
  }
}

async function parse<State>(actor: Actor<State, unknown>, stored: Stored, json: string): Promise<State> {
  try {
    return unshared(await decode(json, actor.state, "it"));
  } catch (cause) {
    throw unreadable(actor, stored, cause);
  }
}

function unreadable(actor: AnyActor, stored: Stored, cause: unknown): Unreadable {
  const subject = `the state of ${actor.name} with schema version ${stored?.schema ?? actor.schema}`;
  const remedy = stored
    ? "increase the actor's schema and convert the state in migrate, or fix it with `leasehold actor edit`"
    : "give each field a default";
  return new Unreadable(`${subject} cannot be read (${messageOf(cause)}); ${remedy}`, { cause });
}

/** Copies arrays and plain objects. A schema may hand the same default to every key. */
function unshared<T>(value: T): T {
  if (Array.isArray(value)) return value.map(unshared) as T;
  if (!isPlain(value)) return value;
  return Object.fromEntries(Object.entries(value).map(([name, member]) => [name, unshared(member)])) as T;
}

/** Returns the JSON of a state without the objects `omitted`. A `bigint` becomes text, which `z.coerce.bigint()` reads. */
export function dump(state: unknown, omitted: Set<unknown>[] = []): string {
  function replacer(this: Members, key: string, value: unknown): unknown {
    if (omitted.some((objects) => objects.has(this[key]))) return null;
    return typeof value === "bigint" ? String(value) : value;
  }
  try {
    return JSON.stringify(state, omitted.length > 0 ? replacer : undefined);
  } catch {
    return JSON.stringify(state, replacer);
  }
}

/** The state during one run of a method. */
export class Draft {
  /** The top-level members that other code has stored under this schema. */
  unknown: Members = {};
  /** The JSON of the defaults that another read would not repeat, such as a random id. */
  unstable: Members = {};
  #value: unknown;
  /** The JSON of the value before the method changed it. `reset` sets it again. */
  #original: string;
  #isDeleted = false;
  /** True once the method has set a field that no stored value backs. A later default must not replace that choice. */
  #hasAssigned = false;
  /** False if a default at any depth is new at each read. */
  #isStable = true;

  /** `drawn` has the unstable defaults that an earlier run of this message has used. */
  static async open(actor: AnyActor, stored: Stored, drawn?: Members): Promise<Draft> {
    const json = await migrated(actor, stored);
    const filled = drawn ? JSON.stringify({ ...drawn, ...(JSON.parse(json) as Members) }) : json;
    // `reset` cannot wait for a schema, so the default is read now.
    const draft = new Draft(actor, stored, await parse(actor, stored, filled), await read(actor, undefined));
    if (draft.#original !== json) draft.#trackDefaults(json, dump(await parse(actor, stored, json)));
    return draft;
  }

  private constructor(
    private readonly actor: AnyActor,
    private readonly stored: Stored,
    value: unknown,
    private readonly initial: unknown,
  ) {
    this.#value = value;
    this.#original = dump(value);
    if (stored?.schema !== actor.schema || stored.text === this.#original) return;

    // The schema has dropped or added something. Unknown top-level members can be preserved, but deeper ones cannot.
    const found = JSON.parse(stored.text) as Members;
    const kept = JSON.parse(this.#original) as Members;
    this.unknown = Object.fromEntries(Object.entries(found).filter(([name]) => !Object.hasOwn(kept, name)));
    const path = lost(found, { ...kept, ...this.unknown });
    const remedy =
      "deploy code that declares this field, or increase the actor's schema and remove the field in migrate";
    if (path) throw new Unreadable(`the state of ${actor.name} would lose ${path.join(".")}; ${remedy}`);
  }

  get value(): unknown {
    return this.#value;
  }

  set value(value: unknown) {
    this.#value = value;
    this.#hasAssigned = true;
  }

  /** Finds the generated defaults by comparing two reads of `json`, and watches for assignments to any default. */
  #trackDefaults(json: string, reread: string): void {
    const found = JSON.parse(json) as Members;
    this.unstable = unstableFields(found, JSON.parse(this.#original) as Members, JSON.parse(reread) as Members);
    this.#isStable = reread === this.#original && Object.keys(this.unstable).length === 0;
    watchDefaults(this.#value, found, () => (this.#hasAssigned = true));
  }

  /** Returns to the default state, for `me.delete()`. */
  reset(): void {
    this.#value = unshared(this.initial);
    this.#original = dump(this.initial);
    this.#isDeleted = true;
    this.#hasAssigned = false;
    this.unknown = {};
    watchDefaults(this.#value, undefined, () => (this.#hasAssigned = true));
  }

  /** Returns what is to be stored. It throws unless that fits, and reads back as the same value. */
  async result(codec: Codec): Promise<Stored> {
    const { actor, stored, value, unknown } = this;
    if (!isObject(value) || Array.isArray(value)) throw new TypeError("the state must be an object");
    const own = dump(value);
    const text = Object.keys(unknown).length > 0 ? dump({ ...unknown, ...(JSON.parse(own) as Members) }) : own;

    // A state that was stored before encryption was on may exceed the limit now. Methods that only read it still work.
    const size = codec.size(sizeOf(text));
    if (size > STATE_BYTES_MAX && text !== stored?.text) throw tooLarge(value, size);

    // This check is needed even if the JSON is unchanged, because a Map becomes `{}` whatever it holds.
    const path = difference(value, await decode(text, actor.state, "it"));
    if (path)
      throw new TypeError(
        `${path.join(".")} would be read back as a different value; give the field a schema that restores it from JSON`,
      );

    if (this.#mustStore(own, text)) return { text, schema: actor.schema };
    return this.#isDeleted ? undefined : stored;
  }

  /** `own` is the JSON of the method's state, and `text` also has the unknown members. */
  #mustStore(own: string, text: string): boolean {
    const { actor, stored } = this;
    if (own !== this.#original) return true;

    // The value is unchanged. After `me.delete()`, the actor keeps no state unless the method has assigned a field.
    if (this.#isDeleted) return this.#hasAssigned;
    // An assigned value that equals its default is stored, because a deployment may change the default.
    if (this.#hasAssigned && text !== stored?.text) return true;
    // A generated default and the result of a migration are stored, so that the next message sees the same state.
    const isMigrated = stored !== undefined && stored.schema !== actor.schema;
    return !this.#isStable || isMigrated;
  }
}

function tooLarge(state: Members, size: number): RangeError {
  const [largest] = Object.keys(state).sort((a, b) => sizeOf(dump(state[b])) - sizeOf(dump(state[a])));
  const fault = `it is ${size} bytes, but the limit is ${STATE_BYTES_MAX}; its largest field is ${largest}`;
  return new RangeError(
    `payload_too_large: ${fault}; split the state across more actor keys, or store that field elsewhere`,
  );
}

/** Returns the path of a member that `kept` lacks. Languages differ on whether they write a null. */
function lost(found: unknown, kept: unknown): string[] | undefined {
  if (!isObject(found) || !isObject(kept)) return undefined;
  for (const [name, value] of Object.entries(found)) {
    const rest = Object.hasOwn(kept, name) ? lost(value, kept[name]) : [];
    if (rest && value !== null) return [name, ...rest];
  }
  return undefined;
}

/** Returns the first path at which two values differ. A member that is `undefined` counts as missing. */
function difference(one: unknown, other: unknown): string[] | undefined {
  if (one === other) return undefined;
  if (!(Array.isArray(one) ? Array.isArray(other) : isPlain(one) && isPlain(other))) {
    return builtin("node:util").isDeepStrictEqual(one, other) ? undefined : [];
  }
  for (const name in { ...(one as Members), ...(other as Members) }) {
    const rest = difference((one as Members)[name], (other as Members)[name]);
    if (rest) return [name, ...rest];
  }
  return undefined;
}
