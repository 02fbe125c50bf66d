// Implements a submit with `within`, which creates an execution only if the application's transaction commits. It
// inserts a row into the server's inbox table, which the server reads after the commit.
//
// No server takes part in the call. So this file repeats the server's validation, its choice of the partition and its
// binary encoding, and must stay in step with them.
import type { Create } from "../client/submit.js";
import { encode, fromBase64, sizeOf, utf8 } from "../core/codec.js";
import { LeaseholdError, messageOf } from "../core/errors.js";
import { isUuid } from "../core/names.js";
import { ORDERED } from "../core/task.js";
import { isInSeconds } from "../core/time.js";
import { sha1Uuid } from "../steps/keys.js";
import { inDialect, type Transaction } from "./drivers.js";
import { isCausedBy } from "./proof.js";

/** A create with its defaults, and with its payload and policy as they are stored. */
export interface InboxCreate extends Omit<Create, "payload" | "policy"> {
  payload: Uint8Array;
  payload_encoding?: string;
  creator_identity?: string;
  policy?: string;
  execution_deadline_at?: number;
}

/** Inserts the row, and returns the id that the execution gets. */
export async function createWithin(transaction: Transaction, create: Create): Promise<string> {
  const { dialect, query, schema = "leasehold" } = transaction;
  if (!query || !["postgres", "sqlite"].includes(dialect)) {
    const remedy = "on another database, submit after the commit";
    throw new TypeError(
      `within needs an open transaction, such as postgres(client), fromPrisma(tx) or sqlite(db), not a pool; ${remedy}`,
    );
  }
  if (!/^[a-z_][a-z0-9_]{0,62}$/.test(schema))
    throw new TypeError(
      `Invalid schema name ${JSON.stringify(schema)}; ` +
        "use 1 to 63 lower-case ASCII letters, digits or underscores, not starting with a digit",
    );
  check(create);

  const run = inDialect(dialect, query);
  const prefix = dialect === "postgres" ? `"${schema}".` : "";
  const readMeta = async () => {
    // This empty delete takes the write lock first. On SQLite, a transaction that has read cannot start to write once
    // another one has written.
    if (dialect === "sqlite") await run("DELETE FROM inbox WHERE 0");
    // The alias is one word, because a driver may be set to convert names to camel case.
    return run(`SELECT flow_partitions AS count FROM ${prefix}meta`);
  };
  const [meta] = await readMeta().catch((cause: unknown) => {
    if (isCausedBy(cause, /database is locked/)) throw cause;
    const remedy = "connect to the server's database and schema, or submit after the commit instead";
    throw new LeaseholdError(`Cannot read Leasehold's tables (${messageOf(cause)}); ${remedy}.`, { cause });
  });

  // The server runs the checkpoints. Before SQLite 3.51.3, one of ours could corrupt the file while it writes.
  if (dialect === "sqlite") await run("PRAGMA wal_autocheckpoint = 0");

  // Choose the same partition as the server would, so that equal keys and the messages of one mailbox meet there.
  const uuid = crypto.randomUUID();
  const id = Uint8Array.from(uuid.match(/[0-9a-f]{2}/g)!, (pair) => parseInt(pair, 16));
  const { namespace = "default", idempotency_key: key } = create;
  const count = Number(meta?.count);
  const mailbox = create.policy?.mailbox;
  const place = mailbox ? mailboxId(namespace, mailbox.name ?? ORDERED, mailbox.key) : id;
  const partition = mailbox || key === undefined ? crc16(place) % count : partitionOf(namespace, key, count);

  const json = encode(create.payload, "the payload") as string | undefined;
  const row = encodeRow(partition, id, {
    ...create,
    payload: json === undefined ? fromBase64(create.input_payload ?? "") : utf8(json),
    payload_encoding: json && "json",
    policy: create.policy && JSON.stringify(create.policy),
  });
  const blob = (data: Uint8Array) => (typeof Buffer === "function" ? Buffer.from(data) : data);
  // Some drivers bind every number as a float.
  const insert = `INSERT INTO ${prefix}inbox (partition, execution, create_bytes) VALUES (CAST($1 AS integer), $2, $3)`;
  await run(insert, partition, dialect === "postgres" ? uuid : blob(id), blob(row));
  return `fp${partition}-${uuid}`;
}

/** Returns the partition of an idempotency key, among `count` partitions. */
export function partitionOf(namespace: string, key: string, count: number): number {
  return crc16(utf8(`${namespace}\0${key}`)) % count;
}

/**
 * Returns the UUID that selects a mailbox's partition. It is synchronous, so concurrent submits insert their rows in
 * order.
 */
function mailboxId(...parts: string[]): Uint8Array {
  return sha1Uuid(parts.map((part) => `${part}\0`).join(""));
}

/** CRC-16/XMODEM. */
function crc16(data: Uint8Array): number {
  let crc = 0;
  for (const byte of data) {
    crc ^= byte << 8;
    for (let bit = 0; bit < 8; bit++) crc = ((crc << 1) ^ (crc & 0x8000 ? 0x1021 : 0)) & 0xffff;
  }
  return crc;
}

