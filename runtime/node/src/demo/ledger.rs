//! Records what the payment provider and the carrier of `leasehold demo` were asked to do. It then checks that each
//! order was charged once, and shipped or refunded once.
//!
//! The ledger lives in the demo's own process, so it survives the kills and does not depend on what the store says.

use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, HashSet};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Effect {
    Charge,
    Ship,
    Refund,
}

/// A request to a service.
#[derive(Serialize, Deserialize)]
pub(super) struct Call {
    pub effect: Effect,
    pub order: u32,
    pub idempotency_key: String,
}

#[derive(Default)]
pub(super) struct Ledger {
    /// The effects of each order, oldest first.
    effects: BTreeMap<u32, Vec<Effect>>,
    keys: HashSet<String>,
    /// The orders that were shipped or refunded.
    pub settled: HashSet<u32>,
    /// The number of calls that had no effect, because their key was known.
    pub repeated_calls: usize,
    /// The orders whose charge ran again after it was stored.
    charged_late: Vec<u32>,
}

impl Ledger {
    /// Records a call. As with a real payment provider, only the first call with a key takes effect.
    pub fn record(&mut self, Call { effect, order, idempotency_key }: Call) {
        // A step may run again until its result is stored, but not afterwards. An order is shipped or refunded only
        // once its charge is stored, so a charge after that is an error.
        if effect != Effect::Charge {
            self.settled.insert(order);
        } else if self.settled.contains(&order) {
            self.charged_late.push(order);
        }

        if self.keys.insert(idempotency_key) {
            self.effects.entry(order).or_default().push(effect);
        } else {
            self.repeated_calls += 1;
        }
    }

    pub fn count(&self, effect: Effect) -> usize {
        self.effects.values().flatten().filter(|recorded| **recorded == effect).count()
    }

    /// Describes each of the orders 1 to `orders` that was not charged once, and then shipped or refunded once.
    pub fn problems(&self, orders: u32) -> Vec<String> {
        let wrong_effects = (1..=orders).filter_map(|order| {
            let expected = [Effect::Charge, if has_wrong_address(order) { Effect::Refund } else { Effect::Ship }];
            let found = self.effects.get(&order).map_or(&[][..], Vec::as_slice);
            (found != expected).then(|| format!("order {order} has the effects {found:?}, expected {expected:?}"))
        });
        let reruns = self.charged_late.iter().map(|order| format!("order {order} ran its stored step `charge` again"));
        wrong_effects.chain(reruns).collect()
    }
}

/// Each order whose number is a multiple of this has a wrong address.
pub(super) const WRONG_ADDRESS_EVERY: u32 = 25;

pub(super) const fn has_wrong_address(order: u32) -> bool {
    order.is_multiple_of(WRONG_ADDRESS_EVERY)
}

#[cfg(test)]
mod tests {
    use super::Effect::{Charge, Refund, Ship};
    use super::*;

    fn problems(calls: &[(Effect, &str)]) -> Vec<String> {
        let mut ledger = Ledger::default();
        for &(effect, key) in calls {
            ledger.record(Call { effect, order: 1, idempotency_key: key.to_owned() });
        }
        ledger.problems(1)
    }

    #[test]
    fn an_interrupted_step_may_repeat_its_call_with_the_same_key() {
        assert_eq!(problems(&[(Charge, "a"), (Charge, "a"), (Ship, "b"), (Ship, "b")]), [""; 0]);
    }

    #[test]
    fn a_lost_or_repeated_effect_is_a_problem() {
        for (calls, problem) in [
            (&[][..], "effects []"),
            (&[(Charge, "a")], "effects [Charge]"),
            (&[(Charge, "a"), (Charge, "b"), (Ship, "c")], "effects [Charge, Charge, Ship]"),
            (&[(Charge, "a"), (Ship, "b"), (Refund, "c")], "effects [Charge, Ship, Refund]"),
            (&[(Charge, "a"), (Ship, "b"), (Charge, "a")], "ran its stored step `charge` again"),
        ] {
            let found = problems(calls);
            assert!(found.len() == 1 && found[0].contains(problem), "{found:?}");
        }
    }
}
