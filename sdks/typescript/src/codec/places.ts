// Lists the members of requests and answers that hold users' values. A test compares it with the OpenAPI document.

/** The engine compares a `payload` with earlier ones. No read shows all `inline` values, so they never go to a store. */
export type Role = "payload" | "value" | "inline" | "state" | "reason";

/** `text` is spelled as the member `encoding` beside it says. `verbatim` is the text of JSON. */
export type Place = [form: "json" | "verbatim" | "base64" | "text", role: Role];

export interface Places {
  [member: string]: Place | Places;
}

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
const FINISHED = {
  result: VALUE,
  rejected: { reason: REASON },
  tells: create("value"),
  reminders: { message: create("inline") },
};

export const WORKERS_ENTRY: Places = { ...ENTRY, value: ["verbatim", "value"] };
export const WORKERS_SUSPENSION: Places = { signals: { payload: BYTES } };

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

export interface Found {
  holder: Holder;
  name: string;
  place: Place;
}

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
