//! `cargo xtask operations`: writes the table of operations as a page, `target/operations.md`.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use leasehold_operations::{Class, Operation, Subject, Tier, all};

use super::codes;
use crate::failure::{During, Failure, Outcome};
use crate::workspace::Workspace;

const PAGE: &str = "operations.md";

const HEAD: &str = "\
# Operations

Every operation is a method of the `Engine` traits and works on every store. Operations that share a route are forms
that the request selects. `cargo xtask operations` writes this page from the table in `runtime/operations`.

Most programs need only the [everyday operations](#everyday-operations). The [advanced operations](#advanced-operations)
follow by topic. The engine takes the [manual steps](#manual-steps) by itself.

The error codes are those that the operation's conformance cases reach. An overloaded engine or a failing store adds
others.

An API key needs the scope of the operation. With `or`, the arguments decide which one; `any` is every key.

| attribute | meaning |
| --- | --- |
| reads | It changes no record. A read-only server serves only these. |
| redacts | Without the scope `payloads`, its answer lacks the users' values. |
| unconfined | A key that is confined to a namespace is refused. |
| repeatable | A caller may send the same arguments again after an unknown outcome. |
| grows | It adds executions, parts of a flow, frames, workers, budgets or quota policies. A full store refuses it. |
| flow | It may change the header, the graph or a join of a flow. |
| mints | It issues waitpoint tokens. |
| holder | It counts against the reserve of lease holders, not against the bound of other callers. |
| free | It counts against no bound on commands in flight. |
";

const TIERS: [(Tier, &str); 3] = [
    (Tier::Everyday, "\n## Everyday operations\n"),
    (Tier::Advanced, "\n## Advanced operations\n"),
    (
        Tier::Manual,
        "\n## Manual steps\n\n\
        Single steps of claims, flows and timers, for outside schedulers and for repairs. `poll_tasks` replaces the \
        steps of\na claim, and `submit_flow` those of a flow.\n",
    ),
];

const COLUMNS: &str = "\n| operation | purpose | route | CLI | scope | attributes | error codes |\n\
    | --- | --- | --- | --- | --- | --- | --- |\n";

/// Writes the page and prints its path.
pub fn write(workspace: &Workspace, args: &[String]) -> Outcome {
    if !args.is_empty() {
        return Err(Failure::usage("operations"));
    }
    let path = workspace.target().join(PAGE);
    fs::create_dir_all(workspace.target()).during(workspace.target().display())?;
    fs::write(&path, render(workspace.root())?).during(path.display())?;
    println!("{}", path.display());
    Ok(())
}

fn render(root: &Path) -> Outcome<String> {
    let codes = codes::read(root)?;
    let quoted = |text: &str| format!("`{text}`");
    let mut page = HEAD.to_owned();
    for (tier, heading) in TIERS {
        page.push_str(heading);
        let mut rows: Vec<_> = all().filter(|row| row.tier == tier).collect();
        rows.sort_by_key(|row| all().position(|first| first.topic_name() == row.topic_name()));
        for table in rows.chunk_by(|one, next| tier == Tier::Everyday || one.topic_name() == next.topic_name()) {
            if tier != Tier::Everyday {
                let (initial, rest) = table[0].topic_name().split_at(1);
                page.extend(["\n### ", &initial.to_uppercase(), rest, "\n"]);
            }
            page.push_str(COLUMNS);
            for row in table {
                let codes: BTreeSet<_> = codes[row.name].iter().collect();
                let cells = [
                    quoted(row.name),
                    row.summary.to_owned(),
                    format!("`{} {}`", row.method, row.path),
                    row.cli.map_or_default(quoted),
                    row.scopes_in_words(),
                    attributes(row),
                    codes.iter().map(|code| quoted(code)).collect::<Vec<_>>().join(" "),
                ];
                page.extend(["| ", &cells.join(" | "), " |\n"]);
            }
        }
    }
    Ok(page)
}

fn attributes(row: &Operation) -> String {
    let words = [
        (row.reads, "reads"),
        (row.redacts, "redacts"),
        (row.subject == Subject::Server, "unconfined"),
        (row.repeatable, "repeatable"),
        (row.grows, "grows"),
        (row.touches_flow, "flow"),
        (row.mints, "mints"),
        (row.class == Class::Holder, "holder"),
        (row.class == Class::Free, "free"),
    ];
    words.into_iter().filter_map(|(set, word)| set.then_some(word)).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_lists_every_operation_once() {
        let page = render(&Path::new(env!("CARGO_MANIFEST_DIR")).join("..")).unwrap();
        let cells = page.lines().filter_map(|line| line.strip_prefix("| `")?.split("` |").next());
        let mut listed: Vec<_> = cells.flat_map(|names| names.split("`, `")).collect();
        let mut names: Vec<_> = all().map(|row| row.name).collect();
        listed.sort_unstable();
        names.sort_unstable();
        assert_eq!(listed, names);
    }
}
