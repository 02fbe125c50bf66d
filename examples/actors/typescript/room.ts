// A game room: players guess a secret number before the clock runs out, and their browsers watch.
import { actor, type Client, method, Permanent } from "leasehold";
import { worker } from "./shared.js";

export const Room = actor("room", {
  state: { secret: 0, minutesLeft: 0, guesses: [] as number[], winner: null as string | null },
  methods: { open: method<number>(), guess: method<{ player: string; number: number }, boolean>(), tick: method() },
  pure: true,
});

worker.actor(Room, {
  open(me, secret) {
    me.state = { secret, minutesLeft: 10, guesses: [], winner: null };
    me.remind("clock", { every: { minutes: 1 } }).tick();
  },
  guess({ state }, { player, number }) {
    if (state.winner || state.minutesLeft === 0) throw new Permanent("the game is over");
    if (state.guesses.includes(number)) throw new Permanent(`${number} was guessed before`);
    state.guesses.push(number);
    if (number === state.secret) state.winner = player;
    return number === state.secret;
  },
  tick(me) {
    if (me.state.winner || --me.state.minutesLeft === 0) me.forget("clock");
  },
});

/** Returns the token that a page passes to `watchActor`. It does not open the secret. */
export const ticket = (client: Client, room: string) =>
  client.actor(Room, room).readToken({ fields: ["minutesLeft", "guesses", "winner"] });
