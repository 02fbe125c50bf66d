// Derives the idempotency keys that steps pass to outside services. A key is the same in every try of its step, so the
// service can drop a repeat. All SDKs must derive the same keys.
//
// The server may send a *seed* for each execution, from which keys are derived that stay the same after a restore.
import { canonical } from "../codec/canonical.js";
import { builtin } from "../core/node.js";

/** Returns the first 16 bytes of a text's SHA-1, with the version and variant bits of a UUID 5. */
export function sha1Uuid(text: string): Uint8Array {
  const hash = builtin("node:crypto").createHash("sha1").update(text).digest();
  hash[6] = (hash[6]! & 0x0f) | 0x50;
  hash[8] = (hash[8]! & 0x3f) | 0x80;
  return hash.subarray(0, 16);
}

/** Returns a UUID of version 5 in the nil namespace. */
export function uuidOf(...parts: (string | number)[]): string {
  return Buffer.from(sha1Uuid("\0".repeat(16) + parts.join("\n")))
    .toString("hex")
    .replace(/^(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
}

/** Returns the key that names a step within its execution. It is also its idempotency key if there is no seed. */
export const stepKey = (executionId: string, createdAt: number, generation: number, name: string): string =>
  uuidOf(executionId, createdAt, generation, name);

const digestOf = (payload: Uint8Array) =>
  `sha256:${builtin("node:crypto").createHash("sha256").update(canonical(payload)).digest("base64")}`;

/** The part of an execution's idempotency keys that is the same for all steps. */
export class KeySeed {
  readonly #seed: string;
  readonly #payload?: Uint8Array;
  #digest?: string;

  /** `payload` is the decoded payload, if a codec has hidden it from the engine. */
  constructor(seed: string, payload?: Uint8Array) {
    this.#seed = seed;
    // A handler that takes bytes may change them in place.
    this.#payload = payload && new Uint8Array(payload);
  }

  /**
   * Returns a step's key. `forgottenResults` counts its discarded results, so that a step which is redone gets a new
   * key.
   */
  key(name: string, forgottenResults: number): string {
    this.#digest ??= this.#payload ? digestOf(this.#payload) : "";
    return uuidOf(this.#seed, this.#digest, forgottenResults, name);
  }
}
