//! Lets programs tell apart the errors that share the code `invalid_input`.
//!
//! [`EngineError`] is released, so it cannot gain a field, and callers match on `Validation` without expecting a
//! wrapper. A cause therefore travels as a fixed sentence in the message, which every node and client passes on, even
//! an older one. The table below both writes and parses these sentences. They must never change, because released SDKs
//! search for them.

use super::EngineError;
use super::ValidationKind::{InvalidInput, InvalidPolicyJson};
use std::fmt::Display;

/// Generates `RefusalCause` and `ROWS` from one table, so that a variant's index is also the index of its row.
macro_rules! causes {
    ($($(#[$doc:meta])* $cause:ident $word:literal $field:literal $sentence:literal;)+) => {
        /// The exact cause of a refused argument.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        #[non_exhaustive]
        pub enum RefusalCause {
            $($(#[$doc])* $cause,)+
        }

        const ROWS: &[Row] =
            &[$(Row { cause: RefusalCause::$cause, word: $word, field: $field, sentence: $sentence },)+];
    };
}

// Each row has the variant, `fault.cause`, `fault.field` and the message.
// `{}` stands for a value. As the field, it stands for the first value.
causes! {
    /// A field of the body or the policy is misspelt, or newer than the server. The parsers write this sentence.
    UnknownField "unknown_field" "{}" "unknown field `{}`";
    /// The store has no such partition. The field is `partition_id` or `execution_id`.
    UnknownPartition "unknown_partition" "{}" "{}: partition {}, below {}";
    /// A dependency refers to a member that is not in the flow.
    UnknownMember "unknown_member" "edges" "edges[{}]: there is no node {}";
    /// The id of a flow's member belongs to another execution.
    IdTaken "id_taken" "execution_id" "execution_id: {} is taken";
    /// A different write of steps is stored under this number.
    SequenceUsed "sequence_used" "sequence" "sequence: {} was used for another write; give each a higher number";
    /// The timeout of a suspension passed more than ten minutes ago.
    TimeoutInPast "timeout_in_past" "timeout_at" "timeout_at_in_past";
    /// An attached child is replayed only through its parent.
    AttachedChild "attached_child" "execution_id" "{} is a child; replay its parent {} instead";
    /// Retention has deleted events that come after the cursor.
    CursorTooOld "cursor_too_old" "cursor"
        "cursor_too_old: events were removed up to {}; subscribe from `start` or `now`";
    /// The store was restored to a state before a cursor.
    CursorRolledBack "cursor_rolled_back" "cursor"
        "cursor_rolled_back: it is ahead of the log of this store, which was restored or has lost writes; \
         subscribe from an older cursor, `start` or `now`";
    /// The execution has completed, but its result was erased.
    ResultErased "result_erased" "execution_id" "the result of {} was erased";
}

/// The placeholder for a value in a sentence.
const VALUE: &str = "{}";

/// Ends each prefix (a *place*) that a caller puts before a sentence, as in `invalid JSON: members[2]: `.
const PLACE_END: &str = ": ";

/// The most prefixes that are skipped. It bounds the work on a message that quotes a caller's input.
const PLACES_MAX: usize = 8;

/// One line of the table.
struct Row {
    cause: RefusalCause,
    /// The name of the cause in JSON.
    word: &'static str,
    /// The argument that was rejected, or `VALUE` if the sentence's first value names it.
    field: &'static str,
    /// The message, with `VALUE` for each value.
    sentence: &'static str,
}

impl Row {
    /// Extracts the values from a text that begins with the row's sentence. Returns `None` for any other text.
    fn read<'a>(&self, text: &'a str) -> Option<Reading<'a>> {
        let mut parts = self.sentence.split(VALUE);
        let mut rest = text.strip_prefix(parts.next()?)?;
        let mut values = Vec::new();
        for part in parts {
            let (value, after) = if part.is_empty() { (rest, "") } else { rest.split_once(part)? };
            values.push(value);
            rest = after;
        }

        // A value at the start of a sentence must be one word, or it would swallow the prefixes before it.
        if self.sentence.starts_with(VALUE) && values[0].contains(' ') {
            return None;
        }
        let field = if self.field == VALUE { values[0] } else { self.field };
        Some(Reading { cause: self.cause, field, values })
    }
}

/// The parts of a refusal's sentence.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Reading<'a> {
    /// The cause.
    pub cause: RefusalCause,
    /// The refused field.
    pub field: &'a str,
    /// The values that the sentence names, in its order.
    pub values: Vec<&'a str>,
}

impl RefusalCause {
    /// Returns the word that JSON has for it.
    pub const fn as_str(self) -> &'static str {
        ROWS[self as usize].word
    }

    /// Returns the `invalid_input` with this cause. It takes one value for each that the sentence names.
    #[doc(hidden)]
    pub fn error(self, values: &[&dyn Display]) -> EngineError {
        let sentence = ROWS[self as usize].sentence;
        if cfg!(any(debug_assertions, feature = "test-checks")) {
            assert_eq!(sentence.matches(VALUE).count(), values.len(), "{sentence}");
        }
        let mut values = values.iter();
        let mut detail = String::new();
        for part in sentence.split(VALUE) {
            detail.push_str(part);
            detail.extend(values.next().map(ToString::to_string));
        }
        EngineError::invalid_input(detail)
    }

    /// Finds a known sentence in an error message. It stops at the first quote, after which a caller's own text may
    /// follow.
    #[doc(hidden)]
    pub fn read(text: &str) -> Option<Reading<'_>> {
        let unquoted = text.split(['"', '`']).next()?;
        let behind_places = unquoted.match_indices(PLACE_END).take(PLACES_MAX).map(|(at, end)| at + end.len());
        std::iter::once(0).chain(behind_places).find_map(|at| ROWS.iter().find_map(|row| row.read(&text[at..])))
    }
}

