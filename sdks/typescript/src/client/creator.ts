// Sends a client's requests to create executions. Concurrent ones share a bulk request.
//
// A create whose response is lost must be retried without creating a second execution. So each one carries something by
// which the server recognises a repeat. That is the caller's idempotency key, or else an id or a key that the SDK
// generates. The keys of `singleton`, `replacing` and `debounce` pass from one execution to the next, so such a create
// also gets a random *token*.
import { Batcher, inLine, type Item, type Line, Lines, serializer } from "../api/batch.js";
import { type Connection, jsonOf, refusal, route, UNKNOWN_OUTCOMES } from "../api/connection.js";
import { isBusy, sendBatch } from "../api/overload.js";
import type { TicketHolder } from "../api/tickets.js";
import type { Wire } from "../api/types.js";
import { blameOldServer } from "../api/version.js";
import { RequestWindow } from "../api/window.js";
import { type Encoded, valueMember } from "../core/codec.js";
import { isOutage, isRefused, OutcomeUnknown, Refused, Unreachable } from "../core/errors.js";
import { ORDERED } from "../core/task.js";
import { generatedKey } from "./ids.js";
import { isMisplaced, type Placed, Placement } from "./placement.js";
import { type Create, type Draft, READY } from "./submit.js";

type Created = Wire["CreateExecutionAnswer"];

interface Submit extends Item, Placed {
  /** Returns its JSON with a key, and with a token if it needs one. `body` has only what the caller has given. */
  keyed(): string;
}

/**
 * The lifetime of a generated key. A generated id prevents a duplicate only while its execution is stored, so an id is
 * used only if the retention is at least this long.
 */
const REPEAT_WINDOW_MS = 600_000;

/** The most characters that a key, a token or an id adds to a create. */
const ADDED_MAX = 128;

/** The fields of a policy that only have a meaning together with an idempotency key. */
const OF_KEY = [
  "dedup_window_ms",
  "on_duplicate",
  "keep_key",
  "debounce_max_ms",
  "debounce_waits",
  "replace_unclaimed",
];

/** Returns true if a generated id cannot replace the key of a create with this policy. */
const needsKey = (policy: Create["policy"]) =>
  !!policy && ((policy.retention_ms ?? Infinity) < REPEAT_WINDOW_MS || OF_KEY.some((name) => name in policy));

const isUnknown = (error: unknown) => isRefused(error, ...UNKNOWN_OUTCOMES);

/** Returns true for an outage that has had its retries, or gets none. Sending each create alone would only add load. */
const isFinal = (error: unknown) =>
  error instanceof Unreachable ||
  isBusy(error) ||
  (isRefused(error, "resource_exhausted") && error.details?.subject === "store");

/**
 * Returns the JSON of a create without its opening brace, so that `bodyOf` can put fields in front of it. Cutting the
 * brace off later would copy the payload.
 */
function membersOf(create: Create, payload: Encoded): string {
  return `${JSON.stringify(create).slice(1, -1)}${valueMember(payload, "payload", "input_payload")}}`;
}

function bodyOf(submit: Submit): string {
  if (submit.id !== undefined) return `{"execution_id":"${submit.id}",${submit.body()}`;
  return submit.partition === undefined
    ? `{${submit.keyed()}`
    : `{"partition_id":${submit.partition},${submit.keyed()}`;
}

/** Adds a key to a create without one, and to any other a token. */
function repeatable(create: Create): Create {
  const { idempotency_key, policy } = create;
  return idempotency_key === undefined
    ? { ...create, idempotency_key: generatedKey(), policy: { dedup_window_ms: REPEAT_WINDOW_MS, ...policy } }
    : { ...create, policy: { ...policy, submit_token: crypto.randomUUID() } };
}

