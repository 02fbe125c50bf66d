// Collects what one call of a durable actor's method changes: the state, the messages that it sends and its reminders.
// All are stored together when the method returns.
//
// It also detects misuse, code that would behave differently when the method runs again. The main case is a change in
// the body of a step, because a later run skips that body.
import type { Wire } from "../api/types.js";
import { checkSize, type Encoded, sizeOf, withValue } from "../core/codec.js";
import { messageOf, Permanent } from "../core/errors.js";
import { asyncScope } from "../core/scope.js";
import type { Request } from "../core/task.js";
import { currentBody } from "../steps/body.js";
import { Unstorable } from "../steps/bugs.js";
import type { Site } from "../steps/site.js";
import type { Lease } from "../worker/lease.js";
import { outcomeOf } from "../worker/outcome.js";
import { type AnyAddress, MESSAGE_BYTES_MAX } from "./actor.js";
import { type Draft, dump, STATE_BYTES_MAX, type Stored } from "./state.js";

const OUTSIDE =
  "which is skipped when the method resumes; return a value from the step, and make the change outside it";

/** The outcome of one message as JSON, with the state that it leaves. */
export interface Ended {
  message: string;
  stored: Stored;
  /** The number of its tells and reminders. */
  items: number;
  tellsItself?: boolean;
  isRejected?: boolean;
}

const storage = asyncScope<Activation>("activation");

/** Returns the call of an actor's method in which the caller runs, if any. */
export const currentActivation = (): Activation | undefined => storage.get();

/** Returns the stack frame of the user's code that has called the SDK. In a bundle, it returns all frames. */
function usersLine(): string {
  const frames = new Error().stack?.match(/(?<=^ +)at .*/gm) ?? [];
  const outside = frames.findIndex((frame) => !/[\\/]actors[\\/](activation|actor|handle|me)\.[jt]s:/.test(frame));
  return outside > 0 ? frames[outside]! : frames.join(" ");
}

/** One call of an actor's method. Its tells, reminders and state are stored together when the method returns. */
export class Activation {
  /** The first misuse. It fails the message, also if the method catches it. */
  fault?: Permanent;
  /** The reminders that have got a time, but no method yet. */
  readonly unfinished = new Set<string>();
  readonly #tells: Request[] = [];
  /** The addresses of its tells. */
  readonly #told = new Set<string>();
  #reminders: Wire["ReminderChange"][] = [];
  /** Set once `me.delete()` has removed all reminders. */
  #forgetsAll?: true;
  #tellsItself = false;
  /** True once the method has returned or thrown. */
  #isOver = false;
  /** A snapshot of the state, kept while only bodies run. Later runs skip a body, so a change is misuse. */
  #mark?: string;
  /** The parts of the state that running bodies may change. */
  #lent: Set<object>[] = [];

  constructor(
    readonly lease: Lease,
    readonly address: AnyAddress,
    readonly draft: Draft,
    private readonly kind: string,
    readonly holdsKey: boolean,
  ) {
    const unknown = Object.keys(draft.unknown).join(", ");
    if (unknown)
      lease.host.warnOnce(
        `The stored state of ${address.actor.name} has fields that this code does not declare, which are preserved: ` +
          `${unknown}.`,
      );
  }

