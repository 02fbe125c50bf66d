// Rebuilds the text of an execution from its output stream. The stream is append-only, so it also contains the output
// of failed tries and lost attempts, which readers should not see. `tests/sdks/vectors/transcripts.json` has the cases.
//
// A frame's `correlation_id` names the step that wrote it.
import type { Wire } from "../api/types.js";
import { fromBase64, utf8 } from "../core/codec.js";
import { LeaseholdError } from "../core/errors.js";

type Item = Wire["Followed"];

/** The frames of one step, or adjacent frames outside steps, whose `step` is empty. */
interface Part {
  step: string;
  attempt: number;
  text: string;
  decoder: InstanceType<typeof TextDecoder>;
}

/**
 * The text of an execution, without that of failed tries and lost attempts.
 *
 * Add every item of `follow`, or the parsed `data` of every message of an `EventSource`, from the first on.
 */
export class Transcript {
  #parts: Part[] = [];
  #attempt?: number;
  /** The place of the attempt's next durable frame. */
  #nextPlace = 0;
  /** True if the last attempt that wrote to the stream has ended without success. */
  #hasFailed = false;

  /**
   * Applies the next item. Throws a `LeaseholdError` if durable frames are missing before it. The item is applied even
   * then, so you can catch the error and go on.
   */
  add(item: Item): void {
    if (item.type === "frame") {
      this.#addFrame(item);
      this.#checkPlace(item);
    } else if (item.type === "closed") this.#hasFailed = item.reason !== "attempt_success";
    // The last attempt has written nothing.
    else if (item.type === "ended" && this.#hasFailed && item.public_state === "completed") this.#withdraw("");
  }

  /** The text so far. Invalid UTF-8 is replaced, and the start of a character waits for its rest. */
  get text(): string {
    return this.#parts.map((part) => part.text).join("");
  }

  #addFrame(frame: Extract<Item, { type: "frame" }>): void {
    const step = frame.correlation_id ?? "";
    const attempt = frame.attempt_index;
    // A new attempt writes the text outside steps again, but it skips the steps that are stored.
    if (attempt !== this.#attempt) {
      this.#withdraw("");
      this.#nextPlace = 0;
    }
    this.#attempt = attempt;
    const isMark = frame.frame_type === "step_retry";
    const earlier = this.#openPart(step);
    if (isMark || (earlier && earlier.attempt !== attempt)) this.#withdraw(step);
    if (isMark || frame.mode === "summary") return;
    let part = this.#openPart(step);
    if (!part) {
      part = { step, attempt, text: "", decoder: new TextDecoder("utf-8", { ignoreBOM: true }) };
      this.#parts.push(part);
    }
    const { payload, encoding } = frame;
    part.text += part.decoder.decode(encoding === "base64" ? fromBase64(payload) : utf8(payload), { stream: true });
  }

  /** Frames of the other modes are meant to be dropped, so only a gap between durable frames counts. */
  #checkPlace({ mode, place }: Extract<Item, { type: "frame" }>): void {
    if (mode !== "durable" || typeof place !== "number") return;
    const missing = place - this.#nextPlace;
    this.#nextPlace = place + 1;
    if (missing > 0) {
      throw new LeaseholdError(
        `The transcript is missing ${missing} durable frames; ` +
          "add every item from the start of the stream, or raise stream_policy.retention_maxlen to keep more.",
      );
    }
  }

  /** Returns the part that a step's next frame extends. Text outside steps only extends the very last part. */
  #openPart(step: string): Part | undefined {
    return (step ? this.#parts : this.#parts.slice(-1)).findLast((part) => part.step === step);
  }

  /** Discards the text of a step, or with `""` all text outside steps. */
  #withdraw(step: string): void {
    this.#parts = this.#parts.filter((part) => part.step !== step);
  }
}
