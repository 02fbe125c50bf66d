// The codec layer that encrypts values with AES-256-GCM, so that the server and its store never see them. Each value
// records the name of its key, so keys can be rotated. It uses Web Crypto, which edge runtimes have too.
import { fromBase64, toBase64, utf8 } from "../core/codec.js";
import { type Layer, sha256, unshared } from "./envelope.js";

const NONCE_BYTES = 12;

function joined(head: Uint8Array, tail: Uint8Array): Uint8Array {
  const whole = new Uint8Array(head.length + tail.length);
  whole.set(head);
  whole.set(tail, head.length);
  return whole;
}

async function signer(secret: Uint8Array) {
  const key = await crypto.subtle.importKey("raw", unshared(secret), { name: "HMAC", hash: "SHA-256" }, false, [
    "sign",
  ]);
  return async (data: Uint8Array) => new Uint8Array(await crypto.subtle.sign("HMAC", key, unshared(data)));
}

/**
 * Checks a key, and returns a getter for three keys that are derived from it: for the cipher, for nonces and for
 * digests. They are derived on first use, because Web Crypto is asynchronous and `encryption` is not.
 */
function deriving(name: string, hex: string | undefined) {
  if (!/^[\w.-]{1,32}$/.test(name)) {
    throw new TypeError("An encryption key name must be 1 to 32 letters, digits, dots, dashes or underscores");
  }
  if (typeof hex !== "string" || !/^[0-9a-f]{64}$/i.test(hex.trim())) {
    throw new TypeError(`The key "${name}" must have 64 hex digits; make one with \`openssl rand -hex 32\``);
  }
  const derive = async () => {
    const sign = await signer(Uint8Array.from(hex.match(/\w\w/g)!, (pair) => parseInt(pair, 16)));
    const secret = await sign(utf8("cipher"));
    const cipher = await crypto.subtle.importKey("raw", secret, "AES-GCM", false, ["encrypt", "decrypt"]);
    return {
      cipher,
      nonceOf: await signer(await sign(utf8("nonce"))),
      digestOf: await signer(await sign(utf8("digest"))),
    };
  };
  let derived: ReturnType<typeof derive> | undefined;
  return () => (derived ??= derive());
}

/** Writes with the key `current`, and reads with all `keys`. A key has 64 hex digits: `openssl rand -hex 32`. */
export function encryption({ keys, current }: { keys: Record<string, string | undefined>; current: string }): Layer {
  const known = new Map(Object.entries(keys).map(([name, hex]) => [name, deriving(name, hex)]));
  const own = known.get(current);
  if (!own)
    throw new TypeError(`The option current must name one of the encryption keys: ${[...known.keys()].join(", ")}`);

  return {
    name: "aes-256-gcm",
    current,
    async encode(data, salt) {
      const { cipher, nonceOf } = await own();
      // The nonce derives from the content, because the engine recognises a repeated value by its bytes. A nonce is
      // thus reused only for the same content, which is safe.
      const iv = (await nonceOf(joined(await sha256(salt), data))).subarray(0, NONCE_BYTES);
      const sealed = await crypto.subtle.encrypt({ name: "AES-GCM", iv }, cipher, unshared(data));
      return { data: toBase64(joined(iv, new Uint8Array(sealed))), key: current };
    },

    async digests(data, salt) {
      const hashes = joined(await sha256(salt), await sha256(data));
      const digests: string[] = [];
      for (const name of new Set([current, ...[...known.keys()].sort()])) {
        const { digestOf } = await known.get(name)!();
        digests.push(toBase64((await digestOf(hashes)).subarray(0, 12)));
      }
      return digests;
    },

    async decode({ data = "", key = "" }) {
      const found = await known.get(key)?.();
      const name = JSON.stringify(key.slice(0, 64));
      if (!found) throw new Error(`the key ${name} is missing; add it to this program's codec`);
      try {
        const sealed = unshared(fromBase64(data));
        // Node's decoder skips invalid characters, so without this check some changes to the value would go unnoticed.
        if (toBase64(sealed) !== data) throw new Error("the data is not canonical base64");
        const iv = sealed.subarray(0, NONCE_BYTES);
        const rest = sealed.subarray(NONCE_BYTES);
        return new Uint8Array(await crypto.subtle.decrypt({ name: "AES-GCM", iv }, found.cipher, rest));
      } catch (cause) {
        throw new Error(
          `decryption failed: the value was changed, or was encrypted with a different key named ${name}`,
          { cause },
        );
      }
    },
  };
}
