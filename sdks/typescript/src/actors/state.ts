// Reads the stored state of a durable actor for a method, and decides what to store once the method has returned.
//
// A state is stored as JSON, so a careless read or write could lose data without notice. A state that does not fit is
// therefore an error, and is never reset.
//
// `actor.state` is the validator, such as a Zod schema, which also fills in defaults. `schema` is the version number of
// the state's layout.
import type { Wire } from "../api/types.js";
import type { Codec } from "../codec/envelope.js";
import { decode, isRounded, sizeOf } from "../core/codec.js";
import { LeaseholdError, messageOf } from "../core/errors.js";
import { builtin } from "../core/node.js";
import type { Actor, AnyActor } from "./actor.js";
import { isObject, isPlain, type Members, unstableFields, watchDefaults } from "./defaults.js";

export const STATE_BYTES_MAX = 1_000_000;

/** A state as JSON with the version of its layout, or `undefined` if the actor has no stored state. */
export type Stored = { text: string; schema: number } | undefined;

/** This code cannot use a stored state. */
export class Unreadable extends LeaseholdError {}

export function storedOf({ state, schema }: Wire["ActorSnapshot"]): Stored {
  return state ? { text: JSON.stringify(state), schema: schema ?? 1 } : undefined;
}

/** Refuses JSON with an integer that another language has stored, and that JavaScript would write back rounded. */
export function checkNumbers({ name }: AnyActor, json: string): void {
  if (isRounded(json)) {
    throw new Unreadable(`the state of ${name} has a number that JavaScript would round; store it as a string`);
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

/** Passes `json` through the validator. `stored` only serves the error message. */
async function parse<State>(actor: Actor<State, unknown>, stored: Stored, json: string): Promise<State> {
  try {
    // "it" is the subject of the inner error, which `unreadable` wraps in a sentence that names the state.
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

/** Copies arrays and plain objects, because a validator may give the same default object to all actors of its kind. */
function unshared<T>(value: T): T {
  if (Array.isArray(value)) return value.map(unshared) as T;
  if (!isPlain(value)) return value;
  return Object.fromEntries(Object.entries(value).map(([name, member]) => [name, unshared(member)])) as T;
}

/**
 * Returns the JSON of a state. A `bigint` becomes a string, which `z.coerce.bigint()` reads.
 *
 * The objects in `omitted` are written as `null`. Each set belongs to one running step that is allowed to change those
 * objects, and the check for forbidden changes must not see them.
 */
export function dump(state: unknown, omitted: Set<unknown>[] = []): string {
  function replacer(this: Members, key: string, value: unknown): unknown {
    if (omitted.some((objects) => objects.has(this[key]))) return null;
    return typeof value === "bigint" ? String(value) : value;
  }
  try {
    // A replacer is slow, so it is left out if possible. A `bigint` then throws, and the second try converts it.
    return JSON.stringify(state, omitted.length > 0 ? replacer : undefined);
  } catch {
    return JSON.stringify(state, replacer);
  }
}

/** The working copy of an actor's state during one run of a method. */
export class Draft {
  /** The stored top-level fields that this code's validator drops. They are written back unchanged. */
  unknown: Members = {};
  /** The JSON of the defaults that another read would not repeat, such as a random id. */
  unstable: Members = {};
  #value: unknown;
  /** The JSON of the value before the method changed it. `reset` sets it again. */
  #original: string;
  #isDeleted = false;
  /** True once the method has replaced the state, or has assigned a field that was only filled in from a default. */
  #hasAssigned = false;
  /** False if a default at any depth is new at each read. */
  #isStable = true;

  /**
   * Reads and migrates a stored state. `drawn` has the values that the unstable defaults had in an earlier run of this
   * message. They are used again, because that run's stored steps may depend on them.
   */
  static async open(actor: AnyActor, stored: Stored, drawn?: Members): Promise<Draft> {
    const json = await migrated(actor, stored);
    const filled = drawn ? JSON.stringify({ ...drawn, ...(JSON.parse(json) as Members) }) : json;
    // `reset` cannot wait for a schema, so the default is read now.
    const draft = new Draft(actor, stored, await parse(actor, stored, filled), await read(actor, undefined));
    // The validator may have filled in defaults. A second read, without `drawn`, shows which of them are unstable.
    if (draft.#original !== json) draft.#trackDefaults(json, dump(await parse(actor, stored, json)));
    return draft;
  }

  private constructor(
    private readonly actor: AnyActor,
    private readonly stored: Stored,
    value: unknown,
    /** The default state, for `reset`. */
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

  /**
   * Finds the unstable defaults by comparing the first read of `json` with `reread`, the JSON of a second one. Also
   * watches for assignments to any field that came from a default.
   */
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

  /** Returns the state to store. Throws if the state is too large, or would be read back as a different value. */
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
    // An unstable default and the result of a migration are stored, so that the next message sees the same state.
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

/**
 * Returns the path of a field that `found` has and `kept` lacks. A missing `null` is no loss, because languages differ
 * on whether they write it.
 */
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
