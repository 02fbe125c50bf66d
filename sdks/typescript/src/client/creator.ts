// Sends creates, concurrent ones together. An id, a key or a token lets the server recognise a repeat.
import { Batcher, inLine, type Item, type Line, Lines, serializer } from "../api/batch.js";
import { type Call, type Connection, jsonOf, refusal, route, UNKNOWN_OUTCOMES } from "../api/connection.js";
import { Feature } from "../api/feature.js";
import { isBusy, sendBatch } from "../api/overload.js";
import type { TicketHolder } from "../api/tickets.js";
import type { Wire } from "../api/types.js";
import { RequestWindow } from "../api/window.js";
import { type Encoded, valueMember } from "../core/codec.js";
import { hasFault, isOutage, isRefused, OutcomeUnknown, Refused, Unreachable } from "../core/errors.js";
import { ORDERED } from "../core/task.js";
import { generatedKey } from "./ids.js";
import { isMisplaced, type Placed, Placement } from "./placement.js";
import { type Create, type Draft, READY } from "./submit.js";

type Created = Wire["CreateExecutionAnswer"];

interface Submit extends Item, Placed {
  /** True if its key passes from one execution to the next, and so does not tell a repeat from a new submit. */
  needsToken: boolean;
  /** Returns its members with a key, and with a token if it needs one. `body` has only those of the caller. */
  keyed(): string;
}

/** The life of a generated key. An id stands for a create while its execution is kept, which must be as long. */
const REPEAT_WINDOW_MS = 600_000;

/** The most characters that a key, a token or an id adds to a create. */
const ADDED_MAX = 128;

/** The members of a policy that concern its key. */
const OF_KEY = [
  "dedup_window_ms",
  "on_duplicate",
  "keep_key",
  "debounce_max_ms",
  "debounce_waits",
  "replace_unclaimed",
];

const needsKey = (policy: Create["policy"]) =>
  !!policy && ((policy.retention_ms ?? Infinity) < REPEAT_WINDOW_MS || OF_KEY.some((name) => name in policy));

const refusesToken = (error: unknown) =>
  isRefused(error, "unavailable") || hasFault(error, "unknown_field", "submit_token");

const isUnknown = (error: unknown) => isRefused(error, ...UNKNOWN_OUTCOMES);

/** Returns true for an outage that has had its retries, or gets none. Sending each create alone would only add load. */
const isFinal = (error: unknown) =>
  error instanceof Unreachable ||
  isBusy(error) ||
  (isRefused(error, "resource_exhausted") && error.details?.subject === "store");

/** Returns the JSON of a create without its first brace. Cutting that off later would copy the payload. */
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
  readonly #inCallOrder = serializer();
  readonly #batcher = new Batcher<Submit, Created>(
    {
      one: ({ item }) => this.#sendOne(item),
      many: (calls) => this.#sendMany(calls.map(({ item }) => item)),
    },
    undefined,
    new RequestWindow(),
  );
  readonly #lines = new Lines();
  readonly #placement: Placement;
  readonly #tokens = new Feature();

  constructor(
    private readonly connection: Connection,
    private readonly tickets: TicketHolder,
  ) {
    this.#placement = new Placement(connection);
  }

  /** Only a duplicate has `differs`. */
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
    if (key !== undefined || ready !== READY) await this.#inCallOrder(key, () => ready);
    const needsToken = !isKeyless && (policy?.dedup_window_ms === 1 || (policy?.on_duplicate ?? "keep") !== "keep");
    const plain = membersOf(create, payload);
    let marked: string | undefined;
    const answer = await this.#batcher.add({
      key,
      line,
      needsToken,
      isFree: isKeyless && !policy?.mailbox,
      takesId: !needsKey(policy),
      length: ADDED_MAX,
      body: () => plain,
      keyed: () =>
        isKeyless || (needsToken && this.#tokens.isUsable)
          ? (marked ??= membersOf(repeatable(create), payload))
          : plain,
    });
    if ("Created" in answer) return { id: answer.Created.id };
    return { id: answer.Duplicate.id, differs: isKeyless ? undefined : (answer.Duplicate.differs ?? []) };
  }

  /** Retention may have been shortened since the first try, and a repeat would not find a removed execution. */
  async #mayRepeat(submits: Submit[]): Promise<boolean> {
    return submits.every(({ id }) => id === undefined) || this.#placement.keepsEnded();
  }

  async #sendOne(submit: Submit): Promise<Created> {
    await this.#placement.place([submit]);
    const hasToken = submit.needsToken && this.#tokens.isUsable;
    const call = {
      ...route("create_execution", {}),
      body: bodyOf(submit),
      repeatable: hasToken || !submit.needsToken,
      mayRepeat: () => this.#mayRepeat([submit]),
    };
    try {
      return await this.connection.send(call, jsonOf<Created>);
    } catch (error) {
      if (submit.partition !== undefined && isMisplaced(error)) this.#placement.withdraw(submit);
      else if (hasToken && refusesToken(error)) this.#tokens.noteLack();
      else throw error;
      return this.#sendOne(submit);
    }
  }

  async #sendMany(submits: Submit[]): Promise<(Created | Error)[]> {
    await this.#placement.place(submits);
    const hasTokens = this.#tokens.isUsable;
    const isSafe = ({ needsToken }: Submit) => hasTokens || !needsToken;
    const again = this.#oneByOne();
    const repeatable = submits.every(isSafe);
    let hasLostResponse = false;
    let isHalted = false;
    const mayRepeat = async () => {
      hasLostResponse = true;
      isHalted = !(await this.#mayRepeat(submits));
      return !isHalted;
    };
    const afterUnknown = async (submit: Submit, error: OutcomeUnknown) => {
      const isRepeatable = submit.id === undefined ? isSafe(submit) : !isHalted && (await this.#mayRepeat([submit]));
      return isRepeatable ? again(submit, error) : error;
    };

    let results: (Created | Error)[];
    try {
      results = await sendBatch(submits, (some) =>
        // A later request may have lost its tokens, if another one has met an older node meanwhile.
        this.#bulk(some, { repeatable: repeatable && hasTokens === this.#tokens.isUsable, mayRepeat }),
      );
    } catch (error) {
      if (!(error instanceof OutcomeUnknown) || (repeatable && !isHalted)) throw error;
      return Promise.all(submits.map((submit) => afterUnknown(submit, error)));
    }
    if (!results.some((result) => result instanceof Error)) return results;

    const outcomes = results.map(async (result, at) => {
      if (!(result instanceof Error) || result instanceof OutcomeUnknown) return result;
      const submit = submits[at]!;
      const unknown = () => new OutcomeUnknown(result.message, { cause: result });
      if (isFinal(result)) return hasLostResponse ? unknown() : result;
      if (isUnknown(result) || (hasLostResponse && isOutage(result))) return afterUnknown(submit, unknown());
      return isOutage(result) || isMisplaced(result) || (submit.needsToken && refusesToken(result))
        ? again(submit, result)
        : result;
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

  async #bulk(submits: Submit[], options: Pick<Call, "repeatable" | "mayRepeat">): Promise<(Created | Error)[]> {
    const body = `{"executions":[${submits.map(bodyOf).join()}]}`;
    const call = { ...route("create_executions", {}), body, ...options };
    const items = await this.connection.send(call, jsonOf<Wire["CreatedItem"][]>);
    return items.map((item) => ("Error" in item ? refusal(this.connection.settings.urls.join(), item.Error) : item));
  }
}
