// Parses JSON, but leaves chosen fields as JSON text. Those hold users' values, which must pass through unchanged:
// parsing would round large numbers, and would alter bytes that happen to be valid JSON.

/**
 * Returns a parser that yields each field with one of these names as a string of JSON. It works by quoting those values
 * before `JSON.parse`, and needs input without spaces around the colons.
 */
export function keepingTexts(...names: string[]): (json: string) => unknown {
  const key = new RegExp(`(?<!\\\\)"(?:${names.join("|")})":`, "g");
  return (json) => {
    let quoted = "";
    let done = 0;
    key.lastIndex = 0;
    while (key.test(json)) {
      const at = key.lastIndex;
      const end = endOfValue(json, at);
      quoted += json.slice(done, at) + JSON.stringify(json.slice(at, end));
      done = key.lastIndex = end;
    }
    return JSON.parse(quoted + json.slice(done)) as unknown;
  };
}

/** Returns the JSON text of each member of an object. */
export function membersOf(json: string): Record<string, string> {
  const members: [string, string][] = [];
  for (let at = json.indexOf('"'); at >= 0;) {
    const quote = closingQuote(json, at);
    const start = json.indexOf(":", quote) + 1;
    const end = endOfValue(json, start);
    members.push([JSON.parse(json.slice(at, quote + 1)) as string, json.slice(start, end).trim()]);
    at = json.indexOf('"', end);
  }
  return Object.fromEntries(members);
}

/** Does the reverse of `membersOf`. */
export function objectOf(members: Record<string, string>): string {
  const texts = Object.entries(members).map(([name, json]) => `${JSON.stringify(name)}:${json}`);
  return `{${texts.join()}}`;
}

/** Returns the position of the quote that closes the text which begins at `at`. */
export function closingQuote(json: string, at: number): number {
  for (at++; at < json.length && json[at] !== '"'; at++) if (json[at] === "\\") at++;
  return at;
}

/** Returns the position after the value of an object's field, which begins at `at`. */
function endOfValue(json: string, at: number): number {
  for (let depth = 0; at < json.length; at++) {
    const char = json[at];
    if (char === '"') at = closingQuote(json, at);
    else if (char === "{" || char === "[") depth++;
    else if (depth === 0 && (char === "," || char === "}")) break;
    else if (char === "}" || char === "]") depth--;
  }
  return at;
}
