//! `--output`: prints the items of a list as ids or as lines of JSON.

use crate::error::CliError;
use crate::output::{self, Line};
use crate::refusal::ClientError;
use crate::{ClientCommand, render};
use clap::{Args, ValueEnum};
use leasehold_core::ids::ExecutionId;
use serde_json::Value;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

#[derive(Args, Clone, Copy, Debug)]
#[group(skip)]
pub(crate) struct Output {
    /// The output format: a table, one JSON document, one line of JSON per item, or only the ids.
    #[arg(long, short, value_name = "FORMAT", ignore_case = true, conflicts_with = "json")]
    output: Option<Format>,
}

impl Output {
    /// Returns the way to print a list if `--output` is given.
    pub fn of(self, list: List) -> Option<Listing> {
        self.output.map(|format| Listing { list, format })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Format {
    Text,
    Json,
    Jsonl,
    Ids,
}

/// Describes where a command's JSON output has its list, and how to get the next page.
#[derive(Clone, Copy, Debug)]
pub(crate) struct List {
    /// The field that holds the items.
    pub items: &'static str,
    /// The field of an item that `-o ids` prints.
    pub id: &'static str,
    /// The option that continues the list.
    pub option: &'static str,
}

impl List {
    /// Describes the usual layout, `items` with `--cursor`, for items that have their id in the field `id`.
    pub const fn by(id: &'static str) -> Self {
        Self { items: "items", id, option: "cursor" }
    }
}

/// A list in the format that was asked for.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Listing {
    list: List,
    format: Format,
}

/// Runs a command once. For a format with one line for each item, it runs with `--json` and its output is split.
pub(super) async fn run(command: &mut ClientCommand, listing: Option<Listing>) -> Result<(), CliError> {
    let Some(listing) = listing.filter(|listing| matches!(listing.format, Format::Jsonl | Format::Ids)) else {
        return command.dispatch().await;
    };

    let as_json = std::mem::replace(&mut command.connection().json, true);
    let (lines, ended) = output::collected(command.dispatch()).await;
    command.connection().json = as_json;

    let lines = if ended.is_ok() { listing.reshape(lines)? } else { lines };
    lines.iter().for_each(Line::write);
    ended
}

impl Listing {
    /// Returns true if the output is JSON, in which case errors are printed as JSON too.
    pub const fn is_json(self) -> bool {
        matches!(self.format, Format::Json | Format::Jsonl)
    }

    /// Turns the output of `--json` into lines.
    fn reshape(&self, lines: Vec<Line>) -> Result<Vec<Line>, CliError> {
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

    /// Adds a line for each item of `answer`, and a note if the list is incomplete. Items are copied as text, because
    /// parsing them into a `Value` could round users' numbers.
    fn split(&self, answer: &str, lines: &mut Vec<Line>) -> serde_json::Result<()> {
        let fields: BTreeMap<&str, &RawValue> = serde_json::from_str(answer)?;
        let field = |name| fields.get(name).map_or("null", |raw| raw.get());
        for item in serde_json::from_str::<Vec<&RawValue>>(field(self.list.items))? {
            lines.push(Line::Data(match self.format {
                Format::Ids => self.id(item)?,
                // JSON has line breaks only between its tokens.
                _ => item.get().replace(['\n', '\r'], " "),
            }));
        }

        let next: Value = serde_json::from_str(field("next"))?;
        let rest = match render::continuation(self.list.option, &output::plain(&next)) {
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

    fn shaped(list: List, format: Format, answer: &str) -> Vec<Line> {
        Listing { list, format }.reshape(vec![Line::Data(answer.to_owned())]).unwrap()
    }

    #[test]
    fn an_item_keeps_its_digits_on_one_line_and_a_cut_list_says_so() {
        let steps = List { option: "after", ..List::by("seq") };
        let answer = "{\"items\": [{\"seq\": 1,\n\"value\": 1e999}], \"next\": 1}";
        let rest = || Line::Note("the list is incomplete; raise --limit, or continue with --after=1".to_owned());
        assert_eq!(
            shaped(steps, Format::Jsonl, answer),
            [Line::Data(r#"{"seq": 1, "value": 1e999}"#.to_owned()), rest()]
        );
        assert_eq!(shaped(steps, Format::Ids, answer), [Line::Data("1".to_owned()), rest()]);
    }

    #[test]
    fn an_id_stays_on_its_line() {
        assert_eq!(
            shaped(List::by("key"), Format::Ids, r#"{"items": [{"key": "a\nb"}]}"#),
            [Line::Data(r"a\nb".to_owned())]
        );
    }
}
