// The length of a poll, and its id.
//
// If the response to a poll is lost, the worker repeats the poll with the same id, and gets the tasks that it claimed.

/** The time for which a poll waits for work. A shutdown waits for open polls, so it is short. */
export const POLL_WAIT_MS = 2000;

/** Returns the id of a new poll: a UUID made of the word `poll` (706f6c6c), 64 random bits and a final 1. */
export function newPollId(): string {
  // Node keeps random bytes ready for UUIDs, but not for `randomBytes`. Only the middle of a UUID has fixed bits.
  const uuid = crypto.randomUUID();
  const random = uuid.slice(0, 8) + uuid.slice(-8);
  return `706f6c6c${random.replace(/.{4}/g, "-$&")}00000001`;
}

/** Returns the id with which a poll is sent again. It ends in 0, and only then does the server look for its claims. */
export const repeatedPollId = (id: string): string => id.replace(/1$/, "0");
