// Rewrites JSON in the canonical form that the engine and all SDKs share. Equal payloads then get equal digests,
// whichever language has serialised them, so a duplicate submit is recognised.
import { utf8 } from "../core/codec.js";
import { closingQuote } from "../core/verbatim.js";
import { toText } from "./envelope.js";

const DEPTH_MAX = 64;
const EXPONENT_MAX = 9999;

export const byName = ([a]: [string, unknown], [b]: [string, unknown]) => (a < b ? -1 : 1);

/**
 * Returns JSON without spaces, with sorted members, and with one spelling for each text and number.
 * Other bytes stay as they are. So does JSON with over 64 levels, or with half a surrogate pair.
 */
export function canonical(data: Uint8Array): Uint8Array {
  try {
    const json = toText(data);
    JSON.parse(json);
    return utf8(new Speller(json).value(0));
  } catch {
    return data;
  }
}

export const isSame = (one: Uint8Array, other: Uint8Array): boolean =>
  one.length === other.length && one.every((byte, at) => byte === other[at]);

/** Rewrites JSON that is known to be valid in canonical form. It has its own parser, as `JSON.parse` rounds numbers. */
class Speller {
  #at = 0;

  constructor(private readonly json: string) {}

  value(depth: number): string {
    if (depth > DEPTH_MAX) throw new RangeError("the JSON is nested too deeply");
    if (this.#takes("[")) {
      const items = [];
      while (!this.#takes("]")) items.push(this.value(depth + 1));
      return `[${items.join()}]`;
    }
    if (this.#takes("{")) {
      const members = new Map<string, string>();
      while (!this.#takes("}")) members.set(this.#text(), this.value(depth + 1));
      const sorted = [...members].sort(byName);
      return `{${sorted.map(([name, value]) => `${JSON.stringify(name)}:${value}`).join()}}`;
    }
    if (this.json[this.#at] === '"') return JSON.stringify(this.#text());
    const start = this.#at;
    while (!" \t\r\n,]}".includes(this.json[this.#at] ?? " ")) this.#at++;
    const word = this.json.slice(start, this.#at);
    return /^[tfn]/.test(word) ? word : spellNumber(word);
  }

  /** Skips spaces and separators, and then this bracket if it comes next. */
  #takes(bracket: string): boolean {
    while (" \t\r\n,:".includes(this.json[this.#at]!)) this.#at++;
    if (this.json[this.#at] !== bracket) return false;
    this.#at++;
    return true;
  }

  #text(): string {
    const start = this.#at;
    this.#at = closingQuote(this.json, start) + 1;
    const text = JSON.parse(this.json.slice(start, this.#at)) as string;
    if (!text.isWellFormed()) throw new RangeError("the string contains an unpaired surrogate");
    return text;
  }
}

/** Lays a number out as JavaScript does, but keeps all its digits. */
function spellNumber(word: string): string {
  const [, sign, whole, fraction = "", power = "0"] = /^(-?)(\d+)(?:\.(\d+))?(?:e(.+))?$/i.exec(word)!;
  if (Math.abs(Number(power)) > EXPONENT_MAX) return word;
  const significant = (whole! + fraction).replace(/^0+/, "");
  let length = significant.length;
  while (significant[length - 1] === "0") length--;
  if (length === 0) return "0";
  const digits = significant.slice(0, length);
  // The number of digits before the decimal point.
  const point = significant.length - fraction.length + Number(power);
  // Like `Number.prototype.toString`, this uses an exponent from 1e21 upwards and below 1e-6.
  if (length <= point && point <= 21) return sign! + digits.padEnd(point, "0");
  if (point > 0 && point <= 21) return `${sign}${digits.slice(0, point)}.${digits.slice(point)}`;
  if (point > -6 && point <= 0) return `${sign}0.${"0".repeat(-point)}${digits}`;
  const rest = length > 1 ? `.${digits.slice(1)}` : "";
  return `${sign}${digits[0]}${rest}e${point > 0 ? "+" : ""}${point - 1}`;
}
