// Wallets, whose sum no crash, bug or cancellation of a transfer changes.
import { actor, type Me, method, Permanent } from "leasehold";
import { worker } from "./shared.js";

interface Transfer {
  to: string;
  cents: number;
}

export const Wallet = actor("wallet", {
  state: { cents: 0, isClosed: false },
  methods: {
    debit: method<number>({ pure: true }),
    credit: method<number>({ pure: true }),
    transfer: method<Transfer>({ pure: true }),
    offer: method<Transfer>(),
    accept: method<number>(),
    takeBack: method<number>(),
  },
});

function debit({ key, state }: Me<{ cents: number }>, cents: number): void {
  if (!(cents >= 0 && cents <= state.cents)) throw new Permanent(`${key} cannot pay ${cents} cents`);
  state.cents -= cents;
}

worker.actor(Wallet, {
  debit,
  credit(me, cents) {
    me.state.cents += cents;
  },
  // The tell is stored with the debit. That is enough, because `credit` never rejects.
  transfer(me, { to, cents }) {
    debit(me, cents);
    me.tell(Wallet.at(to)).credit(cents);
  },
  // A credit that may be rejected needs the ask, whose failure drops the debit.
  async offer(me, { to, cents }, steps) {
    debit(me, cents);
    await steps.ask("credit", Wallet.at(to)).accept(cents, { undo: "takeBack" });
  },
  accept(me, cents) {
    if (me.state.isClosed) throw new Permanent(`${me.key} is closed`);
    me.state.cents += cents;
  },
  // An undo must not reject, so this one may overdraw.
  takeBack(me, cents) {
    me.state.cents -= cents;
  },
});
