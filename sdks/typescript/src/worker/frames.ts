// Buffers the output of a run while one append is under way.
import type { Wire } from "../api/types.js";
import { checkSize, encode, sizeOf, toBase64 } from "../core/codec.js";
import { type Deferred, deferred, nextTurn } from "../core/time.js";
import { currentBody } from "../steps/site.js";
import type { Lease } from "./lease.js";

const FRAME_BYTES_MAX = 64 << 10;
const APPEND_BYTES_MAX = 128 << 10;
const APPEND_FRAMES_MAX = 256;

export class Frames {
  #buffer: { frame: Wire["Frame"]; size: number; room?: Deferred<void> }[] = [];
  #sending?: Promise<void>;
  #sequence = 0;
  #failure?: Error;

  constructor(private readonly lease: Lease) {}

  /** Resolves once the frame has room in the buffer. */
  add(data: unknown, mode?: Wire["StreamMode"]): Promise<void> {
    const content = typeof data === "string" ? data.toWellFormed() : (encode(data, "the frame", this.lease.log) ?? "");
    const size = this.#size(content);
    if (mode === "summary" && this.lease.codec.layers.length > 0) {
      this.lease.host.warnOnce("A summary stays readable, because the server merges it.");
    }
    checkSize("the frame", size, FRAME_BYTES_MAX);
    if (this.lease.isLost || this.#isCutOff) return Promise.reject(this.lease.signal.reason as Error);
    if (this.#failure) return Promise.reject(this.#failure);
    const frame: Wire["Frame"] =
      typeof content === "string"
        ? { payload: content, mode }
        : { payload: toBase64(content), encoding: "base64", mode };
    const output = currentBody()?.output;
    if (output?.owesMark) this.markRetry(output.step);
    if (output) {
      frame.correlation_id = output.step;
      output.owesMark = false;
      output.hasFrames = true;
    }
    const room = this.#buffer.length >= APPEND_FRAMES_MAX ? deferred() : undefined;
    this.#buffer.push({ frame, size, room });
    this.#sending ??= this.#send();
    return room?.promise ?? Promise.resolve();
  }

  get #isCutOff(): boolean {
    return this.lease.hasLapsed && this.lease.reason !== undefined;
  }

  /** Ends the handler's waits for room, so that it sees a lapse. */
  release(): void {
    for (const { room } of this.#buffer) room?.resolve();
  }

  #size(content: string | Uint8Array): number {
    return this.lease.codec.size(sizeOf(content), { inline: true });
  }

  markRetry(step: string): void {
    const payload = JSON.stringify({ step });
    this.#buffer.push({
      frame: { frame_type: "step_retry", correlation_id: step, payload },
      size: this.#size(payload),
    });
    this.#sending ??= this.#send();
  }

  /** Returns true if this is the error of an append. It is then forgotten, so that it fails no further step. */
  takeFailure(error: unknown): boolean {
    if (!this.#failure || error !== this.#failure) return false;
    this.#failure = undefined;
    return true;
  }

  /** Waits until the frames so far are durable. It throws a failed append once, and later frames may follow. */
  async flush(): Promise<void> {
    await this.#sending;
    const failure = this.#failure;
    this.#failure = undefined;
    if (failure) throw failure;
  }

  /** As `flush`, where a failed append can no longer fail anything. */
  settle(): Promise<void> {
    return this.flush().catch((error: Error) => {
      if (!this.lease.isLost) this.lease.log.warn(`Frames are lost: ${error.message}`);
    });
  }

  async #send(): Promise<void> {
    await nextTurn();
    while (this.#buffer.length > 0) {
      let bytes = 0;
      const end = this.#buffer.findIndex(
        ({ size }, at) => at === APPEND_FRAMES_MAX || (bytes += size) > APPEND_BYTES_MAX,
      );
      const taken = this.#buffer.splice(0, end < 0 ? Infinity : end);
      for (const { room } of taken) room?.resolve();
      const append = { handle: this.lease.task.handle, sequence: ++this.#sequence };
      try {
        await this.lease.call("append_frame", { ...append, frames: taken.map(({ frame }) => frame) });
      } catch (error) {
        this.#failure = error as Error;
        for (const { room } of this.#buffer.splice(0)) room?.reject(error);
      }
    }
    this.#sending = undefined;
  }
}
