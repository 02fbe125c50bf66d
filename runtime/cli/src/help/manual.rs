//! Tests that every `leasehold` command in the README and in `docs/` is accepted by the argument parser.

use crate::Cli;
use clap::error::ErrorKind;
use clap::{CommandFactory, FromArgMatches};
use std::ffi::OsString;
use std::path::{Path, PathBuf};

/// The values that a shell variable may have. A command must parse with one of them.
const SAMPLES: [&str; 4] =
    ["fp7-6f1b2c3d-4e5f-4a6b-8c7d-9e0f1a2b3c4d", "6f1b2c3d-4e5f-4a6b-8c7d-9e0f1a2b3c4d", "1", "http://127.0.0.1:7420"];

/// Lists the pages below a path.
fn pages(path: PathBuf) -> Vec<PathBuf> {
    if path.is_dir() {
        path.read_dir().unwrap().flat_map(|entry| pages(entry.unwrap().path())).collect()
    } else if path.extension().is_some_and(|extension| extension == "md") {
        vec![path]
    } else {
        Vec::new()
    }
}

/// Finds each call of `leasehold` in a script, and returns the text from that call to the end of the script. Only lines
/// that begin with `prompt` count.
fn calls<'a>(script: &'a str, prompt: &'a str) -> impl Iterator<Item = &'a str> {
    script.match_indices("leasehold ").filter_map(move |(at, _)| {
        let before = script[..at].rsplit('\n').next()?.strip_prefix(prompt)?;
        let begins_word = before.is_empty() || before.ends_with([' ', '(']) || before == "./";
        let is_mention = ["#", "cargo ", "ctl ", " -m "].iter().any(|other| before.contains(other));
        (begins_word && !is_mention).then_some(&script[at..])
    })
}

/// Splits the first command of a script as a shell does, with `sample` for each variable and substitution.
fn words(script: &str, sample: &str) -> Vec<OsString> {
    let script = script.replace("\\\n", " ").replace(" 2>", " >").replace(" #", "\n");

    // `line` collects the words, separated by NUL. `quote` is the quote character that is currently open.
    let (mut line, mut quote, mut rest) = (String::new(), None, script.chars().peekable());
    while let Some(next) = rest.next() {
        match (next, quote) {
            _ if quote == Some(next) => quote = None,
            ('\'' | '"', None) => quote = Some(next),
            ('\\', None | Some('"')) => line.extend(rest.next()),
            ('$', None | Some('"')) => {
                if rest.next_if(|open| "({".contains(*open)).is_some() {
                    rest.find(|close| ")}".contains(*close));
                }
                while rest.next_if(|letter| letter.is_alphanumeric() || *letter == '_').is_some() {}
                line.push_str(sample);
            }
            ('\n' | '|' | '&' | ';' | ')' | '<' | '>', None) => break,
            (' ', None) => line.push('\0'),
            _ => line.push(next),
        }
    }
    line.split('\0').filter(|word| !word.is_empty()).map(Into::into).collect()
}

/// Returns the parser's error if it rejects the script's first command with every one of the `SAMPLES`.
fn refusal(program: &mut clap::Command, script: &str) -> Option<clap::Error> {
    let parse = |sample: &&str| {
        let matches = program.try_get_matches_from_mut(words(script, sample));
        matches.and_then(|matches| Cli::from_arg_matches(&matches)).err().filter(clap::Error::use_stderr)
    };
    SAMPLES.iter().map(parse).collect::<Option<Vec<_>>>()?.into_iter().next()
}

/// Returns a message for each invalid command on a Markdown page.
fn faults(program: &mut clap::Command, page: &str) -> Vec<String> {
    let mut faults = Vec::new();
    let mut note = |call: &str, error| faults.push(format!("{}\n{error}", call.lines().next().unwrap()));

    // Splitting at the code fences gives prose at the even positions, and code blocks at the odd ones.
    for (place, part) in page.split("\n```").enumerate() {
        if place % 2 == 0 {
            // A sentence may leave arguments out, but its commands and options must exist.
            let is_unknown = |kind| matches!(kind, ErrorKind::UnknownArgument | ErrorKind::InvalidSubcommand);
            for call in part.split('`').filter(|span| span.starts_with("leasehold ")) {
                let script = call.split(['…', '[']).next().unwrap().replace(" ID", " $ID").replace(" COMMAND", "");
                if let Some(error) = refusal(program, &script).filter(|error| is_unknown(error.kind())) {
                    note(call, error);
                }
            }
        } else if part.starts_with("sh") || part.starts_with("console") {
            for call in calls(part, if part.starts_with("sh") { "" } else { "$ " }) {
                if let Some(error) = refusal(program, call) {
                    note(call, error);
                }
            }
        }
    }
    faults
}

#[test]
fn every_command_of_the_manual_parses() {
    let (root, mut program) = (Path::new(env!("CARGO_MANIFEST_DIR")).join("../.."), Cli::command());
    let mut found = Vec::new();
    for path in ["README.md", "docs"].into_iter().flat_map(|name| pages(root.join(name))) {
        let page = std::fs::read_to_string(&path).unwrap();
        found.extend(faults(&mut program, &page).iter().map(|fault| format!("{}: {fault}", path.display())));
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn a_wrong_command_is_found_wherever_it_stands() {
    let mut program = Cli::command();
    for page in [
        "\n```sh\nleasehold wait $(leasehold submit 'a b' \\\n --wrong)\n```",
        "\n```console\n$ A=1 leasehold wait | cat\nleasehold prints this\n```",
        "Run `leasehold wait`, or `leasehold wait ID --wrong`.",
    ] {
        assert_eq!(faults(&mut program, page).len(), 1, "{page}");
    }
}
