//! Checks the conditions that the engine cannot: free text, and parts of the payload and of the id. All ignore case.
//!
//! Free text matches if each of its words occurs in the kind, the tags, the error or the payload. So `Ann Smith` also
//! finds a payload with separate fields for the two names. It also matches as a whole, in the error or the id.

use super::filter::Filter;
use crate::prelude::*;
use leasehold_contract::FoundExecution;
use leasehold_core::envelope;
use leasehold_core::ids::ExecutionId;
use leasehold_core::search::{IGNORE_CASE, SearchCursor};
use std::collections::BTreeSet;

/// Shorter free text is not looked for in ids, where it would match by chance.
const ID_PART_MIN: usize = 8;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    Match,
    Mismatch,
    /// The payload would decide, but it is encrypted or in object storage.
    Unreadable,
}

/// The conditions of one search. Texts are in upper case, because some letters have two forms in lower case.
pub(super) struct Matcher<'a> {
    cx: &'a Cx,
    filter: &'a Filter,
    words: Vec<String>,
    payload: Option<String>,
}

pub(super) fn place(row: &FoundExecution) -> SearchCursor {
    SearchCursor(row.ended_at.unwrap_or(row.created_at).0, row.execution_id)
}

impl<'a> Matcher<'a> {
    pub fn new(cx: &'a Cx, filter: &'a Filter) -> Self {
        // A pasted address has punctuation that a payload with several fields lacks: `Smith, Ann <ann@shop.test>`.
        let word = |word: &str| {
            let bare = word.trim_matches([',', ';', ':', '.', '<', '>', '(', ')', '\'']);
            if bare.is_empty() { word } else { bare }.to_uppercase()
        };
        let words = filter.text.iter().flat_map(|text| text.split_whitespace()).map(word).collect();
        Self { cx, filter, words, payload: filter.payload.as_deref().map(str::to_uppercase) }
    }

    /// Returns true if the engine's results need no further check.
    pub const fn is_empty(&self) -> bool {
        self.filter.text.is_none() && self.filter.payload.is_none() && self.filter.id.is_none()
    }

    /// Returns the executions among `rows` whose error or its category contains the free text.
    ///
    /// A row has only the start of the error, so this asks the engine.
    pub async fn with_error(&self, rows: &[FoundExecution]) -> EngineResult<BTreeSet<ExecutionId>> {
        let mut ids = BTreeSet::new();
        let places = || rows.iter().filter(|row| row.error.is_some()).map(place);
        let (Some(text), Some(oldest), Some(newest)) = (&self.filter.text, places().min(), places().max()) else {
            return Ok(ids);
        };

        let mut args = self.filter.search.clone();
        args.error = Some(format!("{IGNORE_CASE}{text}"));
        args.since = Some(leasehold_core::time::Rfc3339(oldest.0));
        args.cursor = Some(SearchCursor::behind(newest.0).to_string());
        args.limit = Some(1000);
        // No error can contain a text that the engine refuses, such as a very long one.
        if args.bulk_filter().filter().is_err() {
            return Ok(ids);
        }
        while args.cursor.as_deref().map(str::parse::<SearchCursor>).transpose()?.is_some_and(|at| at > oldest) {
            let page = self.cx.engine.search_executions(args.clone()).await?;
            ids.extend(page.items.iter().map(|row| row.execution_id));
            args.cursor = page.next;
        }
        Ok(ids)
    }

    /// Judges a row, and reads its payload only if that can change the verdict.
    pub async fn judge(&self, row: &FoundExecution, with_error: &BTreeSet<ExecutionId>) -> EngineResult<Verdict> {
        let is_in_id = |part: &str| row.id.contains(&part.to_lowercase());
        if !self.filter.id.as_deref().is_none_or(is_in_id) {
            return Ok(Verdict::Mismatch);
        }

        // Collect what only the payload could still supply.
        let mut missing: Vec<_> = self.payload.iter().collect();
        let is_named = self.filter.text.as_deref().is_some_and(|text| text.len() >= ID_PART_MIN && is_in_id(text));
        if !is_named && !with_error.contains(&row.execution_id) {
            let tags = row.tags.iter().map(|(key, value)| format!("{key}={value}"));
            let texts: Vec<_> = tags.chain([row.kind.clone()]).chain(row.error.clone()).collect();
            let shown = texts.join(" ").to_uppercase();
            missing.extend(self.words.iter().filter(|word| !shown.contains(*word)));
        }
        if missing.is_empty() {
            return Ok(Verdict::Match);
        }
        if !self.cx.has(Scope::Payloads) {
            return Ok(Verdict::Mismatch);
        }

        let payload = match self.cx.engine.read_execution_context(row.execution_id).await {
            Ok(context) => context.input_payload,
            // Retention has removed the execution since the search.
            Err(error) if error.root().code() == "invalid_input" => return Ok(Verdict::Mismatch),
            Err(error) => return Err(error),
        };
        if envelope::parse(&payload).is_some_and(|(codec, _)| codec != "plain") {
            return Ok(Verdict::Unreadable);
        }
        let text = leasehold_input::unescaped(&String::from_utf8_lossy(&payload)).to_uppercase();
        Ok(if missing.iter().all(|part| text.contains(*part)) { Verdict::Match } else { Verdict::Mismatch })
    }
}
