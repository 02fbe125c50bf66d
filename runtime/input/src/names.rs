//! Finds the known name that a mistyped one most likely means.

use crate::InputError;

/// The most characters of a user's text that an error message quotes.
const SHOWN_MAX: usize = 64;

/// Field names from other job queues, each group with the path of the matching Leasehold field.
const SYNONYMS: [(&[&str], &str); 8] = [
    (&["retries", "retry", "maxretries", "attempts", "maxattempts"], "policy.retry_policy.max_retries"),
    (&["backoff"], "policy.retry_policy.backoff"),
    (&["timeout", "timeoutms", "attempttimeoutms"], "policy.timeout_policy.attempt_timeout_ms"),
    (&["runat", "scheduledat", "eta"], "delay_until"),
    (&["queue"], "lane"),
    (&["args", "data", "body", "input", "params"], "payload"),
    (&["output"], "result"),
    (&["error"], "failure_reason"),
];

/// Shortens a user's text and escapes its control characters, for a message.
pub fn shown(text: &str) -> String {
    let mut shown: String = text.chars().take(SHOWN_MAX).flat_map(char::escape_debug).collect();
    if text.chars().nth(SHOWN_MAX).is_some() {
        shown.push('…');
    }
    shown
}

/// Drops case and separators.
fn folded(name: &str) -> String {
    name.chars().filter(|c| c.is_alphanumeric()).take(2 * SHOWN_MAX).flat_map(char::to_lowercase).collect()
}

/// Returns the known name closest to `given`, if any is close.
///
/// A name that differs by a typo is preferred to one that shares a word. Matching is loose, so use it for hints only.
pub fn nearest<'a>(given: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let given = folded(given);
    let rank = |name: &'a str| {
        let candidate = folded(name);
        let distance = strsim::osa_distance(&given, &candidate);
        let is_typo = distance <= (given.len() / 3).min(3);
        let words = name.split(|c: char| !c.is_alphanumeric()).map(folded);
        let shared: usize = words.filter(|word| word.len() > 2 && given.contains(word)).map(|word| word.len()).sum();
        let is_close = is_typo || shared > 0 || strsim::jaro_winkler(&given, &candidate) > 0.85;
        // Lower ranks win: typos first, then names that share more letters of whole words, then the edit distance.
        is_close.then_some(((!is_typo, if is_typo { 0 } else { usize::MAX - shared }, distance), name))
    };
    known.into_iter().filter_map(rank).min_by_key(|(rank, _)| *rank).map(|(_, name)| name)
}

/// Looks `given` up in `SYNONYMS`, and returns the field's path from its first segment that is in `known`.
///
/// For example, `retries` gives `retry_policy.max_retries` inside a policy, where `retry_policy` is known.
fn synonym(given: &str, known: &[&str]) -> Option<&'static str> {
    let given = folded(given);
    let (_, path) = SYNONYMS.iter().find(|(words, _)| words.contains(&given.as_str()))?;
    std::iter::successors(Some(*path), |path| Some(path.split_once('.')?.1))
        .find(|path| path.split('.').next().is_some_and(|first| known.contains(&first)))
}

/// Returns the error for an unknown name. It suggests the nearest known name, and lists all of them.
pub fn unknown(what: &str, given: &str, known: &[&str]) -> InputError {
    let refused = format!("unknown {what} `{}`", shown(given));
    InputError(match synonym(given, known).or_else(|| nearest(given, known.iter().copied())) {
        Some(name) => format!("{refused}; did you mean `{name}`? Known: {}", known.join(", ")),
        None if known.is_empty() => format!("{refused}; leave it out"),
        None => format!("{refused}. Known: {}", known.join(", ")),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const KNOWN: [&str; 7] = ["kind", "lane", "lane_id", "delay_until", "idempotency_key", "policy", "priority"];

    #[test]
    fn typos_case_and_shared_words_lead_to_the_name() {
        for (given, expected) in [
            ("knid", Some("kind")),
            ("laneId", Some("lane_id")),
            ("Idempotency-Key", Some("idempotency_key")),
            ("key", Some("idempotency_key")),
            ("delay_ms", Some("delay_until")),
            ("prio", Some("priority")),
            ("colour", None),
            ("", None),
        ] {
            assert_eq!(nearest(given, KNOWN), expected, "{given}");
        }
    }

    #[test]
    fn a_word_of_another_queue_leads_to_its_place() {
        assert!(unknown("field", "retries", &KNOWN).0.contains("`policy.retry_policy.max_retries`"));
        assert!(unknown("field", "attempts", &["max_retries"]).0.contains("`max_retries`"));
        assert_eq!(unknown("field", "retries", &["kind"]).0, "unknown field `retries`. Known: kind");
    }

    #[test]
    fn a_long_name_with_line_breaks_makes_one_short_line() {
        let message = unknown("field", &"a\n".repeat(100_000), &[]).0;
        assert!(message.len() < 200 && !message.contains('\n'), "{message}");
    }
}
