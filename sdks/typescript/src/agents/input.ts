// Describes and compares the input of an AI agent's runs, by which a resumed handler finds their stored steps.

export const DIGESTS = ["prompt", "settings", "context", "model", "options"] as const;

/** The digests that tell runs apart. Each model call stores them. 0.3.0 stored the first, and 0.4.0 the first three. */
export interface Input extends Partial<Record<(typeof DIGESTS)[number], string>> {
  /** The earlier runs whose input has changed to this one. They would otherwise take this run's steps after a resume. */
  sameAs?: number[];
  /** The position of the branch that started the run, if it is known. */
  branch?: string;
  /** Set if a hook may add instructions that no digest covers. */
  isDynamic?: true;
  /** Set if the run had to pass the rule for parallel runs. SDKs before 0.7.0 had no such rule. */
  isChecked?: true;
}

/** Returns true if a stored input equals `input`. Digests that an older version did not store are ignored. */
export function matches(stored: Input, input: Input): boolean {
  if (stored.prompt !== input.prompt) return false;
  if (stored.settings && stored.context !== input.context) return false;
  return DIGESTS.every((key) => stored[key] === undefined || stored[key] === input[key]);
}

/** Returns true if the branches of both are known and differ. */
export const isElsewhere = (stored: Input, input: Input) =>
  !!stored.branch && !!input.branch && stored.branch !== input.branch;

/** Returns true if the part of `input` that has not changed tells `stored` from all the other stored runs. */
export function isSingledOut(stored: Input, input: Input, all: Input[]): boolean {
  const parts = ["prompt", "context", "options"] as const;
  const unchanged = parts.filter((key) => stored[key] === input[key]);
  const alike = all.filter((one) => unchanged.every((key) => one[key] === input[key]));
  // With only one stored run, nothing shows that one of the parts by itself differs between the runs.
  return alike.length === 1 && (unchanged.length === parts.length || all.length > 1);
}
