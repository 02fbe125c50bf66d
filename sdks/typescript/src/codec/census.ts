// Implements `codecUsage`, which tells an operator whether an old encryption key can be removed, and whether any
// value's object is missing from object storage.
//
// It scans all stored values for the codec's envelopes, each of which names either its key or its object.
import type { Wire } from "../api/types.js";
import { type Client, link } from "../client/client.js";
import { fromBase64 } from "../core/codec.js";
import { CodecError, unlessThrown } from "../core/errors.js";
import { type Members, toText, wellFormed } from "./envelope.js";
import { type Listed, listing } from "./notes.js";
import { placeOf, Reader } from "./reader.js";

const PLACES_MAX = 10;
const UNKNOWN_KEY = "?";
/** The fields of responses that may hide an envelope in base64. */
const BASE64_MEMBERS = ["input_payload", "value_base64", "payload_base64"];

/** The keys and objects that the engine's values need. */
export interface CodecUsage {
  /** The number of values under each key that is in use. `?` counts those whose key this codec cannot find out. */
  keys: Record<string, number>;
  /** The first ten holders for each key, such as `state default/cart/ann`. */
  places: Record<string, string[]>;
  /** The objects that the engine names and the codec's store lacks. */
  missing: string[];
  /** The number of objects without an owner. `removeUnused` keeps them until it is told to `adopt` them. */
  unowned: number;
}

class Tally {
  readonly keys = new Map<string, number>();
  readonly places = new Map<string, string[]>();

  count(key: string | undefined, place: string): void {
    if (key === undefined) return;
    this.keys.set(key, (this.keys.get(key) ?? 0) + 1);
    const places = this.places.get(key) ?? [];
    if (places.length < PLACES_MAX && !places.includes(place)) this.places.set(key, [...places, place]);
  }
}

/**
 * Reads all values of the engine, and the objects that they name. It changes nothing.
 * It needs an unconfined key with `read` and `payloads`.
 */
export async function codecUsage(client: Client): Promise<CodecUsage> {
  const { connection } = client[link];
  const { codec } = connection;
  const reader = await Reader.open(connection);
  const tally = new Tally();

  for await (const { place, key } of reminders(reader)) tally.count(key ?? undefined, place);

  const unread: { place: string; name?: string }[] = [];
  for await (const { place, answers } of holders(reader)) {
    for (const members of await distinct(answers)) {
      try {
        tally.count(await codec.keyOf(members), place);
      } catch (error) {
        if (!(error instanceof CodecError)) throw error;
        unread.push({ place, name: codec.store && members.codec === "stored" ? members.name : undefined });
      }
    }
  }

  // A value that could not be read either lacks its object, or has a key that this codec cannot determine.
  const objects = codec.store ? await listing(codec.store) : new Map<string, Listed>();
  const missing = new Set<string>();
  for (const { place, name } of unread) {
    if (name && objects.get(name)?.writtenAt === undefined) missing.add(name);
    else tally.count(UNKNOWN_KEY, place);
  }
  return {
    keys: Object.fromEntries(tally.keys),
    places: Object.fromEntries(tally.places),
    missing: [...missing].sort(),
    unowned: [...objects.values()].filter(({ notes }) => notes.size === 0).length,
  };
}

/** Yields the place and the encryption key of each reminder. The server names the key, as no read returns the value. */
async function* reminders(reader: Reader) {
  for await (const { namespace, name, key, reminders } of reader.mailboxes()) {
    if (reminders.length === 0) continue;
    const mailbox = JSON.parse(await reader.read("describe_mailbox", { namespace, name, key })) as Wire["MailboxView"];
    for (const one of mailbox.reminders) {
      yield { place: placeOf("reminder", namespace, name, key, one.name), key: one.codec_key };
    }
  }
}

/** Yields each actor state, schedule and execution, with the raw responses that contain its values. */
async function* holders(reader: Reader): AsyncGenerator<{ place: string; answers: AsyncIterable<string> | string[] }> {
  async function* answersOf(id: string) {
    yield* reader.values(id);
    yield* reader.inlineValues(id);
  }
  for await (const { place, answer } of reader.states()) yield { place, answers: [answer] };
  for await (const { place, answer } of reader.schedules()) yield { place, answers: [answer] };
  for await (const id of reader.executions()) yield { place: placeOf("execution", id), answers: answersOf(id) };
}

/** Returns each envelope once, because a value may stand in several members and answers. */
async function distinct(answers: AsyncIterable<string> | string[]): Promise<Iterable<Members>> {
  const found = new Map<string, Members>();
  for await (const answer of answers) {
    for (const members of envelopes(answer)) found.set(JSON.stringify(members, Object.keys(members).sort()), members);
  }
  return found.values();
}

/** Yields the envelopes at any depth, also those in texts and in base64. The engine puts values into others. */
function* envelopes(answer: string): Generator<Members> {
  const nodes = [parsed(() => answer)];
  while (nodes.length > 0) {
    const node = nodes.pop();
    if (typeof node === "string" && node.includes("$leasehold")) nodes.push(parsed(() => node));
    if (typeof node !== "object" || node === null) continue;
    const members = wellFormed((node as { $leasehold?: unknown }).$leasehold);
    if (members) {
      yield members;
      continue;
    }
    for (const [name, value] of Object.entries(node)) {
      nodes.push(value);
      if (BASE64_MEMBERS.includes(name)) nodes.push(parsed(() => toText(fromBase64(value as string))));
    }
  }
}

/** Returns none for anything but JSON. */
const parsed = (text: () => string) => unlessThrown((): unknown => JSON.parse(text()));
