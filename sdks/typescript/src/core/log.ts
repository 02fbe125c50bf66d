// Defines the logger of a worker or a client, with helpers that keep a repeated warning from flooding the log.

/** An object with `info`, `warn` and `error`, such as `console` or a logger of pino or winston. */
export interface Logger {
  info(message: string, ...details: unknown[]): void;
  warn(message: string, ...details: unknown[]): void;
  error(message: string, ...details: unknown[]): void;
}

const toStderr = (message: string, ...details: unknown[]) => console.error("%s", `leasehold: ${message}`, ...details);

export const stderr: Logger = { info: toStderr, warn: toStderr, error: toStderr };

export function prefixed(logger: Logger, prefix: string): Logger {
  const at = (level: keyof Logger) => {
    return (message: string, ...details: unknown[]) => logger[level](`[${prefix}] ${message}`, ...details);
  };
  return { info: at("info"), warn: at("warn"), error: at("error") };
}

/** The warnings that are remembered, so that each is logged once. */
const WARNINGS_MAX = 4096;

/** Returns a function that logs each warning once. */
export function warnOnce(logger: Logger): (message: string) => void {
  const warned = new Set<string>();
  return (message) => {
    if (warned.has(message)) return;
    if (warned.size === WARNINGS_MAX) warned.clear();
    warned.add(message);
    logger.warn(message);
  };
}

/**
 * Returns a function that logs a warning unless it equals the last one about the same subject. An empty message logs
 * nothing, and means that the problem is gone, so that its return is logged again.
 */
export function warnOfChanges(logger: Logger): (subject: string, message: string) => void {
  const last = new Map<string, string>();
  return (subject, message) => {
    if (message && last.get(subject) !== message) logger.warn(message);
    last.set(subject, message);
  };
}
