// Buffers the frames of a task's output stream, and appends them one request at a time.
//
// A frame that a step's body emits is labelled with that step. A stream is append-only, so if the step runs again, the
// worker *withdraws* its earlier output by appending a *mark*: a `step_retry` frame with the same label.
import type { Wire } from "../api/types.js";
import { MAILBOX_MARK } from "../client/follow.js";
import { checkSize, encode, sizeOf, toBase64 } from "../core/codec.js";
import { unlessThrown } from "../core/errors.js";
import { type Deferred, deferred, nextTurn, within } from "../core/time.js";
import { performance } from "../core/timers.js";
import { currentBody } from "../steps/body.js";
import type { Lease } from "./lease.js";

const FRAME_BYTES_MAX = 64 << 10;
const APPEND_BYTES_MAX = 128 << 10;
const APPEND_FRAMES_MAX = 256;

/** The least time from one append to the next, if that has only words. */
const WORDS_PAUSE_MS = 80;

/** The most characters of a frame of words. They fit with any encoding. */
export const WORDS_MAX = 4096;

/** The frames of one try of a step. */
export interface Output {
  readonly label: string;
  /** True if a mark must precede its first frame, because an earlier attempt of this message may have written some. */
  owesMark: boolean;
  hasFrames?: boolean;
  /** True once another try takes its place. A body that outlasts its timeout must not mix its frames into those. */
  isVoid?: boolean;
  /** The payload of a mark: the last frame if all were JSON, or empty if any was not. */
  markPayload?: string;
}

interface Buffered {
  frame: Wire["Frame"];
  /** The bytes of its payload. */
  size: number;
  /** True for words that may wait a moment for further words. */
  mayWait?: boolean;
  isJson?: boolean;
  /** Set if the buffer was full. It resolves when the frame is sent. */
  room?: Deferred<void>;
}

