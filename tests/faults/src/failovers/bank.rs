//! A bank that ignores a request whose idempotency key it has seen. Its requests are lines of the worker's output.

use crate::Fallible;
use crate::orders::worker::{CHILD, ORDER, PAYMENT, UNDO, is_rejected};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Default)]
pub(super) struct Bank {
    /// The number of payments made, by order and by the kind of execution that asked for them.
    payments: BTreeMap<(u32, String), u32>,
    pub ignored: u32,
}

impl Bank {
    pub fn read(output: &str) -> Fallible<Self> {
        let mut bank = Self::default();
        let mut keys = BTreeSet::new();
        let lines = output.split_inclusive('\n').filter(|line| line.ends_with('\n'));
        for request in lines.filter_map(|line| line.strip_prefix(PAYMENT)) {
            let (order, kind, key): (u32, String, String) = serde_json::from_str(request)?;
            if keys.insert(key) {
                *bank.payments.entry((order, kind)).or_default() += 1;
            } else {
                bank.ignored += 1;
            }
        }
        Ok(bank)
    }

    /// Counts the payments that executions of one kind have made.
    pub fn count(&self, kind: &str) -> u32 {
        self.payments.iter().filter(|((_, payer), _)| payer == kind).map(|(_, count)| count).sum()
    }

    /// Checks that each order and its child have charged once, and that each rejected order was refunded once.
    pub fn problems(&self, orders: u32) -> Vec<String> {
        let mut problems = Vec::new();
        for order in 0..orders {
            for (kind, due) in [(ORDER, 1), (CHILD, 1), (UNDO, u32::from(is_rejected(order)))] {
                let made = self.payments.get(&(order, kind.to_owned())).copied().unwrap_or(0);
                if made != due {
                    problems.push(format!("`{kind}` of order {order} has made {made} payments instead of {due}"));
                }
            }
        }
        problems
    }
}
