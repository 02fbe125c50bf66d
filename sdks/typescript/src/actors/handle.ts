// Builds the handle that `client.actor` returns, through which a client sends messages to one durable actor and reads
// its state. An ask waits for the method's result, and a tell only waits until the message is stored.
import { route, textOf } from "../api/connection.js";
import { TicketHolder, TicketQueues } from "../api/tickets.js";
import type { Wire } from "../api/types.js";
import { ENDED, Execution, type Link, type WaitOptions } from "../client/execution.js";
import { watch, watchPath } from "../client/follow.js";
import { checkWithin, type Create, warnOfDifference } from "../client/submit.js";
import { decodeAnswer } from "../codec/calls.js";
import { toText } from "../codec/envelope.js";
import { ANSWERS } from "../codec/places.js";
import { decode, mayBeRounded, utf8 } from "../core/codec.js";
import { perRequest } from "../core/edge.js";
import { ExecutionFailed, Refused, REJECTED } from "../core/errors.js";
import type { Request } from "../core/task.js";
import { type Telemetry, traceContext } from "../core/telemetry.js";
import { type Duration, toMs, unlessAborted } from "../core/time.js";
import { membersOf } from "../core/verbatim.js";
import type { Transaction } from "../database/drivers.js";
import { createWithin } from "../database/inbox.js";
import { currentActivation } from "./activation.js";
import {
  type AnyAddress,
  type ArgumentsOf,
  type ByName,
  type Calls,
  calls,
  laneOf,
  message,
  type OutOf,
  taskOf,
  type TellOptions,
} from "./actor.js";
import { Sends, type Sent } from "./sends.js";
import { checkNumbers, read, storedOf } from "./state.js";

/** The lifetime of the random idempotency key that makes a send without the user's own key safe to retry. */
const REPEAT_WINDOW_MS = 3_600_000;

/** Is added to the error of a duplicate ask, whose method has not run again. */
const STORED_ERROR =
  "this is the stored error of an earlier call with this idempotency key; use a new key to try again";

/** The options of a client's message to an actor. */
export interface SendOptions extends TellOptions {
  /** Throws a `Refused` with the code `idempotency_conflict` if the key stands for a message that differs. */
  refuseDifferent?: boolean;
  /** An open transaction on the server's own database. The message exists only if that commits. */
  within?: Transaction;
}

/**
 * The options of an ask. Here `timeout` limits the wait, by default to 60 s, and aborting `signal` ends the wait.
 * Neither cancels the message.
 */
export type AskOptions = Omit<SendOptions, "timeout" | "within"> & WaitOptions;

/** An item of `watch`. The `version` is new with each change. Without one, `state` is the default. */
export interface Snapshot<State> {
  state: State;
  version: string | null;
}

type Asks<M> = { readonly [Name in keyof M]: (...args: ArgumentsOf<M[Name], AskOptions>) => Promise<OutOf<M[Name]>> };

/** Each method is an ask. The messages of one client reach the actor in the order of the calls. */
export type ActorHandle<State = unknown, M = unknown> = Asks<M> & {
  /** Returns the method's result, or throws its error as `ExecutionFailed`. */
  readonly ask: Asks<M> & ByName<AskOptions, Promise<unknown>>;
  /** Asks without waiting, and returns the message's execution. */
  readonly submit: ByName<SendOptions, Promise<Execution>> & {
    readonly [Name in keyof M]: (...args: ArgumentsOf<M[Name], SendOptions>) => Promise<Execution<OutOf<M[Name]>>>;
  };
  /** Stores a message, and returns its id. A failing method is retried for a day, and then pauses the mailbox. */
  readonly tell: Calls<M, SendOptions, Promise<string>>;
  /** Returns the stored state, or the default. It needs no worker, and waits for no message. */
  state(): Promise<State>;
  /** Yields the present state and then later ones. It may skip some, but never the last. */
  watch(options?: { signal?: AbortSignal }): AsyncGenerator<Snapshot<State>>;
  /** Returns a token with which a browser watches these top-level fields, or `*`. It lasts 15 minutes by default. */
  readToken(options: {
    fields: readonly (unknown extends State ? string : (keyof State & string) | "*")[];
    ttl?: Duration;
  }): Promise<Wire["ActorTokenAnswer"]>;
};

type Verb = "ask" | "submit" | "tell";

/** Returns the JSON of an item of `send_to_actor`. */
function itemOf(made: Request, verb: Verb, method: string, key: string | undefined): string {
  const { execution_kind, policy: { mailbox, ...policy } = {}, ...rest } = made;
  return JSON.stringify({
    ...rest,
    method,
    ask: verb !== "tell",
    on_failure: mailbox?.on_failure,
    idempotency_key: key ?? crypto.randomUUID(),
    policy: { dedup_window_ms: key === undefined ? REPEAT_WINDOW_MS : undefined, ...policy },
  });
}

/**
 * Builds the error for `refuseDifferent`, like the one that the server gives to a submit. The client can decide this
 * after the send, because a duplicate has stored nothing.
 */
function conflict(key: string, { id, differs }: Execution): Refused {
  const fault = `The idempotency key ${JSON.stringify(key)} belongs to ${id}, which differs in ${differs.join(", ")}`;
  return new Refused(`${fault}; use a new key for a different message.`, "idempotency_conflict", 409, { id, differs });
}

/** The actors of one client. */
export class Actors {
  /** Returns the batcher of messages. In an edge runtime, each incoming request needs its own. */
  readonly #sends: () => Sends;

