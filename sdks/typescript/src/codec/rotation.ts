// Encrypts actors' states and schedules again under the current key, so that an old key can be retired. Executions need
// no such step, because they are eventually deleted.
import { jsonOf, route } from "../api/connection.js";
import type { Operation, Wire } from "../api/types.js";
import { type Client, link } from "../client/client.js";
import { utf8 } from "../core/codec.js";
import { CodecError, isRefused } from "../core/errors.js";
import { keepingTexts } from "../core/verbatim.js";
import { addPublic, read, write } from "./calls.js";
import type { CodedConnection } from "./connection.js";
import { toText } from "./envelope.js";
import { ownerOf } from "./notes.js";
import { ANSWERS, type Holder, valuesIn } from "./places.js";
import { type Address, Reader } from "./reader.js";

/** The members of a schedule's view that `put_schedule` takes. */
const DEFINITION = [
  ...["name", "namespace", "cron", "time_zone", "every_ms", "jitter_ms", "starts_at", "ends_at"],
  ...["overlap", "replace_unclaimed", "catch_up", "catch_up_window_ms"],
];

/** No value is parsed on its way, because that would round the large numbers of other languages. */
const withTexts = keepingTexts("state", "payload");

/** The outcome of `reencrypt`. */
export interface Reencrypted {
  /** The number of states that it has written. */
  states: number;
  /** The number of schedules that it has written. */
  schedules: number;
  /** The places that it has left: declared schedules, and values that are unreadable, busy, too large or changing. */
  skipped: string[];
}

/** `current` means that a value already has the current key. */
type Outcome = "current" | "written" | "skipped";

/**
 * Encrypts each state and schedule under the current key, if it is plain or has another. Repeat it at will.
 * It needs a key with `read`, `payloads`, `operate` and `submit`. A confined one reaches only its own namespace.
 */
export async function reencrypt(client: Client): Promise<Reencrypted> {
  const { connection } = client[link];
  if (connection.codec.layers.length === 0)
    throw new TypeError("The client's codec has no encryption; create the client with the codec that your workers use");
  const reader = await Reader.open(connection);
  const done: Reencrypted = { states: 0, schedules: 0, skipped: [] };
  const count = async (kind: "states" | "schedules", place: string, rewrite: Promise<Outcome>) => {
    const outcome = await rewrite.catch((error: unknown) => {
      if (error instanceof CodecError) return "skipped";
      throw error;
    });
    if (outcome === "written") done[kind]++;
    if (outcome === "skipped") done.skipped.push(place);
  };
  for await (const { place, address, answer } of reader.states()) {
    await count("states", place, rewriteState(connection, address, answer));
  }
  for await (const { place, answer } of reader.schedules()) {
    await count("schedules", place, rewriteSchedule(connection, answer));
  }
  return done;
}

/** Removes the spaces from an envelope, the JSON wrapper of an encoded value. The codec only recognises it without. */
function storedBytes(text: string): Uint8Array {
  return utf8(/^\{\s*"\$leasehold"/.test(text) ? JSON.stringify(JSON.parse(text)) : text);
}

/** Writes values that are already encoded, on the condition that their version has not changed. */
async function put(connection: CodedConnection, operation: Operation, args: object): Promise<Outcome> {
  try {
    // Leaving out `operation` keeps the codec from encoding the values again.
    await connection.send({ ...route(operation, args), operation: undefined }, jsonOf);
    return "written";
  } catch (error) {
    // The value has changed, or a method has begun on it, or it is too large once it is encrypted.
    if (isRefused(error, "invalid_input", "payload_too_large")) return "skipped";
    throw error;
  }
}

async function rewriteState(connection: CodedConnection, address: Address, answer: string): Promise<Outcome> {
  const { codec } = connection;
  const stored = withTexts(answer) as { state?: string; schema: number; version: string };
  const { data, isStale } = await codec.open(storedBytes(stored.state ?? "null"));
  if (!isStale) return "current";
  // The state's version serves as the salt.
  const encoded = await codec.encode(data, stored.version, { owner: ownerOf(connection) });
  const state = JSON.parse(toText(encoded)) as Holder;
  addPublic(codec, address.name, JSON.parse(toText(data)) as Holder, state);
  return put(connection, "put_actor", { ...address, state, schema: stored.schema, if_version: stored.version });
}

async function rewriteSchedule(connection: CodedConnection, text: string): Promise<Outcome> {
  const { codec } = connection;
  const answer = JSON.parse(text) as Wire["ScheduleAnswer"];
  const values = [];
  const texts = valuesIn(withTexts(text), ANSWERS.get_schedule).filter(({ holder, name }) => holder[name] !== "null");
  for (const found of texts) {
    values.push(await codec.open(found.name === "payload" ? storedBytes(found.holder.payload as string) : read(found)));
  }
  if (!values.some(({ isStale }) => isStale)) return "current";
  // A schedule with an owner was declared by workers, and only they may write it again.
  if (answer.schedule!.owner) return "skipped";
  for (const [at, found] of valuesIn(answer, ANSWERS.get_schedule).entries()) {
    write(found, await codec.encode(values[at]!.data, "", { owner: ownerOf(connection) }));
  }
  const definition = Object.entries(answer.schedule!).filter(([name]) => DEFINITION.includes(name));
  const { execution, flow, version } = answer;
  return put(connection, "put_schedule", { ...Object.fromEntries(definition), execution, flow, if_version: version });
}
