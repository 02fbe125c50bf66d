//! Reads the filter of the list: the terms that people type, and the query that they become.

use crate::prelude::*;
use crate::typed_time::past;
use leasehold_contract::{BulkFilter, SearchExecutions};
use leasehold_core::ids::{BudgetId, LaneId, QuotaPolicyId};
use leasehold_core::search::IGNORE_CASE;
use leasehold_core::time::Rfc3339;

/// For each filter term: the name that people type, its URL parameter, and a hint.
pub(super) const TERMS: [(&str, &str, &str); 17] = [
    ("text", "text", "Words in the payload, tags, kind or error"),
    ("state", "state", "One or more states"),
    ("lane", "lane", "One or more lanes"),
    ("kind", "kind", "One or more kinds"),
    ("tag", "tag", "A key, key=value or *=value"),
    ("error", "error", "Text in the error"),
    ("waits_for", "waits_for", "The cause of a wait"),
    ("since", "since", "2h, 13:20 or 2027-01-05"),
    ("until", "until", "2h, 13:20 or 2027-01-05"),
    ("payload", "payload", "Text in the payload"),
    ("namespace", "in", "A namespace"),
    ("id", "id", "A part of the id"),
    ("flow", "flow_id", "The id of a flow"),
    ("budget", "budget", "The name or id of a budget"),
    ("quota", "quota", "The name or id of a quota policy"),
    ("slot_of", "slot_of", "Holds a slot of this quota policy"),
    ("held", "held", "true: held by an operator"),
];

/// The URL parameters that a bulk job supports.
pub(super) const BULK_PARAMETERS: [&str; 10] =
    ["state", "lane", "kind", "tag", "error", "since", "until", "namespace", "in", "flow_id"];

/// The conditions of a list.
pub(super) struct Filter {
    /// The conditions that the engine checks.
    pub search: SearchExecutions,
    /// Free text, and parts of the payload and of the id, as they were typed. The page checks these itself.
    pub text: Option<String>,
    pub payload: Option<String>,
    pub id: Option<String>,
}

impl Filter {
    /// Returns true if the filter has several lanes or kinds. A bulk job would treat such a list as one name.
    pub fn has_list(&self) -> bool {
        let names = [self.search.lane.as_ref().map(LaneId::as_str), self.search.kind.as_deref()];
        names.into_iter().flatten().any(|name| name.contains(','))
    }

    pub fn read(cx: &Cx) -> EngineResult<Self> {
        let query = &cx.query;
        // Refuse a parameter that occurs twice with different values.
        for (_, word, _) in TERMS {
            if let Some(pair) = query.all(word).windows(2).find(|pair| pair[0] != pair[1]) {
                return Err(repeated(word, pair[0], pair[1]));
            }
        }

        // Leading and trailing spaces can be part of a kind, a tag or an error, so these are not trimmed.
        let exact = |name| query.raw(name).filter(|part| !part.trim().is_empty()).map(str::to_owned);
        let text = |name| query.get(name).map(str::to_owned);
        let time = |name| query.get(name).map(|text| past(cx, name, text).map(Rfc3339)).transpose();
        let search = BulkFilter {
            state: text("state"),
            lane: query.parse("lane")?,
            kind: exact("kind"),
            namespace: query.parse("in")?.or_else(|| cx.namespace.clone()),
            tag: exact("tag"),
            flow_id: query.parse("flow_id")?,
            error: exact("error"),
            since: time("since")?,
            until: time("until")?,
            cursor: text("cursor"),
            limit: None,
        };
        // Called only to validate the conditions.
        search.filter()?;

        // Add the conditions that a search supports, but a bulk job does not.
        let mut search = SearchExecutions::from(search);
        search.budget = query.read("budget", BudgetId::resolve)?;
        search.quota = query.read("quota", QuotaPolicyId::resolve)?;
        search.slot_of = query.read("slot_of", QuotaPolicyId::resolve)?;
        search.held = query.parse("held")?.unwrap_or(false);
        search.waits_for = text("waits_for");

        Ok(Self { search, text: text("text"), payload: text("payload"), id: text("id") })
    }
}

/// Returns the error for a term with two values. Dropping either would widen the list, and any bulk change to it.
pub(super) fn repeated(word: &str, first: &str, second: &str) -> EngineError {
    let name = TERMS.iter().find(|term| term.1 == word).map_or(word, |term| term.0);
    let [first, second] = [first, second].map(|value| leasehold_input::shown(value.trim_start_matches(IGNORE_CASE)));
    let further =
        if ["state", "lane", "kind"].contains(&name) { ", or join them with a comma to get both" } else { "" };
    EngineError::invalid_input(format!(
        "the filter {name} can only be used once, but got `{first}` and `{second}`; remove one{further}"
    ))
}

/// A filter as typed: its terms with their URL parameters, and the remaining text.
pub(super) struct Typed {
    pub terms: Vec<(&'static str, String)>,
    pub rest: String,
}

/// Splits `lane:mail error:"no route" refused`. A word before a colon that names no term is text.
pub(super) fn split(text: &str) -> Typed {
    // Split at spaces outside quotes. Pasted text may have curly quotes or a byte order mark.
    let mut words = Vec::new();
    let mut word = String::new();
    let mut is_quoted = false;
    for sign in text.chars().filter(|sign| *sign != '\u{feff}').chain([' ']) {
        match sign {
            '"' | '“' | '”' => is_quoted = !is_quoted,
            _ if sign.is_whitespace() && !is_quoted => words.push(std::mem::take(&mut word)),
            _ => word.push(sign),
        }
    }
    words.push(word.trim_end().to_owned());

    // Sort the words into terms and free text.
    let mut words = words.into_iter().filter(|word| !word.is_empty());
    let mut terms = Vec::new();
    let mut rest = Vec::new();
    while let Some(word) = words.next() {
        let known = |name: &str| TERMS.iter().find(|term| term.0.eq_ignore_ascii_case(name) || term.1 == name);
        match word.split_once(':').and_then(|(name, value)| Some((known(name)?.1, value))) {
            // In `lane: mail`, the value is the next word.
            Some((name, "")) => terms.extend(words.next().map(|value| (name, value))),
            Some((name, value)) => terms.push((name, value.to_owned())),
            None => rest.push(word),
        }
    }
    Typed { terms, rest: rest.join(" ") }
}
