//! Rules for Rust files: module doc, length, module names, sleeps in tests.

use super::{Finding, holds_word, numbered, waives};

const MAX_LINES: usize = 500;
/// Number of leading lines searched for the reason that permits a long file.
const WAIVER_LINES: usize = 20;
/// Names that say nothing about what is in a module.
const EMPTY_NAMES: [&str; 5] = ["common", "helpers", "misc", "util", "utils"];
const BARE_SPAWNS: [&str; 5] = ["tokio::spawn", "task::spawn", "runtime.spawn(", ".spawn(async", "JoinSet"];
const SLEEP: &str = "sleep(";
/// Words that make a question of a doc comment.
const QUESTIONS: [&str; 5] = ["What", "Whether", "Who", "Where", "How"];
/// The CSP forbids the first, the second skips escaping, and htmx would evaluate the others.
const NOT_IN_PAGES: [&str; 5] = ["style=", "already_escaped(", "hx-on", "js:", "hx-trigger"];

/// Checks one file.
pub fn check(path: &str, text: &str) -> Vec<Finding> {
    let mut findings = Vec::new();
    if !text.starts_with("//!") {
        findings.push(Finding::file("does not begin with a module doc (`//!`)"));
    }
    findings.extend(length(text));
    findings.extend(questions(text));
    findings.extend(names(path, text));
    if path.split('/').any(|part| part == "tests") {
        findings.extend(sleeps(text));
    }
    if path.starts_with("runtime/dashboard/src/") {
        findings.extend(unsafe_markup(text));
    }
    if ["actors/src/", "runtime/sdk/src/"].iter().any(|folder| path.starts_with(folder)) {
        findings.extend(slow_impls(text));
    }
    if path.starts_with("actors/src/") && path != "actors/src/supervision/tasks.rs" {
        findings.extend(bare_tasks(text));
    }
    findings
}

/// Finds tasks that nothing would end, and whose panic nobody would notice.
fn bare_tasks(text: &str) -> impl Iterator<Item = Finding> {
    numbered(text)
        .filter(|(_, line)| BARE_SPAWNS.iter().any(|spawn| line.contains(spawn)))
        .map(|(number, _)| Finding::line(number, "a task without an owner: start it in a `supervision::Scope`"))
}

/// Finds `#[async_trait]` on an `impl`. Around the engine's types it doubles the time of a check.
fn slow_impls(text: &str) -> impl Iterator<Item = Finding> {
    numbered(text)
        .zip(text.lines().skip(1))
        .filter(|((_, line), next)| line.ends_with("async_trait]") && next.trim_start().starts_with("impl "))
        .map(|((number, _), _)| Finding::line(number, "use `leasehold_macros::async_impl`, which compiles faster"))
}

fn unsafe_markup(text: &str) -> impl Iterator<Item = Finding> {
    numbered(text).filter_map(|(number, line)| {
        let word = NOT_IN_PAGES.iter().find(|word| line.contains(**word))?;
        Some(Finding::line(number, format!("a page must not use `{word}`")))
    })
}

/// Limits the lines of code. Blank lines and `//` comments do not count, so the limit never discourages them.
fn length(text: &str) -> Option<Finding> {
    let lines = text.lines().map(str::trim_start).filter(|line| !line.is_empty() && !line.starts_with("//")).count();
    let waived = text.lines().take(WAIVER_LINES).any(|line| waives(line, "long"));
    (lines > MAX_LINES && !waived).then(|| {
        Finding::file(format!(
            "{lines} lines of code, more than {MAX_LINES}: split it, or say `// tidy: long because ...`"
        ))
    })
}

fn names(path: &str, text: &str) -> Vec<Finding> {
    let says_nothing = |name: &str| EMPTY_NAMES.contains(&name);
    let message = |name: &str| format!("a module named `{name}` says nothing about its content");
    let parts = path.trim_end_matches(".rs").split('/');
    let mut findings: Vec<Finding> =
        parts.filter(|part| says_nothing(part)).map(|part| Finding::file(message(part))).collect();
    for (number, line) in numbered(text) {
        let inline = line.trim().strip_suffix('{').and_then(module_name);
        if let Some(name) = inline.filter(|name| says_nothing(name)) {
            findings.push(Finding::line(number, message(name)));
        }
    }
    findings
}

/// The name in `mod name`, whatever its visibility.
fn module_name(declaration: &str) -> Option<&str> {
    let mut words = declaration.split_whitespace().rev();
    let name = words.next()?;
    (words.next()? == "mod").then_some(name)
}

fn questions(text: &str) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut inside = false;
    for (number, line) in numbered(text) {
        let doc = ["///", "//!"].iter().find_map(|mark| line.trim_start().strip_prefix(mark));
        let first = doc.and_then(|doc| doc.trim_start().split(|letter: char| !letter.is_alphabetic()).next());
        if let Some(word) = first.filter(|word| !inside && QUESTIONS.contains(word)) {
            findings.push(Finding::line(number, format!("a doc comment opens with `{word}`: write a statement")));
        }
        inside = doc.is_some();
    }
    findings
}

