//! Compares the listed cases, their records and the expected error codes.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;

use super::Case;
use super::codes::Codes;
use super::records::{Record, Records};
use crate::failure::{Failure, Outcome};
use crate::table;

/// One operation on one target.
#[derive(Debug, Default)]
struct Row {
    cases: usize,
    /// Cases whose mark keeps them off this target. They count neither as cases nor as passed.
    elsewhere: usize,
    skipped: Vec<String>,
    codes: BTreeSet<String>,
    unreached: Vec<String>,
}

/// The whole account: a row per operation and target, and what does not fit into one.
#[derive(Debug)]
pub struct Report {
    rows: BTreeMap<(String, String), Row>,
    strays: Vec<String>,
}

impl Report {
    /// Compares what is listed, what ran and what had to be reached. `expected` has a key for every operation.
    pub fn new(listed: &BTreeSet<Case>, recorded: &Records, expected: &Codes) -> Self {
        let targets: BTreeSet<&String> = listed.iter().map(|case| &case.target).collect();
        let mut names: BTreeMap<&String, BTreeSet<&String>> = BTreeMap::new();
        for case in listed {
            names.entry(&case.operation).or_default().insert(&case.name);
        }
        for operation in expected.keys() {
            names.entry(operation).or_default();
        }
        let mut rows = BTreeMap::new();
        for (operation, names) in &names {
            for target in &targets {
                let mut row = Row::default();
                let mut reached = BTreeSet::new();
                for name in names {
                    let on = |target: &str| Case {
                        operation: (*operation).clone(),
                        target: target.to_owned(),
                        name: (*name).clone(),
                    };
                    let marked = recorded.get(&on("memory")).filter(|record| record.excludes(target));
                    match marked.filter(|_| !listed.contains(&on(target))) {
                        Some(record) => {
                            row.elsewhere += 1;
                            reached.extend(record.codes.iter().cloned());
                        }
                        None => row.count(recorded.get(&on(target)), name),
                    }
                }
                reached.extend(row.codes.iter().cloned());
                let expected = expected.get(*operation).into_iter().flatten();
                row.unreached = expected.filter(|code| !reached.contains(*code)).cloned().collect();
                rows.insert(((*operation).clone(), (*target).clone()), row);
            }
        }
        let unknown = names.keys().filter(|operation| !expected.contains_key(**operation));
        let mut strays: Vec<_> = unknown.map(|module| format!("the test module {module} is no operation")).collect();
        for (case, record) in recorded {
            let Case { operation, target, name } = case;
            if !listed.contains(case) {
                strays.push(format!("record of a case that is not listed: {operation} {target} {name}"));
            }
            for code in expected.get(operation).into_iter().flat_map(|declared| record.codes.difference(declared)) {
                strays.push(format!("{operation} on {target}: case {name} reaches {code}, which `codes` lacks"));
            }
        }
        Self { rows, strays }
    }

    /// Prints the rows: a table, or with `json` an object a line.
    pub fn print(&self, json: bool) {
        if json {
            for line in self.json_lines() {
                println!("{line}");
            }
        } else {
            println!("{}", self.table());
        }
    }

    /// Fails with a line for each missing case, skip, unreached or undeclared code, and unknown test.
    pub fn verdict(&self) -> Outcome {
        let mut reasons = self.strays.clone();
        for ((operation, target), row) in &self.rows {
            if row.cases == 0 {
                reasons.push(format!("{operation} has no case on {target}"));
            }
            for case in &row.skipped {
                reasons.push(format!("{operation} on {target}: case {case} did not pass"));
            }
            for code in &row.unreached {
                reasons.push(format!("{operation} on {target}: no case reaches {code}"));
            }
        }
        if reasons.is_empty() {
            return Ok(());
        }
        let count = reasons.len();
        Err(Failure::new(format!("conformance, {count} findings:\n  {}", reasons.join("\n  "))))
    }

    fn json_lines(&self) -> Vec<String> {
        let line = |((operation, target), row): (&(String, String), &Row)| {
            json!({
                "operation": operation,
                "target": target,
                "cases": row.cases,
                "passed": row.passed(),
                "skipped": row.skipped.len(),
                "elsewhere": row.elsewhere,
                "codes": row.codes,
                "skipped_cases": row.skipped,
                "unreached_codes": row.unreached,
            })
            .to_string()
        };
        self.rows.iter().map(line).collect()
    }

    fn table(&self) -> String {
        let mut total = Row::default();
        let mut rows = Vec::new();
        for ((operation, target), row) in &self.rows {
            total.cases += row.cases;
            total.elsewhere += row.elsewhere;
            total.skipped.extend_from_slice(&row.skipped);
            rows.push(row.cells(operation, target));
        }
        rows.push(total.cells("total", ""));
        let header = ["operation", "target", "cases", "passed", "skipped", "elsewhere", "error codes reached"];
        table::render(&header, &rows)
    }
}

impl Row {
    fn count(&mut self, record: Option<&Record>, name: &str) {
        self.cases += 1;
        match record {
            Some(record) => self.codes.extend(record.codes.iter().cloned()),
            None => self.skipped.push(name.to_owned()),
        }
    }

