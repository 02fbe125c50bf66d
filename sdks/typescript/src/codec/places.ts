// Lists the fields of requests and responses that hold users' values, so that a codec knows what to encrypt and
// decrypt. A test compares the lists with the OpenAPI document.

/**
 * Selects how a value is encoded. A `payload` gets digests, because the engine compares it with earlier ones. An
 * `inline` value never goes to object storage, because no read lists all of them, so cleanup would miss their objects.
 * A `state` is an actor's state, a `reason` is the text of an error, and a `value` is anything else.
 */
export type Role = "payload" | "value" | "inline" | "state" | "reason";

/**
 * The form of a field, and the role of its value. A `text` is UTF-8 or base64, as the field `encoding` next to it says.
 * A `verbatim` field is a string that contains JSON.
 */
export type Place = [form: "json" | "verbatim" | "base64" | "text", role: Role];

/** Mirrors the nesting of a request or a response. An array has the same places as each of its items. */
export interface Places {
  [member: string]: Place | Places;
}

/** An object that has a user's value as one of its fields. */
export type Holder = Record<string, unknown>;

const create = (role: Role): Places => ({
  payload: ["json", role],
  payload_json: ["json", role],
  input_payload: ["base64", role],
});

const VALUE: Place = ["json", "value"];
const BYTES: Place = ["base64", "value"];
const REASON: Place = ["text", "reason"];
const CREATE = create("payload");
const STATE: Places = { state: ["json", "state"] };
const SCHEDULE = { execution: CREATE, flow: { members: CREATE } };
const SIGNAL: Places = { payload: ["base64", "inline"], payload_json: ["json", "inline"] };
const FRAME: Places = { payload: ["text", "inline"] };
const ENTRY = { value: VALUE, value_base64: BYTES, reason: REASON };
const STEP = { ...ENTRY, child: CREATE, undo: create("value") };
/** The outcome of one message in `finish_messages`. */
const FINISHED = {
  result: VALUE,
  rejected: { reason: REASON },
  tells: create("value"),
  reminders: { message: create("inline") },
};

/** A journal entry as a worker reads it, with its value left as JSON text. */
export const WORKERS_ENTRY: Places = { ...ENTRY, value: ["verbatim", "value"] };
export const WORKERS_SUSPENSION: Places = { signals: { payload: BYTES } };

/** The places of each operation's request. An item of a `batch` has the same ones, under the operation's name. */
const SINGLE = {
  create_execution: CREATE,
  create_executions: { executions: CREATE },
  compare_execution: CREATE,
  create_flow: { members: CREATE },
  put_schedule: SCHEDULE,
  declare_schedules: { schedules: SCHEDULE },
  deliver_signal: SIGNAL,
  send_message: ENTRY,
  send_to_actor: { items: CREATE },
  put_actor: STATE,
  import_actors: { items: STATE },
  append_frame: { frames: FRAME },
  write_steps: { entries: STEP },
  finish_messages: { ...STATE, messages: FINISHED },
  complete: { result: VALUE, result_json: VALUE, result_payload: BYTES },
  fail: { failure_reason: REASON },
};

export const REQUESTS: Record<string, Places> = { ...SINGLE, batch: { items: SINGLE } };

export const ANSWERS: Record<string, Places> = {
  read_execution_context: CREATE,
  read_execution_info: { failure_reason: REASON, reason: REASON },
  list_attempts: { attempts: { failure_reason: REASON } },
  list_steps: { items: STEP },
  read_suspension: { signals: SIGNAL },
  follow_execution: { ...FRAME, result: ["text", "value"], failure_reason: REASON },
  read_stream: { frames: FRAME },
  tail_stream: { frames: FRAME },
  send_to_actor: { items: { result: VALUE, reason: REASON } },
  read_actor: STATE,
  export_actors: { items: STATE },
  get_schedule: SCHEDULE,
};

/** One value in a request or a response, which is `holder[name]`. */
export interface Found {
  holder: Holder;
  name: string;
  place: Place;
}

/** Returns the fields of `node` that `places` lists, except those that are missing or null. */
export function valuesIn(node: unknown, places: Places | undefined, found: Found[] = []): Found[] {
  if (Array.isArray(node)) for (const item of node) valuesIn(item, places, found);
  else if (typeof node === "object" && node !== null) {
    for (const name in places) {
      const holder = node as Holder;
      const place = places[name]!;
      if (!Array.isArray(place)) valuesIn(holder[name], place, found);
      else if (holder[name] !== undefined && holder[name] !== null) found.push({ holder, name, place });
    }
  }
  return found;
}
