// Defines `Duration`, and converts it to milliseconds. This file imports nothing, to avoid an import cycle: `errors.ts`
// needs it, and the timers depend on `errors.ts`.

const UNITS = { milliseconds: 1, seconds: 1000, minutes: 60_000, hours: 3_600_000, days: 86_400_000 };

/**
 * A length of time in `milliseconds`, `seconds`, `minutes`, `hours` and `days`, such as `{ minutes: 30 }`. Its parts
 * add up, and a day has 24 hours.
 */
export type Duration = { readonly [Unit in keyof typeof UNITS]?: number };

/** Returns NaN for all that is no duration. */
function sumMs(duration: unknown): number {
  const parts = Object.entries(Object(duration) as Record<string, number>);
  const terms = parts.map(([unit, count]) => (count ?? 0) * UNITS[unit as keyof Duration]);
  return terms.length > 0 ? terms.reduce((sum, term) => sum + term, 0) : NaN;
}

/**
 * Replaces a negative duration with `milliseconds`. Callers often compute the time that is left until some moment, and
 * that becomes negative once the moment has passed.
 */
export function ifNegative<T>(duration: T, milliseconds: number): T | Duration {
  return sumMs(duration) < 0 ? { milliseconds } : duration;
}

/** Returns whole milliseconds, rounded up. `field` names the duration in an error. */
export function toMs(duration: Duration, field: string): number;
export function toMs(duration: Duration | undefined, field: string): number | undefined;
export function toMs(duration: Duration | undefined, field: string): number | undefined {
  if (duration === undefined) return undefined;
  const total = sumMs(duration);
  if (!(total >= 0 && total <= Number.MAX_SAFE_INTEGER)) {
    throw new TypeError(
      `${field} must be a non-negative duration, such as { seconds: 5 }; ` +
        `the units are ${Object.keys(UNITS).join(", ")}`,
    );
  }
  // Floating-point error is removed first, or 1.1 seconds would be rounded up to 1101 ms.
  return Math.ceil(Number(total.toFixed(6)));
}