impl EngineError {
    /// Returns the exact cause of a refused argument, if it has a name.
    pub fn refusal_cause(&self) -> Option<RefusalCause> {
        self.reading().map(|reading| reading.cause)
    }

    /// Returns the field that [`Self::refusal_cause`] concerns.
    pub fn refused_field(&self) -> Option<&str> {
        self.reading().map(|reading| reading.field)
    }

    /// Returns true if the server has refused this field as unknown, as an older one does.
    pub fn is_unknown_field(&self, field: &str) -> bool {
        self.reading().is_some_and(|reading| reading.cause == RefusalCause::UnknownField && reading.field == field)
    }

    /// Returns the first value that a refusal with this cause names.
    #[doc(hidden)]
    pub fn refused_value(&self, cause: RefusalCause) -> Option<&str> {
        self.reading().filter(|reading| reading.cause == cause)?.values.first().copied()
    }

    /// Parses the message of an `invalid_input` or an `invalid_policy_json`, the only errors that carry a cause.
    fn reading(&self) -> Option<Reading<'_>> {
        match self.root() {
            Self::Validation { kind: InvalidInput | InvalidPolicyJson, detail } => RefusalCause::read(detail),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire;

    #[test]
    fn each_cause_reads_back_on_another_node_and_behind_places() {
        for row in ROWS {
            let count = row.sentence.matches(VALUE).count();
            let values: [&dyn Display; 3] = [&"{fp:1}:a", &2, &3];
            let sent = wire::encode(&row.cause.error(&values[..count])).unwrap();
            let error: EngineError = wire::decode_answer(&sent).unwrap();
            assert_eq!(error.refusal_cause(), Some(row.cause));
            assert_eq!(error.refused_field().unwrap(), row.field.replace(VALUE, "{fp:1}:a"));
            let placed = format!("members[1]: {error}");
            assert_eq!(RefusalCause::read(&placed).unwrap().values, ["{fp:1}:a", "2", "3"][..count]);
        }
    }

    #[test]
    fn the_phrases_that_released_sdks_search_stay() {
        for (error, phrase) in [
            (RefusalCause::UnknownPartition.error(&[&"partition_id", &4, &4]), "partition_id: partition"),
            (RefusalCause::SequenceUsed.error(&[&1]), "was used for another write"),
            (RefusalCause::TimeoutInPast.error(&[]), "timeout_at_in_past"),
        ] {
            assert!(error.to_string().contains(phrase), "{error}");
        }
    }

    #[test]
    fn a_quoted_or_similar_sentence_is_no_cause() {
        for detail in ["", "name: a is taken", "sequence: 1 is behind 2", r#"kind: "a: timeout_at_in_past""#] {
            assert_eq!(EngineError::invalid_input(detail).refusal_cause(), None, "{detail}");
        }
        assert_eq!(EngineError::corruption("schedule", "target", "unknown field `a`").refusal_cause(), None);
        let error = EngineError::invalid_input("unknown field `nmae`; did you mean `name`? Known: name");
        assert!(error.is_unknown_field("nmae") && !error.is_unknown_field("name"));
    }
}
