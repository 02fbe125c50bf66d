// Derives the ids of budgets and quotas from their names. The server identifies them by UUID, so hashing the name lets
// any process find the id without a request.
import { sizeOf, utf8 } from "./codec.js";

const UUID = /^(?:urn:uuid:|\{)?([\da-f]{8})-?([\da-f]{4})-?([\da-f]{4})-?([\da-f]{4})-?([\da-f]{12})\}?$/i;

export function isUuid(text: string): boolean {
  return UUID.test(text);
}

/** Returns the id for which a name stands, as `client.call` needs it. A UUID stands for itself. */
export function limitId(name: string, of: "budget" | "quota"): string {
  const refusal = (remedy: string) => new TypeError(`${JSON.stringify(name)} is not a valid ${of} name; ${remedy}`);
  if (typeof name !== "string" || !/^[^\s,\p{Cc}\p{Cs}]+$/u.test(name) || sizeOf(name) > 128) {
    throw refusal("use a UUID, or 1 to 128 bytes without commas or spaces");
  }
  if (isUuid(name)) return name.toLowerCase().replace(UUID, "$1-$2-$3-$4-$5");
  if (/^[-\da-f]{30,}$/i.test(name) && name.split("-").length > 3) throw refusal("it looks like a malformed UUID");
  // Version 5, under the nil UUID.
  const [a, b, c, d] = sha1(utf8(`${"\0".repeat(16)}${of}/${name}`));
  const words = [a, (b & 0xffff0fff) | 0x5000, (c & 0x3fffffff) | 0x80000000, d];
  // The digits now form a UUID, so this second call only adds the dashes.
  return limitId(words.map((word) => (word >>> 0).toString(16).padStart(8, "0")).join(""), of);
}

type State = [number, number, number, number, number];

/**
 * SHA-1 by RFC 3174. Tasks are declared synchronously, but edge runtimes such as Cloudflare Workers have only Web
 * Crypto, which is asynchronous.
 */
function sha1(bytes: Uint8Array): State {
  const padded = new Uint8Array(64 * Math.ceil((bytes.length + 9) / 64));
  const view = new DataView(padded.buffer);
  padded.set([...bytes, 0x80]);
  view.setUint32(padded.length - 4, 8 * bytes.length);
  const rotate = (word: number, bits: number) => (word << bits) | (word >>> (32 - bits));
  let state: State = [0x67452301, 0xefcdab89, 0x98badcfe, 0x10325476, 0xc3d2e1f0];
  for (let block = 0; block < padded.length; block += 64) {
    const w: number[] = [];
    let [a, b, c, d, e] = state;
    for (let t = 0; t < 80; t++) {
      w[t] = t < 16 ? view.getInt32(block + 4 * t) : rotate(w[t - 3]! ^ w[t - 8]! ^ w[t - 14]! ^ w[t - 16]!, 1);
      const round = Math.floor(t / 20);
      const mixed = round % 2 ? b ^ c ^ d : round ? (b & c) | (b & d) | (c & d) : (b & c) | (~b & d);
      const constant = [0x5a827999, 0x6ed9eba1, 0x8f1bbcdc, 0xca62c1d6][round]!;
      const next = (rotate(a, 5) + mixed + e + w[t]! + constant) | 0;
      e = d;
      d = c;
      c = rotate(b, 30);
      b = a;
      a = next;
    }
    state = [a, b, c, d, e].map((word, at) => (word + state[at]!) | 0) as State;
  }
  return state;
}