/** Accepts only objects and arrays, because a word of a text may be a number. */
function isJsonDocument(text: string): boolean {
  return /^\s*[[{]/.test(text) && unlessThrown((): unknown => JSON.parse(text)) !== undefined;
}

export class Frames {
  /** The forgotten steps, which may never run again. The run that opens the stream withdraws them. */
  voidLabels = new Set<string>();
  #buffer: Buffered[] = [];
  /** True if this run has written the stream's first frames, and has not yet withdrawn the forgotten steps. */
  #hasOpenedStream = false;
  /** The number of `flush` calls that are waiting. */
  #flushes = 0;
  /** The earliest time of the next append that has only words. */
  #wordsAt = 0;
  /** Ends the pause in which words are gathered. */
  #hurry?: Deferred<void>;
  /** The loop that sends the buffer, while it runs. */
  #sending?: Promise<void>;
  #sequence = 0;
  /** The error of a failed append, until it has been thrown. */
  #failure?: Error;

  constructor(private readonly lease: Lease) {}

  /** Resolves once the frame has room in the buffer. */
  add(data: unknown, mode?: Wire["StreamMode"]): Promise<void> {
    const { codec, host, task } = this.lease;
    if (mode === "summary" && codec.layers.length > 0 && !codec.plainSummaries) {
      host.warnOnce(
        `The summaries of ${task.execution_kind} cannot be encrypted, so they stay empty; ` +
          "set plainSummaries: true on the codec to store them unencrypted.",
      );
      data = {};
    }

    const content = typeof data === "string" ? data.toWellFormed() : (encode(data, "the frame") ?? "");
    const size = sizeOf(content);
    checkSize("the frame", this.#stored(size), FRAME_BYTES_MAX);
    const frame: Wire["Frame"] =
      typeof content === "string"
        ? { payload: content, mode }
        : { payload: toBase64(content), encoding: "base64", mode };
    const isJson = typeof data === "string" ? isJsonDocument(data) : typeof content === "string" && size > 0;
    return this.#refusal() ?? this.#add({ frame, size, isJson }, currentBody()?.output);
  }

  /** Adds text to the waiting words of its step, or begins a frame. */
  addWords(text: string, output: Output | undefined, mayWait: boolean): Promise<void> {
    const refusal = this.#refusal();
    if (refusal) return refusal;
    const payload = text.toWellFormed();
    const size = sizeOf(payload);
    const last = this.#buffer.findLast(({ frame }) => frame.correlation_id === output?.label);
    const joins = mayWait && last?.mayWait && last.frame.payload.length + text.length <= WORDS_MAX;
    if (!joins || output?.isVoid) return this.#add({ frame: { payload }, size, mayWait }, output);
    last.frame.payload += payload;
    last.size += size;
    return Promise.resolve();
  }

  /** Returns a rejected promise if no frame can be added any more. */
  #refusal(): Promise<never> | undefined {
    if (this.lease.isLost || this.#isCutOff) {
      this.lease.mayHaveNoticed = true;
      return Promise.reject(this.lease.signal.reason as Error);
    }
    return this.#failure && Promise.reject(this.#failure);
  }

  #add(buffered: Buffered, output: Output | undefined): Promise<void> {
    if (output?.isVoid) return Promise.resolve();
    if (output) {
      if (buffered.frame.mode !== "summary") {
        output.markPayload = buffered.isJson && output.markPayload !== "" ? buffered.frame.payload : "";
      }
      if (output.owesMark) this.mark(output);
      buffered.frame.correlation_id = output.label;
      output.hasFrames = true;
      this.voidLabels.delete(output.label);
    }
    if (this.#buffer.length >= APPEND_FRAMES_MAX) buffered.room = deferred();
    this.#push(buffered);
    return buffered.room?.promise ?? Promise.resolve();
  }

  #push(buffered: Buffered): void {
    this.#buffer.push(buffered);
    if (!buffered.mayWait || buffered.room) this.#hurry?.resolve();
    this.#sending ??= this.#send();
  }

  /** True if the lease has expired without a response from the server, and the handler has been cancelled. */
  get #isCutOff(): boolean {
    return this.lease.hasLapsed && this.lease.reason !== undefined;
  }

  /** Ends the handler's waits for room in the buffer, so that it notices that its lease has expired. */
  release(): void {
    for (const { room } of this.#buffer) room?.resolve();
  }

  /** Returns the size of a frame after encryption. */
  #stored(size: number): number {
    return this.lease.codec.size(size, { inline: true });
  }

  /** Takes back the frames that a try has written so far. */
  withdraw(output: Output): void {
    const hasOutput = !!this.lease.task.actor || output.markPayload !== undefined;
    if (output.hasFrames && hasOutput && !output.isVoid) this.mark(output);
  }

  /** Takes back all earlier frames of a step, in any attempt. */
  mark(output: Output): void {
    output.hasFrames = false;
    output.owesMark = false;
    this.voidLabels.delete(output.label);
    if (!this.lease.reason) this.#push(this.#markOf(output.label, output.markPayload));
  }

  /**
   * Queues the marks for forgotten steps. Their payload is empty, which would break a reader that parses each frame as
   * JSON. So outside mailboxes they wait until a frame that is not JSON has been appended.
   */
  #withdrawForgotten(appended: Buffered[]): void {
    if (!this.lease.task.actor && appended.every(({ isJson }) => isJson)) return;
    this.#buffer.unshift(...[...this.voidLabels].map((label) => this.#markOf(label)));
    this.voidLabels.clear();
    this.#hasOpenedStream = false;
  }

  /**
   * Builds a mark that is harmless to a reader that does not know marks, as may happen outside a mailbox. After text it
   * is empty, because readers concatenate text. After JSON it repeats the last value, because readers parse each frame.
   */
  #markOf(label: string, lastJson = ""): Buffered {
    // Readers hide a mark with this start. The space prevents that, and leaves the JSON valid.
    if (lastJson.startsWith(MAILBOX_MARK)) lastJson = ` ${lastJson}`;
    const payload = this.lease.task.actor ? JSON.stringify({ step: label }) : lastJson;
    const frame = { frame_type: "step_retry", correlation_id: label, payload };
    return { frame, size: sizeOf(payload), isJson: payload !== "" };
  }

  /** Returns true if this is the error of an append. It is then forgotten, so that it fails no further step. */
  takeFailure(error: unknown): boolean {
    if (!this.#failure || error !== this.#failure) return false;
    this.#failure = undefined;
    return true;
  }

  /** True if `flush` has nothing to wait for or to throw. */
  get isFlushed(): boolean {
    return !this.#sending && !this.#failure;
  }

  /** Waits until the frames so far are durable. It throws a failed append once, and later frames may follow. */
  async flush(): Promise<void> {
    this.#flushes++;
    this.#hurry?.resolve();
    await this.#sending;
    this.#flushes--;
    const failure = this.#failure;
    this.#failure = undefined;
    if (failure) throw failure;
  }

  /** Like `flush`, but only logs a failed append, because the outcome is already decided. */
  settle(): Promise<void> {
    return this.flush().catch((error: Error) => {
      if (!this.lease.isLost) this.lease.log.warn(`Cannot send stream frames, so they are lost: ${error.message}`);
    });
  }

  async #send(): Promise<void> {
    await nextTurn();
    while (this.#buffer.length > 0) {
      await this.#gatherWords();
      const taken = this.#take();
      for (const { room } of taken) room?.resolve();
      const append = { handle: this.lease.task.handle, sequence: ++this.#sequence };
      try {
        const answer = await this.lease.call("append_frame", { ...append, frames: taken.map(({ frame }) => frame) });
        this.#hasOpenedStream ||= answer.frame_count === taken.length;
        if (this.#hasOpenedStream) this.#withdrawForgotten(taken);
      } catch (error) {
        this.#failure = error as Error;
        for (const { room } of this.#buffer.splice(0)) room?.reject(error);
      }
    }
    this.#sending = undefined;
  }

  /** Delays an append that has only words, so that more can join it. A flush or any other frame ends the delay. */
  async #gatherWords(): Promise<void> {
    const leftMs = this.#wordsAt - performance.now();
    if (leftMs > 0 && this.#flushes === 0 && this.#buffer.every(({ mayWait }) => mayWait)) {
      this.#hurry = deferred();
      await within(leftMs, this.#hurry.promise);
    }
    this.#wordsAt = performance.now() + WORDS_PAUSE_MS;
  }

  /** Takes as many frames as one append holds. Their labels count too. */
  #take(): Buffered[] {
    let bytes = 0;
    const end = this.#buffer.findIndex(({ frame, size }, at) => {
      bytes += this.#stored(size) + sizeOf((frame.frame_type ?? "") + (frame.correlation_id ?? ""));
      return at === APPEND_FRAMES_MAX || bytes > APPEND_BYTES_MAX;
    });
    return this.#buffer.splice(0, end < 0 ? Infinity : end);
  }
}