/** Writes version 1 of the inbox's format: the fields in order, in bincode's standard encoding. */
export function encodeRow(partition: number, uuid: Uint8Array, create: InboxCreate): Uint8Array {
  const parts: ArrayLike<number>[] = [[1]];
  const unsigned = (value: number | bigint) => {
    // In bincode's variable-length integers, the bytes 251 to 253 announce 2, 4 or 8 further bytes.
    const [tag, size] = value < 251 ? [0, 1] : value < 2 ** 16 ? [251, 2] : value < 2 ** 32 ? [252, 4] : [253, 8];
    const digits = Array.from({ length: size }, (_, at) => Number((BigInt(value) >> BigInt(8 * at)) & 0xffn));
    parts.push(tag ? [tag, ...digits] : digits);
  };
  const signed = (value: number) => unsigned(value < 0 ? -2n * BigInt(value) - 1n : 2n * BigInt(value));
  const blob = (data: Uint8Array) => (unsigned(data.length), parts.push(data));
  const text = (value: string) => blob(utf8(value));
  const maybe = <T>(value: T | undefined, write: (value: T) => unknown) => {
    parts.push([value === undefined ? 0 : 1]);
    if (value !== undefined) write(value);
  };

  unsigned(partition);
  parts.push(uuid);
  [create.namespace ?? "default", create.lane_id ?? "default", create.execution_kind].forEach(text);
  blob(create.payload);
  maybe(create.payload_encoding, text);
  signed(create.priority ?? 0);
  text(create.creator_identity ?? "client");
  maybe(create.idempotency_key, text);
  const tags = Object.entries(create.tags ?? {}).sort(([a], [b]) => (a < b ? -1 : 1));
  unsigned(tags.length);
  tags.flat().forEach(text);
  maybe(create.policy, text);
  maybe(create.delay_until, signed);
  maybe(create.execution_deadline_at, signed);

  const row = new Uint8Array(parts.reduce((size, part) => size + part.length, 0));
  parts.reduce((at, part) => (row.set(part, at), at + part.length), 0);
  return row;
}

/** Returns false if a text in it has half of a surrogate pair, as after a `slice` inside an emoji. */
function isWellFormed(value: unknown): boolean {
  if (typeof value === "string") return value.isWellFormed();
  return typeof value !== "object" || value === null || Object.values(value).every(isWellFormed);
}

/** Rejects what the server would reject. The server sees the row only after the commit, and can then only fail it. */
function check(create: Create): void {
  const demand = (holds: unknown, rule: string) => {
    if (!holds) throw new TypeError(`Cannot submit the task: ${rule}`);
  };
  const text = (field: string, value: unknown, least: number, most: number) => {
    const fits = typeof value === "string" && sizeOf(value) >= least && sizeOf(value) <= most && !value.includes("\0");
    demand(
      value === undefined || fits,
      `${field} must be a string of ${least} to ${most} bytes without NUL characters`,
    );
  };

  const { lane_id = "default", priority = 0, tags = {}, policy = {} } = create;
  for (const [name, value] of Object.entries({ ...create, payload: undefined, policy: undefined, ...policy })) {
    demand(
      isWellFormed(value),
      `${name} contains an unpaired surrogate, for example from a string that was cut inside an emoji`,
    );
  }

  text("the kind", create.execution_kind, 1, 256);
  text("namespace", create.namespace, 1, 256);
  text("the key", create.idempotency_key, 1, 256);
  text("fairKey", policy.fair_key, 1, 256);
  demand(
    !policy.mailbox || (create.delay_until ?? policy.on_duplicate) === undefined,
    "orderedBy cannot be combined with delay, replacing or debounce",
  );
  demand(!policy.mailbox || Object.keys(tags).length < 64, "too many tags: orderedBy counts toward the limit of 64");
  demand(
    !policy.group || Object.keys(tags).length < (policy.mailbox ? 63 : 64),
    "too many tags: group counts toward the limit of 64",
  );

  if (policy.after_failure) {
    const hook = policy.after_failure as Create;
    check(hook);
    demand(
      Object.keys(hook.tags ?? {}).length < 64 && sizeOf(JSON.stringify(hook)) <= 16_000,
      "the afterFailure task is too large; it is limited to 63 tags and 16000 bytes",
    );
  }

  text("quotaKey", policy.quota_key, 1, 256);
  demand(
    typeof lane_id === "string" && /^[ -~]{1,64}$/.test(lane_id),
    "lane must be 1 to 64 printable ASCII characters",
  );
  demand(
    Number.isInteger(priority) && priority >= 0 && priority <= 9000,
    `priority must be an integer from 0 to 9000, got ${String(priority)}`,
  );

  demand(Object.keys(tags).length <= 64, `a task can have at most 64 tags, got ${Object.keys(tags).length}`);
  for (const [key, value] of Object.entries(tags)) {
    demand(
      key.length <= 256 && /^[a-z][a-z0-9_]*\.[a-z0-9_][a-z0-9_.]*$/.test(key),
      `invalid key "${key}" in tags; use a lower-case dotted name, such as shop.order`,
    );
    text(`the tag ${key}`, value ?? null, 0, 1024);
  }

  const capabilities = policy.routing_requirements?.required_capabilities ?? [];
  const isWord = (name: string) => /^[^\s,\p{Cc}]+$/u.test(name);
  const areFew = capabilities.length <= 256 && sizeOf(capabilities.join()) <= 4096;
  demand(
    areFew && capabilities.every(isWord),
    "requires accepts at most 256 names without commas or spaces, up to 4096 bytes in total",
  );

  demand(isUuid(policy.quota_policy_id ?? "") || policy.quota_policy_id == null, "quota needs a name");
  demand(policy.quota_key === undefined || policy.quota_policy_id, "quotaKey needs a quota");
  demand(sizeOf(JSON.stringify(policy)) <= 65_536, "the policy is larger than the limit of 64 KiB");
  demand((policy.retention_ms || 1000) >= 1000, "retention must be 0 or at least 1 s");
  const categories = policy.retry_policy?.retryable_categories ?? [];
  demand(
    categories.every((category) => typeof category === "string" && !category.includes("\0")),
    "retryOn categories must be strings without NUL characters",
  );
  demand(
    !isInSeconds(create.delay_until ?? 0),
    "delay looks like a timestamp in seconds; pass milliseconds to new Date()",
  );
}
