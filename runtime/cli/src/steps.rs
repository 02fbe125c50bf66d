//! `leasehold steps`: list the journal of an execution.

use crate::connection::{Connection, execution_id};
use crate::error::CliError;
use crate::modes::{List, Modes, Output};
use crate::table::Table;
use crate::time::utc;
use crate::{output, render};
use clap::Args;
use leasehold_contract::{EntryKind, ListSteps, StepEntry, Streams};
use leasehold_core::envelope::readable;
use leasehold_core::ids::ExecutionId;
use leasehold_core::steps::JsonText;

/// The characters of a value, a reason or a list of names in the table.
const TEXT_MAX: usize = 80;

/// The number of entries that `inspect` shows.
const LATEST: u32 = 20;

/// List the steps, children and messages of an execution.
#[derive(Args, Debug)]
pub struct StepsArgs {
    /// The execution id.
    pub id: String,
    /// List only the entries that come after the entry with this number.
    #[arg(long)]
    pub after: Option<u64>,
    /// The maximum number of entries to list, from 1 to 10,000. A page is also limited to about 4 MiB.
    #[arg(long, default_value_t = 1000)]
    pub limit: u32,
    #[command(flatten)]
    output: Output,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

impl StepsArgs {
    pub(crate) fn modes(&self) -> Modes {
        Modes { pace: None, listing: self.output.of(List { option: "after", ..List::by("seq") }) }
    }