  constructor(
    private readonly link: Link,
    private readonly namespace?: string,
    private readonly telemetry?: Telemetry,
  ) {
    const queues = new TicketQueues();
    this.#sends = perRequest(() => new Sends(link.connection, new TicketHolder(queues), namespace));
  }

  handle(to: AnyAddress): ActorHandle {
    const { connection } = this.link;
    const place = this.#place(to);
    const { actor } = to;
    const stateOf = async (stored: Wire["ActorSnapshot"]) => {
      if (mayBeRounded(stored.state)) checkNumbers(actor, await this.#stateText(to));
      return actor.state ? await read(actor, storedOf(stored)) : stored.state;
    };
    const ask: ActorHandle["ask"] = calls(actor, (...call) => this.#ask(to, ...call));
    return {
      ...(ask as object),
      ask,
      submit: calls(actor, async (...call) => (await this.#send(to, "submit", ...call)).execution),
      tell: calls(actor, async (...call) => (await this.#send(to, "tell", ...call)).execution.id),
      state: async () => stateOf(await connection.call("read_actor", place)),
      async *watch({ signal } = {}) {
        const call = { method: "GET", path: watchPath(place), signal };
        const source = { open: () => connection.send(call, (reply) => reply), isProven: () => connection.isProven };
        for await (const stored of watch(source, signal)) {
          await decodeAnswer(connection.codec, stored, ANSWERS.read_actor);
          yield { state: await stateOf(stored), version: stored.version ?? null };
        }
      },
      readToken: async ({ fields, ttl }) => {
        const terms = { fields: [fields].flat(), ttl_ms: toMs(ttl, "ttl") };
        return connection.call("issue_actor_token", { ...place, ...terms }, { repeatable: true });
      },
    };
  }

  /** Reads the JSON of a state without parsing it. */
  async #stateText(to: AnyAddress): Promise<string> {
    const { connection } = this.link;
    const { state = "null" } = membersOf(await connection.send(route("read_actor", this.#place(to)), textOf));
    return toText(await connection.codec.decode(utf8(state)));
  }

  #place({ actor: { name }, key }: AnyAddress) {
    return { name, key, namespace: this.namespace };
  }

  async #ask(to: AnyAddress, method: string, argument: unknown, options: AskOptions): Promise<unknown> {
    const { timeout = { seconds: 60 }, signal, ...rest } = options;
    if ((rest as SendOptions).within) {
      throw new TypeError(
        "Ask does not accept within, because it would wait for its own transaction; " +
          "use submit, and get the result after the commit",
      );
    }
    signal?.throwIfAborted();
    const sending = this.#send(to, "ask", method, argument, rest, toMs(timeout, "timeout"));
    const { execution, sent } = await unlessAborted(sending, signal);
    const { public_state: state, result, category, reason } = sent ?? {};
    try {
      // The response to the send has the result only if the method has finished quickly.
      if (!state || !ENDED.includes(state)) return await execution.result({ timeout, signal });
      if (state !== "completed") {
        throw new ExecutionFailed(execution.id, state, category?.replace(REJECTED, "") ?? state, reason ?? "");
      }
      if (mayBeRounded(result)) return await execution.result({ timeout, signal });
      return await decode(JSON.stringify(result), taskOf(to.actor, method).output, "the result");
    } catch (error) {
      if (!(error instanceof ExecutionFailed && execution.duplicate)) throw error;
      throw new ExecutionFailed(error.id, error.state, error.category, error.reason, STORED_ERROR);
    }
  }

  /** Stores one message. `waitMs` is the time for which the caller would wait for its result. */
  async #send(
    to: AnyAddress,
    verb: Verb,
    method: string,
    argument: unknown,
    options: SendOptions,
    waitMs = 0,
  ): Promise<{ execution: Execution; sent?: Sent }> {
    currentActivation()?.checkSend(to, { waits: verb === "ask", namespace: this.namespace });
    const { idempotencyKey, refuseDifferent, within, ...own } = options;
    const { connection, logger } = this.link;
    const task = taskOf(to.actor, method);
    const made = message(to, method, argument, own, connection.codec);
    made.policy = { trace_context: traceContext(this.telemetry), ...made.policy };

    if (within) {
      checkWithin(task, options);
      const create = await connection.forInbox(this.#create(to, verb, made, idempotencyKey));
      return { execution: new Execution(this.link, await createWithin(within, create), task.output) };
    }

    const sent = await this.#sends().post(to.actor.name, to.key, itemOf(made, verb, method, idempotencyKey), waitMs);

    // This spelling needs no quotes in a shell.
    const id = sent.execution_id.replace(/^\{fp:(\d+)\}:/, "fp$1-");
    if (idempotencyKey === undefined) return { sent, execution: new Execution(this.link, id, task.output) };
    const execution = new Execution(this.link, id, task.output, sent.duplicate, sent.differs);
    if (refuseDifferent && execution.differs.length > 0) throw conflict(idempotencyKey, execution);
    warnOfDifference(logger, task.kind, idempotencyKey, execution);
    return { sent, execution };
  }

  /** Returns the request that the server would build from a send, for a message that goes through the inbox instead. */
  #create(to: AnyAddress, verb: Verb, made: Request, idempotency_key?: string): Create {
    const mailbox = made.policy!.mailbox!;
    const on_failure = mailbox.on_failure ?? (verb === "tell" ? "pause" : "skip");
    return {
      ...made,
      namespace: this.namespace,
      lane_id: made.lane_id ?? laneOf(to.actor),
      idempotency_key,
      policy: { ...made.policy, mailbox: { ...mailbox, on_failure } },
    };
  }
}
