// Declares durable actors, and builds the requests for their messages. Each method is a task of the kind
// `ACTOR.METHOD`, and each message is an execution of that task in the actor's mailbox. An *ask* waits for the result,
// and a *tell* does not.
import type { Codec } from "../codec/envelope.js";
import { checkSize, type Schema, sizeOf } from "../core/codec.js";
import {
  checkMailbox,
  childPolicy,
  ORDERED,
  type Policy,
  type Request,
  request,
  type StepSettings,
  type Task,
  task,
  toTask,
  withoutUndefined,
} from "../core/task.js";

/** The largest argument or result of a method. */
export const MESSAGE_BYTES_MAX = 192 << 10;

/** A method cannot have the name of a member of a handle or of `me`. With `then`, an `await` would send a message. */
const RESERVED = "ask submit tell state watch readToken key remind forget delete ctx now at then".split(" ");

/** The options of one message. Its mailbox is that of its actor. */
export type MessageOptions = Omit<Policy, "orderedBy" | "mailbox" | "spread" | "group">;

/** The options of a tell or an ask, from a client, a step or a method. */
export interface TellOptions extends MessageOptions {
  /** A second message of this method with this key to this actor is dropped, and has the outcome of the first. */
  idempotencyKey?: string;
}

/** The options of `method`. They override those of its actor. */
export interface MethodOptions extends MessageOptions, StepSettings {
  /**
   * Declares that the method uses no steps and touches nothing but `me`, so that queued messages run in batches.
   * Middleware wraps only the first message of a batch.
   */
  pure?: boolean;
  /** Allows waits for people and topics, during which no other message of the key runs. */
  holdsKey?: boolean;
  /** One sentence, which `leasehold tasks` shows. */
  description?: string;
}

/** A message of an actor. Its handler gets `In` and returns `Out`. A sender passes `Sent`. */
export interface Method<In = unknown, Out = unknown, Sent = In> extends Readonly<MethodOptions> {
  /** Checks the argument, and gives it its type. */
  readonly input?: Schema<In, Sent>;
  /** Checks the result, and gives it its type. */
  readonly output?: Schema<Out>;
}

export type Methods = Record<string, Method>;
export type InOf<M> = M extends Method<infer In, unknown, unknown> ? In : never;
export type OutOf<M> = M extends Method<unknown, infer Out, unknown> ? Out : never;
export type SentOf<M> = M extends Method<unknown, unknown, infer Sent> ? Sent : never;

export type ArgumentsOf<M, Options> =
  undefined extends SentOf<M> ? [argument?: SentOf<M>, options?: Options] : [argument: SentOf<M>, options?: Options];

/** Takes the name of a method as text. */
export type ByName<Options, Out> = (method: string, argument?: unknown, options?: Options) => Out;

/** An actor's methods, where each returns the same. */
export type Calls<M, Options, Out> = ByName<Options, Out> & {
  readonly [Name in keyof M]: (...args: ArgumentsOf<M[Name], Options>) => Out;
};

/** Declares a method by its types, as `method<string, number>()`, or by the schemas `input` and `output`. */
export function method<In = void, Out = void, Sent = In>(
  options: Method<In, Out, Sent> = {},
): NoInfer<Method<In, Out, Sent>> {
  return options;
}

/** The options of `actor`. Those of a method apply to each method that does not set its own. */
export interface ActorOptions<M> extends MethodOptions {
  /** Its messages by name, as in `{ add: method<string, number>() }`. */
  methods: M;
  /** The number of the state's layout. The default is 1. */
  schema?: number;
  /** Returns the JSON of a lower schema in the present one. */
  migrate?: (from: number, state: Record<string, unknown>) => object | Promise<object>;
}

/**
 * A kind of actor, with the `name`, `schema`, `migrate` and `methods` that `actor` was given. Its senders import this
 * value, and never the handlers.
 */
export interface Actor<State = unknown, M = Methods> {
  readonly name: string;
  readonly schema: number;
  /** The schema of its state. It is missing if only the actor's name is known. */
  readonly state?: Schema<State>;
  readonly migrate?: ActorOptions<M>["migrate"];
  readonly methods: M;
  /** The task behind each method. Its kind is `ACTOR.METHOD`. */
  readonly tasks: ReadonlyMap<string, Task>;
  /** Returns the address of the actor with this key, for `steps.ask`, `steps.tell` and `me.tell`. */
  at(key: string): Address<State, M>;
}

/** One `actor` and its `key`, as `Cart.at(key)` returns them. */
export interface Address<State = unknown, M = Methods> {
  readonly actor: Actor<State, M>;
  readonly key: string;
}

export type AnyActor = Actor<unknown, unknown>;
export type AnyAddress = Address<unknown, unknown>;

/**
 * Declares an actor. `state` is a schema with a default for each field, or the first state itself.
 * With only a name, methods are text and values plain JSON.
 *
 * The state must survive a round trip through JSON. Otherwise the method fails with `handler_result`, and the old state
 * is kept. For example, a `Date` needs `z.coerce.date()` in the state's schema.
 */
