// Sends creates, concurrent ones together. A key or a token lets the server recognise a repeat after a lost answer.
import { Batcher, inLine, type Item, type Line, Lines, serializer } from "../api/batch.js";
import { type Connection, jsonOf, refusal, route, UNKNOWN_OUTCOMES } from "../api/connection.js";
import { Feature } from "../api/feature.js";
import type { Wire } from "../api/types.js";
import { hasFault, isOutage, isRefused, OutcomeUnknown } from "../core/errors.js";
import { ORDERED } from "../core/task.js";
import { generatedKey, isMisplaced, type Placed, Placement } from "./placement.js";
import type { Draft } from "./submit.js";

type Created = Wire["CreateExecutionAnswer"];

interface Submit extends Item, Placed {
  /** True if its key passes from one execution to the next, and so does not tell a repeat from a new submit. */
  needsToken: boolean;
}

const refusesToken = (error: unknown) =>
  isRefused(error, "unavailable") || hasFault(error, "unknown_field", "submit_token");

const bodyOf = (submit: Submit) =>
  submit.partition === undefined ? submit.body() : `{"partition_id":${submit.partition},${submit.body().slice(1)}`;

export class Creator {
  readonly #inCallOrder = serializer();
  readonly #batcher = new Batcher<Submit, Created>({
    one: ({ item }) => this.#sendOne(item),
    many: (calls) => this.#sendMany(calls.map(({ item }) => item)),
  });
  readonly #lines = new Lines();
  readonly #placement: Placement;
  readonly #tokens = new Feature();

  constructor(private readonly connection: Connection) {
    this.#placement = new Placement(connection);
  }

  /** Only a duplicate has `differs`. */
  create(draft: Draft): Promise<{ id: string; differs?: string[] }> {
    const mailbox = draft.create.policy?.mailbox;
    if (!mailbox) return this.#create(draft, draft.create.idempotency_key);
    const address = `${mailbox.name ?? ORDERED}/${mailbox.key}`;
    return this.#lines.join(address, (line) => this.#create(draft, address, line));
  }

  /** Creates with the same `key` keep their order. */
  async #create({ create, ready }: Draft, key: string | undefined, line?: Line) {
    const { idempotency_key, policy } = create;
    const random = idempotency_key === undefined && {
      idempotency_key: generatedKey(),
      policy: { dedup_window_ms: 600_000, ...policy },
    };
    await this.#inCallOrder(key, () => ready);
    const needsToken = !random && (policy?.dedup_window_ms === 1 || (policy?.on_duplicate ?? "keep") !== "keep");
    const plain = JSON.stringify({ ...create, ...random });
    const marked =
      needsToken && JSON.stringify({ ...create, policy: { ...policy, submit_token: crypto.randomUUID() } });
    const answer = await this.#batcher.add({
      key,
      line,
      needsToken,
      isFree: !!random && !policy?.mailbox,
      body: () => (marked && this.#tokens.isUsable ? marked : plain),
    });
    if ("Created" in answer) return { id: answer.Created.id };
    return { id: answer.Duplicate.id, differs: random ? undefined : (answer.Duplicate.differs ?? []) };
  }

  async #sendOne(submit: Submit): Promise<Created> {
    await this.#placement.place([submit]);
    const hasToken = submit.needsToken && this.#tokens.isUsable;
    const call = { ...route("create_execution", {}), body: bodyOf(submit), repeatable: hasToken || !submit.needsToken };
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
    const inOrder = serializer();
    const isSafe = ({ needsToken }: Submit) => hasTokens || !needsToken;
    const again = (submit: Submit) =>
      inOrder(submit.key, () => inLine(submit, () => this.#sendOne(submit))).catch((error: Error) => error);
    const body = `{"executions":[${submits.map(bodyOf).join()}]}`;
    const call = { ...route("create_executions", {}), body, repeatable: submits.every(isSafe) };
    let items: Wire["CreatedItem"][];
    try {
      items = await this.connection.send(call, jsonOf<typeof items>);
    } catch (error) {
      if (call.repeatable || !(error instanceof OutcomeUnknown)) throw error;
      return Promise.all(submits.map(async (submit) => (isSafe(submit) ? again(submit) : error)));
    }
    const outcomes = items.map(async (item, at) => {
      if (!("Error" in item)) return item;
      const submit = submits[at]!;
      const error = refusal(this.connection.settings.urls.join(), item.Error);
      if (!isSafe(submit) && isRefused(error, ...UNKNOWN_OUTCOMES))
        return new OutcomeUnknown(error.message, { cause: error });
      return isOutage(error) || isMisplaced(error) || (submit.needsToken && refusesToken(error))
        ? again(submit)
        : error;
    });
    return Promise.all(outcomes);
  }
}
