// Reads JSON, but keeps some values as their text. Parsing would alter large numbers, and bytes that look like JSON.

/** Returns a parser of compact JSON, in whose result each member with one of these names holds its JSON as a text. */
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

/** Returns the position of the quote that closes the text which begins at `at`. */
export function closingQuote(json: string, at: number): number {
  for (at++; at < json.length && json[at] !== '"'; at++) if (json[at] === "\\") at++;
  return at;
}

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
