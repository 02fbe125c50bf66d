// Writes the text of one call of a language model to the execution's output stream. A model sends many tiny pieces, so
// they are merged into fewer frames.
import { currentBody } from "../steps/body.js";
import { WORDS_MAX } from "./frames.js";
import type { Lease } from "./lease.js";

/** Splits a text into pieces that fit a frame, without cutting a character. */
const PIECE = new RegExp(`.{1,${WORDS_MAX}}`, "gsu");

/**
 * The first piece is sent at once, and later ones share frames.
 *
 * Create it at the start of the step's body. It tells readers to discard the step's text from a lost attempt, even if
 * this call produces no text.
 */
export class Words {
  readonly #output = currentBody()?.output;
  #hasBegun = false;

  constructor(private readonly lease: Lease) {
    const output = this.#output;
    if (output && lease.task.attempt_index > 0 && !output.hasFrames && !output.isVoid) lease.frames.mark(output);
  }

  async write(text: string): Promise<void> {
    for (const [piece] of text.matchAll(PIECE)) {
      const added = this.lease.frames.addWords(piece, this.#output, this.#hasBegun);
      this.#hasBegun = true;
      await added;
    }
  }

  /** Takes back all that this try of the step has written. */
  withdraw(): void {
    this.#hasBegun = false;
    if (this.#output) this.lease.frames.withdraw(this.#output);
  }
}
