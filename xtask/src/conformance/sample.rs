//! Chooses the conformance cases that CI runs on the targets other than the memory store.
//!
//! The rules are the same on every target, and the memory store runs all cases. Starting a real store or a server takes
//! longer than most cases do, so these targets run one case of each operation.

use std::collections::{BTreeMap, BTreeSet};

use super::Case;
use super::records::Records;
use crate::failure::{Failure, Outcome};

/// The target that runs every case.
pub const MEMORY: &str = "memory";

/// Redis and Valkey Cluster run the same code as Valkey. HTTP uses the root key, and the simulation forwards commands.
const TARGETS: [&str; 4] = ["sqlite", "postgres", "valkey", "http"];

/// Returns one case of each operation for every target.
pub fn choose(listed: &BTreeSet<Case>, on_memory: &Records) -> Outcome<BTreeSet<Case>> {
    let mut by_operation: BTreeMap<&str, Vec<&Case>> = BTreeMap::new();
    for case in on_memory.keys() {
        by_operation.entry(&case.operation).or_default().push(case);
    }
    let listed_on = |case: &Case, target: &str| listed.get(&Case { target: target.to_owned(), ..case.clone() });

    let mut chosen = BTreeSet::new();
    for (operation, mut cases) in by_operation {
        // A case that expects errors may never reach the store, so choose the one that expects the fewest.
        cases.sort_by_key(|case| on_memory[*case].codes.len());
        for target in TARGETS {
            let first = cases.iter().find_map(|case| listed_on(case, target));
            chosen.insert(first.ok_or_else(|| Failure::new(format!("{operation} has no case on {target}")))?.clone());
        }
    }
    Ok(chosen)
}

#[cfg(test)]
mod tests {
    use super::super::records::Record;
    use super::*;

    fn case(name: &str, target: &str) -> Case {
        Case { operation: "renew".into(), target: target.into(), name: name.into() }
    }

    #[test]
    fn a_case_without_errors_runs_everywhere() {
        let mut on_memory: Records = ["b", "c", "pure"].map(|name| (case(name, MEMORY), Record::default())).into();
        on_memory.insert(case("a", MEMORY), Record { codes: ["stale_lease".into()].into(), ..Record::default() });
        let listed = ["a", "b", "c"].into_iter().flat_map(|name| TARGETS.map(|target| case(name, target))).collect();

        assert_eq!(choose(&listed, &on_memory), Ok(TARGETS.map(|target| case("b", target)).into()));
    }

    #[test]
    fn an_operation_needs_a_case_on_every_target() {
        let on_memory = [(case("a", MEMORY), Record::default())].into();
        let listed = ["sqlite", "postgres", "valkey"].map(|target| case("a", target)).into();
        assert_eq!(choose(&listed, &on_memory), Err(Failure::new("renew has no case on http")));
    }
}
