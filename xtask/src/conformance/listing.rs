//! Reads the list that the program of the conformance tests prints.

use std::collections::BTreeMap;

use super::Case;
use crate::failure::{Failure, Outcome};

/// Reads the cases, and the names of their tests, from the output of `--list --format=terse`.
///
/// An ignored test is listed like any other; as it leaves no record it counts as skipped.
pub fn parse(list: &str) -> Outcome<BTreeMap<Case, String>> {
    if list.trim().is_empty() {
        return Err(Failure::new("the conformance tests list no cases"));
    }
    let mut cases = BTreeMap::new();
    for test in list.lines().map(|line| line.trim_end_matches(": test")) {
        if cases.insert(case(test)?, test.to_owned()).is_some() {
            return Err(Failure::new(format!(
                "conformance test `{test}` has target, operation and case of another test"
            )));
        }
    }
    Ok(cases)
}

fn case(test: &str) -> Outcome<Case> {
    let parts: Vec<&str> = test.split("::").collect();
    match parts[..] {
        [_topic, operation, name, target] => {
            Ok(Case { operation: operation.to_owned(), target: target.to_owned(), name: name.to_owned() })
        }
        _ => Err(Failure::new(format!("conformance test `{test}` is not <topic>::<operation>::<case>::<target>"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_case_is_read_from_its_name() {
        let list = "leases::complete_execution::stale_fence_is_refused::sqlite: test\n";
        let expected = Case {
            operation: "complete_execution".into(),
            target: "sqlite".into(),
            name: "stale_fence_is_refused".into(),
        };
        assert_eq!(parse(list), Ok(BTreeMap::from([(expected, list.replace(": test\n", ""))])));
    }

    #[test]
    fn two_tests_that_are_one_case_are_refused() {
        assert!(parse("leases::renew_lease::a::sqlite: test\nreads::renew_lease::a::sqlite: test\n").is_err());
    }

    #[test]
    fn other_names_and_an_empty_list_are_refused() {
        assert!(case("leases::complete_execution::sqlite").is_err());
        assert!(parse("\n").is_err());
    }
}