fn sleeps(text: &str) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut above = "";
    for (number, line) in numbered(text) {
        let comment = line.trim_start().starts_with("//");
        let waived = waives(line, "sleep") || waives(above, "sleep");
        if !comment && !waived && holds_word(line, SLEEP) {
            findings.push(Finding::line(
                number,
                "a test that sleeps: wait on a signal, or say `// tidy: sleep because ...`",
            ));
        }
        above = line;
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_task_of_the_engine_needs_an_owner() {
        let found = |path, line| check(path, &format!("//! A file.\n{line}\n")).len();
        for line in ["tokio::spawn(work);", "use tokio::task::spawn;", "Handle::current().spawn(async {});"] {
            assert_eq!([found("actors/src/a.rs", line), found("runtime/fleet/src/a.rs", line)], [1, 0], "{line}");
        }
        assert_eq!(found("actors/src/a.rs", "self.tasks.spawn(Role::Scan, async {});"), 0);
    }

    #[test]
    fn a_page_holds_no_style_raw_markup_or_script() {
        for line in [
            "p style=\"top: 0\"",
            "Html::from_already_escaped(text)",
            "hx-on:click",
            "\"js:{}\"",
            "hx-trigger=\"load[a]\"",
        ] {
            let text = format!("//! A page.\n{line}\n");
            assert_eq!(check("runtime/dashboard/src/a.rs", &text).len(), 1, "{line}");
            assert!(check("runtime/http/src/a.rs", &text).is_empty());
        }
    }

    #[test]
    fn the_engine_declares_traits_with_async_trait_and_implements_them_without() {
        let text =
            "//! Doc.\n#[async_trait]\ntrait A {}\n#[async_trait]\nimpl A for B {}\n#[async_impl]\nimpl A for C {}\n";
        assert_eq!(lines(&check("actors/src/a.rs", text)), [4]);
    }

    fn lines(findings: &[Finding]) -> Vec<usize> {
        findings.iter().map(|finding| finding.line).collect()
    }

    #[test]
    fn a_file_begins_with_its_doc() {
        assert!(check("a/src/lib.rs", "//! Doc.\n").is_empty());
        assert_eq!(lines(&check("a/src/lib.rs", "use std::fmt;\n//! Doc.\n")), [0]);
        assert_eq!(lines(&check("a/src/lib.rs", "")), [0]);
    }

    #[test]
    fn a_doc_comment_opens_with_a_statement() {
        let text = "//! What it is.\n\n    /// Who.\nfn a() {}\n/// Whole rows.\n/// Where none is, none.\n";
        assert_eq!(lines(&questions(text)), [1, 3]);
    }

    #[test]
    fn a_long_file_needs_a_reason_near_its_top() {
        let body = "call();\n".repeat(MAX_LINES);
        assert!(length(&body).is_none());
        let long = body + "one_more();\n";
        assert!(length(&long).is_some());
        let reason = "// tidy: long because it is one table\n";
        assert!(length(&format!("//! Doc.\n{reason}{long}")).is_none());
        assert!(length(&format!("{long}{reason}")).is_some());
    }

    #[test]
    fn comments_and_blank_lines_do_not_count_toward_the_length() {
        let body = "//! Doc.\n/// Doc.\n    // Reason.\n\n    call();\n".repeat(MAX_LINES);
        assert_eq!(length(&body), None);

        let finding = length(&format!("{body}call(); // Reason.\n")).unwrap();
        assert!(finding.message.starts_with("501 lines of code"), "{}", finding.message);
    }

    #[test]
    fn modules_have_names_that_say_something() {
        assert_eq!(names("a/tests/common/mod.rs", "").len(), 1);
        assert_eq!(names("a/src/utils.rs", "").len(), 1);
        assert!(names("a/src/commons.rs", "mod common_cause {\n").is_empty());
        assert_eq!(lines(&names("a/src/b.rs", "//! Doc.\npub(crate) mod util {\n")), [2]);
    }

    #[test]
    fn a_test_does_not_sleep_without_a_reason() {
        let call = "    thread::sleep(ms);\n";
        assert_eq!(lines(&sleeps(&format!("//! Doc.\n{call}"))), [2]);
        let reason = "// tidy: sleep because the child owns no clock\n";
        assert!(sleeps(&format!("{reason}{call}")).is_empty());
        assert!(sleeps(&format!("    thread::sleep(ms); {reason}")).is_empty());
        assert_eq!(lines(&sleeps(&format!("{reason}\n{call}"))), [3]);
        assert!(sleeps("// sleep(ms) would do no good\n").is_empty());
        let source = format!("//! Doc.\n{call}");
        assert!(check("actors/src/timer.rs", &source).is_empty());
        assert_eq!(check("actors/tests/timer.rs", &source).len(), 1);
    }
}