    fn passed(&self) -> usize {
        self.cases - self.skipped.len()
    }

    fn cells(&self, operation: &str, target: &str) -> Vec<String> {
        let codes: Vec<&str> = self.codes.iter().map(String::as_str).collect();
        vec![
            operation.to_owned(),
            target.to_owned(),
            self.cases.to_string(),
            self.passed().to_string(),
            self.skipped.len().to_string(),
            self.elsewhere.to_string(),
            codes.join(" "),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn case(target: &str, name: &str) -> Case {
        Case { operation: "renew_lease".into(), target: target.into(), name: name.into() }
    }

    fn ran(cases: &[Case], code: &str) -> Records {
        let codes = BTreeSet::from([code.to_owned()]);
        cases.iter().map(|case| (case.clone(), Record { mark: String::new(), codes: codes.clone() })).collect()
    }

    fn verdict(listed: &[Case], recorded: &Records, expected: &str) -> Result<(), String> {
        let listed = listed.iter().cloned().collect();
        let expected = expected.split_once(' ').map(|(operation, code)| (operation.into(), [code.into()].into()));
        let expected = expected.into_iter().collect();
        let report = Report::new(&listed, recorded, &expected);
        report.verdict().map_err(|failure| failure.to_string())
    }

    #[test]
    fn every_case_ran_and_every_code_was_reached() {
        let cases = [case("memory", "a"), case("sqlite", "a")];
        let recorded = ran(&cases, "stale_lease");
        assert_eq!(verdict(&cases, &recorded, "renew_lease stale_lease"), Ok(()));
    }

    #[test]
    fn a_listed_case_without_a_record_is_a_skip() {
        let cases = [case("memory", "a"), case("memory", "b")];
        let told = verdict(&cases, &ran(&cases[..1], "x"), "").unwrap_err();
        assert!(told.contains("case b did not pass"), "{told}");
    }

    #[test]
    fn a_case_that_only_one_target_has_is_a_skip_on_the_other() {
        let cases = [case("memory", "a"), case("sqlite", "a"), case("memory", "b")];
        let told = verdict(&cases, &ran(&cases, "x"), "").unwrap_err();
        assert!(told.contains("renew_lease on sqlite: case b did not pass"), "{told}");
    }

    #[test]
    fn a_code_counts_for_the_target_that_reached_it() {
        let cases = [case("memory", "a"), case("sqlite", "a")];
        let mut recorded = ran(&cases[..1], "stale_lease");
        recorded.extend(ran(&cases[1..], "other"));
        let told = verdict(&cases, &recorded, "renew_lease stale_lease").unwrap_err();
        assert!(told.contains("on sqlite: no case reaches stale_lease"), "{told}");
        assert!(told.contains("reaches other, which `codes` lacks"), "{told}");
        assert!(!told.contains("on memory"), "{told}");
    }

    #[test]
    fn operations_and_test_modules_must_match() {
        let cases = [case("memory", "a")];
        let told = verdict(&cases, &ran(&cases, "x"), "replay not_terminal").unwrap_err();
        assert!(told.contains("replay has no case on memory"), "{told}");
        assert!(told.contains("module renew_lease is no operation"), "{told}");
    }

    #[test]
    fn a_record_that_nobody_listed_is_reported() {
        let told =
            verdict(&[case("memory", "a")], &ran(&[case("memory", "a"), case("memory", "z")], "x"), "").unwrap_err();
        assert!(told.contains("not listed: renew_lease memory z"), "{told}");
    }

    #[test]
    fn a_marked_case_is_neither_passed_nor_skipped_on_the_targets_it_excludes() {
        let cases = [case("memory", "b"), case("memory", "a"), case("sqlite", "a"), case("http", "a")];
        let marked = |cases: &[Case], mark: &str| {
            let mut recorded: Records = cases.iter().map(|case| (case.clone(), Record::default())).collect();
            recorded.insert(cases[0].clone(), Record { mark: mark.into(), codes: ["x".into()].into() });
            recorded
        };
        assert_eq!(verdict(&cases, &marked(&cases, "pure"), "renew_lease x"), Ok(()));
        let report = Report::new(&cases.clone().into(), &marked(&cases, "pure"), &Codes::new());
        let counts: Vec<_> = report.rows.values().map(|row| (row.passed(), row.elsewhere)).collect();
        assert_eq!(counts, [(1, 1), (2, 0), (1, 1)]);
        let told = verdict(&cases, &marked(&cases, "in_process"), "renew_lease x").unwrap_err();
        assert!(told.contains("on sqlite: case b did not pass") && !told.contains("on http"), "{told}");
    }

    #[test]
    fn a_json_line_holds_the_counts() {
        let listed = BTreeSet::from([case("memory", "a"), case("memory", "b")]);
        let recorded = ran(&[case("memory", "a")], "stale_lease");
        let report = Report::new(&listed, &recorded, &Codes::new());
        let line: serde_json::Value = serde_json::from_str(&report.json_lines()[0]).unwrap();
        assert_eq!(line["cases"], 2);
        assert_eq!(line["passed"], 1);
        assert_eq!(line["skipped"], 1);
        assert_eq!(line["codes"], json!(["stale_lease"]));
    }
}