export class Creator {
  /** Makes creates with the same key reach the batcher in the order of their calls. */
  readonly #inCallOrder = serializer();
  readonly #batcher = new Batcher<Submit, Created>(
    {
      one: ({ item }) => this.#sendOne(item),
      many: (calls) => this.#sendMany(calls.map(({ item }) => item)),
    },
    undefined,
    new RequestWindow(),
  );
  /** Fails the queued creates of a mailbox if an earlier one fails temporarily, so that none overtakes it. */
  readonly #lines = new Lines();
  readonly #placement: Placement;

  constructor(
    private readonly connection: Connection,
    private readonly tickets: TicketHolder,
  ) {
    this.#placement = new Placement(connection);
  }

  /** Sends a create after the earlier ones with the same mailbox or key. Only a duplicate has `differs`. */
  create(draft: Draft): Promise<{ id: string; differs?: string[] }> {
    const mailbox = draft.create.policy?.mailbox;
    const key = draft.create.idempotency_key;
    if (!mailbox) return this.tickets.inOrder(key, () => this.#create(draft, key));

    const address = `${mailbox.name ?? ORDERED}/${mailbox.key}`;
    return this.tickets.inOrder(address, () => this.#lines.join(address, (line) => this.#create(draft, address, line)));
  }

  /** Creates with the same `key` keep their order. */
  async #create({ create, payload, ready }: Draft, key: string | undefined, line?: Line) {
    const { idempotency_key, policy } = create;
    const isKeyless = idempotency_key === undefined;
    // A draft may still be waiting for the server's time. A later create with the same key must not overtake it.
    if (key !== undefined || ready !== READY) await this.#inCallOrder(key, () => ready);
    // A key that passes from one execution to the next does not tell a repeat from a new submit.
    const needsToken = !isKeyless && (policy?.dedup_window_ms === 1 || (policy?.on_duplicate ?? "keep") !== "keep");
    const plain = membersOf(create, payload);
    let marked: string | undefined;
    const answer = await this.#batcher.add({
      key,
      line,
      isFree: isKeyless && !policy?.mailbox,
      takesId: !needsKey(policy),
      length: ADDED_MAX,
      body: () => plain,
      keyed: () => (isKeyless || needsToken ? (marked ??= membersOf(repeatable(create), payload)) : plain),
    });
    if ("Created" in answer) return { id: answer.Created.id };
    return { id: answer.Duplicate.id, differs: isKeyless ? undefined : (answer.Duplicate.differs ?? []) };
  }

  /**
   * Returns true if these creates may be sent again after a lost response. One with a generated id may only if the
   * server still keeps finished executions. Its retention may have been shortened since the first try.
   */
  async #mayRepeat(submits: Submit[]): Promise<boolean> {
    return submits.every(({ id }) => id === undefined) || this.#placement.keepsEnded();
  }

  async #sendOne(submit: Submit): Promise<Created> {
    await this.#placement.place([submit]);
    const call = {
      ...route("create_execution", {}),
      body: bodyOf(submit),
      repeatable: true,
      mayRepeat: () => this.#mayRepeat([submit]),
    };
    try {
      return await this.connection.send(call, jsonOf<Created>);
    } catch (error) {
      if (submit.partition === undefined || !isMisplaced(error)) throw error;
      // Nothing was created, so the create is sent again without its partition.
      this.#placement.withdraw(submit);
      return this.#sendOne(submit);
    }
  }

  /**
   * Sends a bulk, and returns a response or an error for each create. An item that has failed temporarily is retried
   * alone if that is safe. Otherwise one that may have taken effect gets `OutcomeUnknown`.
   */
  async #sendMany(submits: Submit[]): Promise<(Created | Error)[]> {
    await this.#placement.place(submits);
    const again = this.#oneByOne();
    let hasLostResponse = false;
    // True if `#mayRepeat` has forbidden a repeat of the bulk.
    let isHalted = false;
    const mayRepeat = async () => {
      hasLostResponse = true;
      isHalted = !(await this.#mayRepeat(submits));
      return !isHalted;
    };
    const afterUnknown = async (submit: Submit, error: OutcomeUnknown) => {
      const isRepeatable = submit.id === undefined || (!isHalted && (await this.#mayRepeat([submit])));
      return isRepeatable ? again(submit, error) : error;
    };

    let results: (Created | Error)[];
    try {
      results = await sendBatch(submits, (some) => this.#bulk(some, mayRepeat));
    } catch (error) {
      if (!(error instanceof OutcomeUnknown) || !isHalted) throw error;
      return Promise.all(submits.map((submit) => afterUnknown(submit, error)));
    }
    if (!results.some((result) => result instanceof Error)) return results;

    const outcomes = results.map(async (result, at) => {
      if (!(result instanceof Error) || result instanceof OutcomeUnknown) return result;
      const submit = submits[at]!;
      const unknown = () => new OutcomeUnknown(result.message, { cause: result });
      if (isFinal(result)) return hasLostResponse ? unknown() : result;
      if (isUnknown(result) || (hasLostResponse && isOutage(result))) return afterUnknown(submit, unknown());
      return isOutage(result) || isMisplaced(result) ? again(submit, result) : result;
    });
    return Promise.all(outcomes);
  }

  /**
   * Returns a function that resends a failed item of a bulk alone. One at a time, they keep their order and need no
   * further connection. Once a retry has failed too, the other items with the same first error keep that error.
   */
  #oneByOne(): (submit: Submit, first: Error) => Promise<Created | Error> {
    const inTurn = serializer();
    const givenUp = new Set<string>();
    return (submit, first) =>
      inTurn("", async () => {
        const cause = first instanceof Refused ? first.code : first.name;
        if (isOutage(first) && givenUp.has(cause)) {
          submit.line?.note(first);
          return first;
        }
        try {
          return await inLine(submit, () => this.#sendOne(submit));
        } catch (error) {
          if (!isOutage(error)) return error as Error;
          givenUp.add(cause);
          return first instanceof OutcomeUnknown ? first : (error as Error);
        }
      });
  }

  async #bulk(submits: Submit[], mayRepeat: () => Promise<boolean>): Promise<(Created | Error)[]> {
    const body = `{"executions":[${submits.map(bodyOf).join()}]}`;
    const call = { ...route("create_executions", {}), body, repeatable: true, mayRepeat };
    const items = await this.connection.send(call, jsonOf<Wire["CreatedItem"][]>);
    const url = this.connection.settings.urls.join();
    const results = items.map((item) => ("Error" in item ? refusal(url, item.Error) : item));
    return blameOldServer(this.connection, results);
  }
}