    pub(crate) async fn run(&self) -> Result<(), CliError> {
        let (mut args, server) = (ListSteps::new(execution_id(&self.id)?), self.connection.server()?);
        (args.after, args.limit) = (self.after, Some(self.limit));
        let page = server.ask(server.engine.list_steps(args)).await?;
        if self.connection.json {
            render::show(&page, true);
            return Ok(());
        }
        if let Some(parent) = page.parent_id {
            output::note(&format!("this execution is a child of {}", parent.plain()));
        }
        if page.floor > 1 {
            output::note(&format!("a restart has deleted the journal entries before entry {}", page.floor));
        }
        table(&page.items).show_or(&format!("nothing to show; entries in the journal: {}", page.length));
        // The end of a reason often holds its remedy.
        let last = page.items.iter().rev().find_map(|entry| Some((entry.seq, readable(entry.reason.as_deref()?))));
        if let Some((seq, reason)) = last.filter(|(_, reason)| reason.chars().count() > TEXT_MAX) {
            output::data(&format!("\nfull reason of entry {seq}: {}", output::printable(reason)));
        }
        render::more("after", page.next.map(|next| next.to_string()).as_deref());
        Ok(())
    }
}

/// Returns the latest entries as `inspect` shows them, or nothing if the execution has none.
pub(crate) async fn latest(connection: &Connection, id: ExecutionId) -> Result<Option<String>, CliError> {
    let server = connection.server()?;
    let mut args = ListSteps::new(id);
    args.limit = Some(LATEST);
    let mut page = server.ask(server.stored().list_steps(args)).await?;
    let is_cut = page.next.is_some();
    if is_cut {
        args.after = Some(page.length.saturating_sub(LATEST.into()));
        page = server.ask(server.stored().list_steps(args)).await?;
    }
    if page.items.is_empty() {
        return Ok(None);
    }

    // Decoding a step's value may read a large file, or fail and so change the exit code. That is left to `steps`.
    if connection.codec.is_some() {
        for entry in &mut page.items {
            entry.value = None;
            entry.value_base64 = None;
        }
    }

    let rest = if is_cut { format!("\n(`leasehold steps {}` lists all entries)", id.plain()) } else { String::new() };
    Ok(Some(format!("{}{rest}", table(&page.items))))
}

fn table(entries: &[StepEntry]) -> Table {
    let mut table = Table::new(["SEQ", "AT", "KIND", "NAME", "DETAIL"]);
    for entry in entries {
        // An entry without a name, such as a child's end, shows the name of the earlier entry that `of` points to.
        let spawn = entry.of.and_then(|of| entries.binary_search_by_key(&of, |other| other.seq).ok());
        let name = entry.name.as_ref().or(entry.topic.as_ref()).or_else(|| entries[spawn?].name.as_ref());
        let name = name.map_or("", String::as_str);
        table.row([&entry.seq.to_string(), &utc(entry.at), entry.kind.as_str(), name, &detail(entry)]);
    }
    table
}

/// Builds the DETAIL column from the fields that the entry has. `StepEntry` documents them for each kind of entry.
fn detail(entry: &StepEntry) -> String {
    let short = |text: &str| output::shortened(text, TEXT_MAX);
    // A step that received a message has the placeholder value `"message"`, which is not worth showing.
    let taken = entry.of.filter(|_| entry.kind == EntryKind::Result);
    let value = entry.value.as_ref().map(JsonText::bytes);
    let is_message = taken.is_some() && value.is_some_and(|value| value[..] == *br#""message""#);

    let parts = [
        entry.child_id.map(|id| id.plain()),
        entry.outcome.map(|state| format!("{state}{}", if entry.by_parent { " by its parent" } else { "" })),
        match entry.kind {
            EntryKind::Kept => entry.undoes.map(|seq| format!("so {seq} is not undone")),
            EntryKind::Spawn if entry.undoes.is_none() => entry.of.map(|seq| format!("adopted from {seq}")),
            EntryKind::Forget => entry.of.map(|seq| format!("reverses entry {seq}")),
            EntryKind::Close => entry.topic.as_ref().map(|topic| format!("topic {topic:?}")),
            EntryKind::GaveUp => Some("the handler continued without it".to_owned()),
            _ => entry.undoes.map(|seq| format!("undoes {seq}")),
        },
        taken.map(|seq| format!("took {} {seq}", if is_message { "message" } else { "entry" })),
        entry.floor.map(|_| "restart".to_owned()).or_else(|| entry.from.map(|seq| format!("all steps from {seq}"))),
        entry.names.as_ref().map(|names| short(&format!("{names:?}"))),
        value.filter(|_| !is_message).map(|json| short(&leasehold_input::unescaped(&String::from_utf8_lossy(json)))),
        entry.value_base64.as_ref().map(|binary| format!("{} bytes", binary.bytes().len())),
        entry.category.as_ref().map(|category| format!("[{category}]")),
        entry.reason.as_deref().map(readable).map(short),
        entry.wake_at.or(entry.until).map(|at| format!("until {}", utc(at))),
        entry.took_ms.map(|ms| format!("took {ms} ms")),
        entry.undo.as_ref().map(|undo| format!("undo: {}", undo.execution_kind)),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join("  ")
}

#[cfg(test)]
mod tests {
    #[test]
    fn an_entry_says_what_it_does_to_an_earlier_one() {
        for (members, shown) in [
            (r#""kind": "spawn", "of": 1"#, "adopted from 1"),
            (r#""kind": "forget", "of": 1"#, "reverses entry 1"),
            (r#""kind": "kept", "undoes": 1, "outcome": "failed""#, "failed  so 1 is not undone"),
        ] {
            let entry = serde_json::from_str(&format!(r#"{{"seq": 2, "at": 0, {members}}}"#)).unwrap();
            assert_eq!(super::detail(&entry), shown);
        }
    }

    #[test]
    fn a_taken_message_is_no_value() {
        let taken = r#"{"seq": 2, "at": 0, "kind": "result", "name": "ask", "value": "message", "of": 1}"#;
        assert_eq!(super::detail(&serde_json::from_str(taken).unwrap()), "took message 1");
    }

    #[test]
    fn an_end_has_the_name_of_its_spawn_and_no_text_steers_the_terminal() {
        let entries: Vec<_> = serde_json::from_str(
            r#"[{"seq": 1, "at": 0, "kind": "result", "name": "pay\u001b", "value": {"n": 1.10}, "took_ms": 8},
                {"seq": 2, "at": 0, "kind": "spawn", "name": "ship"},
                {"seq": 3, "at": 0, "kind": "ended", "of": 2, "outcome": "failed", "reason": "no van"}]"#,
        )
        .unwrap();
        let text = super::table(&entries).to_string().replace("1970-01-01 00:00:00.000Z  ", "");
        let lines = [r#"1    result  pay\u{1b}  {"n": 1.10}  took 8 ms"#, "2    spawn   ship"];
        assert_eq!(text.lines().skip(1).take(2).collect::<Vec<_>>(), lines);
        assert!(text.ends_with("3    ended   ship       failed  no van"), "{text}");
    }
}