export function actor<State extends object, M extends Methods>(
  name: string,
  options: ActorOptions<M> & { state: Schema<State> },
): Actor<State, M>;
export function actor<State extends object, M extends Methods>(
  name: string,
  options: ActorOptions<M> & { state: State },
): Actor<State, M>;
export function actor(name: string): AnyActor;
export function actor(name: string, options?: ActorOptions<Methods> & { state?: object }): AnyActor {
  const { state, methods: given, schema = 1, migrate, ...shared } = options ?? { methods: {} };
  checkMailbox(name, "key");
  if (name === ORDERED) throw new TypeError('The name "ordered" is reserved; choose a different actor name');
  if (options && !(state && given)) throw new TypeError(`The actor ${name} needs the options state and methods`);
  if (!Number.isInteger(schema) || schema < 1)
    throw new TypeError(`schema must be a positive integer, got ${String(schema)}`);

  const methods = {} as Methods;
  const tasks = new Map<string, Task>();
  for (const [member, own] of Object.entries(given)) {
    if (RESERVED.includes(member)) throw new TypeError(`The name "${member}" is reserved on actors; rename the method`);
    if (typeof own !== "object")
      throw new TypeError(`Declare ${member} with method(), and pass its implementation to worker.actor`);
    methods[member] = { ...shared, ...withoutUndefined(own), tags: { ...shared.tags, ...own.tags } };
    const { pure, holdsKey, ...rest } = methods[member];
    tasks.set(member, task(`${name}.${member}`, rest));
  }

  const at = (key: string) => (checkMailbox(name, key), { actor: made, key });
  const made: Actor = { name, schema, state: state && schemaOf(state), migrate, methods, tasks, at };
  return made;
}

/** Reads a plain object as the defaults of its top-level members. */
function schemaOf(state: object): Schema {
  if ("~standard" in state) return state as Schema;
  const validate = (stored: unknown) => ({ value: { ...structuredClone(state), ...(stored as object) } });
  return { "~standard": { version: 1, vendor: "leasehold.defaults", validate } };
}

/** Returns the default lane of an actor's messages. A prefix of the actor's name up to a colon is kept. */
export function laneOf({ name }: AnyActor): string {
  return `${name.slice(0, name.indexOf(":") + 1)}leasehold.actors`;
}

/** Returns the task behind a method. If only the actor's name is known, any method name is accepted. */
export function taskOf({ name, state, tasks }: AnyActor, method: string): Task {
  const found = state ? tasks.get(method) : toTask(`${name}.${method}`);
  if (found && typeof method === "string") return found;
  throw new TypeError(
    `${JSON.stringify(method)} is not a method of the actor ${name}; its methods are ${[...tasks.keys()].join(", ")}`,
  );
}

/** Returns a function that can be used both as `f("add", 1)` and as `f.add(1)`. Either form calls `call`. */
export function calls<Typed, Options>(
  { tasks }: AnyActor,
  call: (method: string, argument: unknown, options: Partial<Options>) => unknown,
): Typed {
  const byName = (method: string, argument?: unknown, options: Partial<Options> = {}) => {
    if (typeof options !== "object")
      throw new TypeError(`${method} takes one argument; put several values into one object`);
    return call(method, argument, options);
  };
  for (const name of tasks.keys()) {
    const value = (argument: unknown, options?: Options) => byName(name, argument, options);
    Object.defineProperty(byName, name, { value, enumerable: true });
  }
  return byName as Typed;
}

/** Checks a message, and returns the request for its execution. */
export function message(
  { actor, key }: AnyAddress,
  method: string,
  argument: unknown,
  { idempotencyKey, ...options }: TellOptions,
  codec: Codec,
): Request {
  const task = taskOf(actor, method);
  const made = posted(request(task, argument, childPolicy(options), codec), codec);
  if (made.policy?.mailbox)
    throw new TypeError("An actor message does not accept orderedBy: it is always queued in the actor's mailbox");
  if (made.policy?.group)
    throw new TypeError(
      "An actor message does not accept group as an option, because other callers share the actor; remove it",
    );
  if (made.input_payload !== undefined)
    throw new TypeError(`The argument of ${task.kind} cannot be bytes; send a JSON value`);
  if (idempotencyKey !== undefined && (typeof idempotencyKey !== "string" || !idempotencyKey)) {
    throw new TypeError("idempotencyKey must be a non-empty string");
  }
  const on_failure = options.onFailure ?? task.policy.onFailure;
  const mailbox = { name: actor.name, key, actor: true, on_failure, idempotency_key: idempotencyKey };
  return { ...made, policy: { ...made.policy, mailbox } };
}

/** Returns the request, or throws if its payload is too large for a post, which carries it to another partition. */
export function posted(made: Request, codec: Codec): Request {
  checkSize(
    `the argument of ${made.execution_kind}`,
    codec.size(sizeOf(JSON.stringify(made.payload))),
    MESSAGE_BYTES_MAX,
  );
  return made;
}
