//! `--output`: prints the items of a list as ids or as lines of JSON.

use crate::error::CliError;
use crate::invocation::Invocation;
use crate::output::{self, Line};
use crate::refusal::ClientError;
use crate::render;
use clap::Arg;
use leasehold_core::ids::ExecutionId;
use serde_json::Value;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

const OUTPUT: &str = "output";

/// A command that prints a list.
#[derive(Debug)]
struct List {
    words: &'static str,
    /// The field of its JSON that holds the items.
    items: &'static str,
    /// The field of an item that other commands take.
    id: &'static str,
}

const fn list(words: &'static str, items: &'static str, id: &'static str) -> List {
    List { words, items, id }
}

const LISTS: &[List] = &[
    list("search", "items", "execution_id"),
    list("list", "executions", "execution_id"),
    list("approvals", "items", "execution_id"),
    list("suspended", "entries", "execution_id"),
    list("steps", "items", "seq"),
    list("history", "items", "id"),
    list("stats", "items", "lane_id"),
    list("throughput", "items", "lane_id"),
    list("errors", "items", "id"),
    list("workers", "items", "worker_instance_id"),
    list("nodes", "items", "node_id"),
    list("supervision", "items", "kind"),
    list("audit", "items", "audit_id"),
    list("flow show", "members", "execution_id"),
    list("flow list", "flows", "flow_id"),
    list("bulk list", "items", "bulk_id"),
    list("schedule list", "items", "name"),
    list("budget list", "items", "budget_id"),
    list("quota list", "items", "quota_policy_id"),
    list("quota key list", "items", "key"),
    list("api-key list", "items", "name"),
];

fn find(words: &str) -> Option<&'static List> {
    LISTS.iter().find(|list| list.words == words)
}

pub(super) fn option(words: &str) -> Option<Arg> {
    let help = "The output format: a table, one JSON document, one line of JSON per item, or only the ids";
    let option = Arg::new(OUTPUT).long(OUTPUT).short('o').value_name("FORMAT").conflicts_with("json").help(help);
    find(words).map(|_| option.value_parser(["text", "json", "jsonl", "ids"]).ignore_case(true))
}

fn format(invocation: &Invocation) -> Option<String> {
    find(&invocation.words).and(invocation.text(OUTPUT)).map(|format| format.to_lowercase())
}

/// Returns true if a program reads the output, and so the errors.
pub(super) fn is_json(invocation: &Invocation) -> bool {
    format(invocation).is_some_and(|format| format.starts_with("json"))
}

/// A list with one line for each item.
#[derive(Debug)]
pub(super) struct Listing {
    list: &'static List,
    is_of_ids: bool,
}

impl Listing {
    pub fn of(invocation: &Invocation) -> Option<Self> {
        let format = format(invocation).filter(|format| ["ids", "jsonl"].contains(&format.as_str()))?;
        Some(Self { list: find(&invocation.words)?, is_of_ids: format == "ids" })
    }

    /// Turns the output of `--json` into lines.
    pub fn reshape(&self, lines: Vec<Line>) -> Result<Vec<Line>, CliError> {
        let mut shaped = Vec::new();
        for line in lines {
            match line {
                Line::Data(text) => {
                    self.split(&text, &mut shaped).map_err(|error| ClientError::Garbled(error.to_string()))?;
                }
                note @ Line::Note(_) => shaped.push(note),
            }
        }
        Ok(shaped)
    }

    /// Keeps the text of each item, because users' numbers may have more digits than a `Value`.
    fn split(&self, answer: &str, lines: &mut Vec<Line>) -> serde_json::Result<()> {
        let fields: BTreeMap<&str, &RawValue> = serde_json::from_str(answer)?;
        let field = |name| fields.get(name).map_or("null", |raw| raw.get());
        for item in serde_json::from_str::<Vec<&RawValue>>(field(self.list.items))? {
            // JSON has line breaks only between its tokens.
            lines.push(Line::Data(if self.is_of_ids { self.id(item)? } else { item.get().replace(['\n', '\r'], " ") }));
        }
        let next: Value =
            serde_json::from_str(field(if fields.contains_key("next") { "next" } else { "next_cursor" }))?;
        let option = if self.list.words == "steps" { "after" } else { "cursor" };
        let rest = match render::continuation(option, &output::plain(&next)) {
            Some(way) => Some(format!("the list is incomplete; raise --limit, or {way}")),
            None if field("more") == "true" => Some("the list is incomplete; raise --limit".to_owned()),
            None => {
                (field("is_partial") == "true").then(|| "the list is incomplete; the server truncated it".to_owned())
            }
        };
        lines.extend(rest.map(Line::Note));
        Ok(())
    }

    fn id(&self, item: &RawValue) -> serde_json::Result<String> {
        let fields: BTreeMap<&str, &RawValue> = serde_json::from_str(item.get())?;
        let id = fields.get(self.list.id).ok_or_else(|| serde::de::Error::missing_field(self.list.id))?;
        let text = output::plain(&serde_json::from_str(id.get())?);
        let execution = text.parse::<ExecutionId>().ok().filter(|_| self.list.id == "execution_id");
        Ok(execution.map_or_else(|| output::printable(&text), |id| id.plain()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shaped(words: &str, is_of_ids: bool, answer: &str) -> Vec<Line> {
        Listing { list: find(words).unwrap(), is_of_ids }.reshape(vec![Line::Data(answer.to_owned())]).unwrap()
    }

    #[test]
    fn an_item_keeps_its_digits_on_one_line_and_a_cut_list_says_so() {
        let answer = "{\"items\": [{\"seq\": 1,\n\"value\": 1e999}], \"next\": 1}";
        let rest = || Line::Note("the list is incomplete; raise --limit, or continue with --after=1".to_owned());
        assert_eq!(shaped("steps", false, answer), [Line::Data(r#"{"seq": 1, "value": 1e999}"#.to_owned()), rest()]);
        assert_eq!(shaped("steps", true, answer), [Line::Data("1".to_owned()), rest()]);
    }

    #[test]
    fn an_id_stays_on_its_line() {
        assert_eq!(shaped("quota key list", true, r#"{"items": [{"key": "a\nb"}]}"#), [Line::Data(r"a\nb".to_owned())]);
    }
}