  /** Calls the method, and returns its outcome. A misuse is thrown even if the method has caught it. */
  async run(execution_id: string, call: () => Promise<Encoded>): Promise<Ended> {
    const [settled] = await Promise.allSettled([storage.run(this, call)]);
    this.#isOver = true;
    if (settled.status === "rejected") throw this.fault ?? settled.reason;
    for (const name of this.unfinished) {
      this.misuse(
        "no method was called on the reminder; write me.remind(name, time).method()",
        `reminder ${JSON.stringify(name)}`,
      );
    }
    if (this.fault) throw this.fault;

    const stored = await this.#check(settled.value);
    const tells = this.#tells;
    const reminders = this.#reminders;
    const message = withValue(
      { execution_id, tells, forget_all: this.#forgetsAll, reminders },
      settled.value,
      "result",
      "",
    );
    return { message, stored, items: tells.length + reminders.length, tellsItself: this.#tellsItself };
  }

  /** Checks that the result and the state can be stored, and returns the state. */
  async #check(result: Encoded): Promise<Stored> {
    const { codec } = this.lease;
    let subject = "result";
    try {
      if (typeof result === "object") throw new TypeError("an actor method cannot return bytes; return a JSON value");
      checkSize("it", codec.size(sizeOf(result)), MESSAGE_BYTES_MAX);
      subject = "state";
      const stored = await this.draft.result(codec);
      const { actor, key } = this.address;
      if (codec.size(sizeOf(stored?.text)) > STATE_BYTES_MAX / 2) {
        const fault = `uses over half of the limit of ${STATE_BYTES_MAX} bytes; split the state across more actor keys`;
        this.lease.host.warnOnce(`The state of ${JSON.stringify(`${actor.name}/${key}`)} ${fault}.`);
      }
      return stored;
    } catch (error) {
      throw new Unstorable(`the ${subject} of ${this.kind} cannot be stored: ${messageOf(error)}`, "handler_result");
    }
  }

  /** Records a misuse, and returns the first one. */
  misuse(reason: string, place = usersLine()): Permanent {
    return (this.fault ??= new Permanent(`${this.kind}, ${place}: ${reason}`, { category: "actor_misused" }));
  }

  /** Fails the message permanently at a step. Parking for the mistake would block the mailbox. */
  forbid(site: Site, reason: string): void {
    site.state.end(outcomeOf(this.lease, this.misuse(reason, site.label)));
  }

  tell(request: Request, to?: AnyAddress): void {
    this.#checkCaller("tells");
    this.#tells.push(request);
    this.#tellsItself ||= this.#isOwn(to);
    if (to) this.#told.add(`${to.actor.name}/${to.key}`);
  }

  /** Returns true if this run has told an actor. Tells are sent only when the method returns. */
  hasTold({ actor, key }: AnyAddress): boolean {
    return this.#told.has(`${actor.name}/${key}`);
  }

  remind(change: Wire["ReminderChange"]): void {
    this.#checkCaller("changes a reminder");
    this.unfinished.delete(change.name);
    if (JSON.stringify(change) !== JSON.stringify(this.#reminders.at(-1))) this.#reminders.push(change);
  }

  delete(): void {
    this.#checkCaller("deletes the state");
    this.draft.reset();
    this.#reminders = [];
    this.#forgetsAll = true;
  }

  #isOwn(to?: AnyAddress): boolean {
    return to?.key === this.address.key && to.actor.name === this.address.actor.name;
  }

  /** Refuses a change from the body of a step, or after the method has returned. `deed` describes it for the error. */
  #checkCaller(deed: string): void {
    // This does not throw. The body runs on, so that its result and its undo are stored.
    if (currentBody()) this.misuse(`the method ${deed} in the body of a step, ${OUTSIDE}`);
    else if (this.#isOver)
      throw new TypeError(`${this.kind} ${deed} after the method has returned; await that work in the method`);
  }

  /**
   * Refuses a message that the method sends through a `Client`. Outside a step, each run would send it again. An ask to
   * the method's own actor would wait for this very message.
   */
  checkSend(
    to: AnyAddress,
    { waits, namespace = this.lease.task.namespace }: { waits: boolean; namespace?: string },
  ): void {
    if (this.#isOver) return;
    if (waits && this.#isOwn(to) && namespace === this.lease.task.namespace) {
      throw this.misuse(
        "the method asks its own actor through a client, which would deadlock; call the function directly",
      );
    }
    if (!currentBody())
      throw this.misuse("a message sent through a client would be repeated on each run; use me.tell or steps.ask");
  }

  /** Takes the snapshot with which `guardBody` compares the state. */
  mark(): void {
    this.#mark = this.#snapshot();
  }

  /** Notes that a step returns. The method may then change its state beside a running body. */
  unmark(): void {
    this.#mark = undefined;
  }

  /** Runs the body of a step, and fails the message if the body has changed the state. */
  async guardBody<T>(site: Site, body: () => Promise<T>): Promise<T> {
    this.mark();
    try {
      return await body();
    } finally {
      const hasChanged = this.#mark !== undefined && this.#mark !== this.#snapshot();
      if (hasChanged || this.fault) this.forbid(site, `the state changes in the body of this step, ${OUTSIDE}`);
    }
  }

  /** Lets a body change these objects until it calls the returned function. Its step must repeat those changes. */
  lend(objects: Set<object>): () => void {
    const change = (lent: Set<object>[]) => {
      const isUnchanged = this.#mark === this.#snapshot();
      this.#lent = lent;
      if (isUnchanged) this.mark();
    };
    change([...this.#lent, objects]);
    return () => change(this.#lent.filter((other) => other !== objects));
  }

  /** Returns the JSON of the state, without the objects that running bodies may change. */
  #snapshot(): string {
    try {
      return dump(this.draft.value, this.#lent);
    } catch (error) {
      // The state need not be serialisable until the method ends. Until then, the error serves as the snapshot.
      return messageOf(error);
    }
  }
}
