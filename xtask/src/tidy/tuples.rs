//! Rejects `let (a, b) = (x, y)` on the engine's main path, because the reader has to match names to values by
//! position. Destructuring a tuple that a function or a `match` returns is fine.

use proc_macro2::{Delimiter, TokenStream, TokenTree};

use super::Finding;

const FOLDERS: [&str; 7] = [
    "actors/src/cluster/",
    "actors/src/supervision/",
    "actors/src/write/",
    "backends/contract/",
    "runtime/core/src/command/",
    "runtime/fleet/",
    "runtime/platform/",
];

/// Checks one file. It relies on rustfmt to start each statement on a new line.
pub fn check(path: &str, text: &str) -> Vec<Finding> {
    if !FOLDERS.iter().any(|folder| path.starts_with(folder)) {
        return Vec::new();
    }

    let mut findings = Vec::new();
    let mut rest = text;
    for (index, line) in text.split_inclusive('\n').enumerate() {
        if line.trim_start().starts_with("let (") && assigns_tuple(&first_statement(rest)) {
            findings.push(Finding::line(index + 1, "a tuple assignment: write one `let` for each variable"));
        }
        rest = &rest[line.len()..];
    }
    findings
}

/// Returns the tokens before the first semicolon that is outside all brackets, strings and comments.
fn first_statement(text: &str) -> Vec<TokenTree> {
    let statement = text.match_indices(';').find_map(|(end, _)| {
        let mut tokens: Vec<_> = text[..=end].parse::<TokenStream>().ok()?.into_iter().collect();
        is_punct(&tokens.pop()?, ';').then_some(tokens)
    });
    statement.unwrap_or_default()
}

/// Returns true if the statement ends with `= (x, y)`. A `let ... else` does not: it tests several values at once.
fn assigns_tuple(statement: &[TokenTree]) -> bool {
    let [.., equals, TokenTree::Group(value)] = statement else { return false };
    is_punct(equals, '=') && value.delimiter() == Delimiter::Parenthesis
}

fn is_punct(token: &TokenTree, character: char) -> bool {
    matches!(token, TokenTree::Punct(punct) if punct.as_char() == character)
}

#[cfg(test)]
mod tests {
    fn rejected_lines(path: &str, statement: &str) -> Vec<usize> {
        let text = format!("//! Doc.\nfn run() {{\n    {statement}\n    let pair = (1, 2);\n}}\n");
        crate::tidy::check(path, &text).iter().map(|finding| finding.line).collect()
    }

    #[test]
    fn a_tuple_assignment_is_rejected_only_on_the_main_path() {
        for statement in [
            "let (a, b) = (x, y);",
            "let (mut a, b, c) =\n        (x.take(), [0; 3], z);",
            "let (a, b): (u8, Vec<u8>) = (x, y);",
            "let (a, b) = (\n        \");\", // One; two.\n        ')',\n    );",
        ] {
            assert_eq!(rejected_lines("actors/src/write/a.rs", statement), [3], "{statement}");
            assert!(rejected_lines("runtime/http/src/a.rs", statement).is_empty(), "{statement}");
        }
    }

    #[test]
    fn other_destructuring_is_allowed() {
        for statement in [
            "let (a, b) = split(x, y);",
            "let (a, b) = (self.split)(x, y);",
            "let (a, b) = (0..9).partition(is_even);",
            "let (a, b) = if swap { (y, x) } else { (x, y) };",
            "let (Some(a), Some(b)) = (x, y) else { return };",
            "let (a, b);",
            "// let (a, b) = (x, y);",
        ] {
            assert!(rejected_lines("actors/src/write/a.rs", statement).is_empty(), "{statement}");
        }
    }
}
