// Spells a payload as version 0.3.0 did for its digests, so that the duplicate of a submit that it stored is
// recognised. The server cannot migrate those digests, because it has no key.
import { utf8 } from "../core/codec.js";
import { byName } from "./canonical.js";
import { toText } from "./envelope.js";

/** Sorts the fields, but only if the text is exactly what `JSON.stringify` would write. */
export function spellingOf03(data: Uint8Array): Uint8Array {
  const spell = (value: unknown): string => {
    if (typeof value !== "object" || value === null) return JSON.stringify(value);
    if (Array.isArray(value)) return `[${value.map(spell).join()}]`;
    const members = Object.entries(value).sort(byName);
    return `{${members.map(([name, member]) => `${JSON.stringify(name)}:${spell(member)}`).join()}}`;
  };
  try {
    const text = toText(data);
    const value: unknown = JSON.parse(text);
    return JSON.stringify(value) === text ? utf8(spell(value)) : data;
  } catch {
    return data;
  }
}
