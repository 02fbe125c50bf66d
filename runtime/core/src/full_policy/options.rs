//! Defines [`Policy`], and the table from which its plain options are parsed, printed, copied and compared.

use super::duplicates::Duplicates;
use crate::error::EngineError;
use crate::hook::Hook;
use crate::ids::{LaneId, QuotaPolicyId};
use crate::mailbox::MailboxPolicy;
use crate::policy::{ExecutionPolicy, Members};
use crate::record::{Execution, Extension, Extensions, Tag};
use crate::time::TimestampMs;
use crate::trace::TraceContext;
use serde_json::{Value, json};
use std::sync::Arc;

/// The subject of an option, which decides where it applies.
#[derive(Clone, Copy, PartialEq, Eq)]
enum About {
    /// The work. The option is shown, is kept by a copy, and is compared with that of a duplicate.
    Work,
    /// A date. It is only shown, because it changes from one try of a submit to the next, and may be past in a copy.
    Date,
    /// The request that created the execution. It is neither shown, copied nor compared.
    Request,
}

/// The value of an option as the extension with this tag.
#[derive(bincode::Encode, bincode::Decode)]
struct Tagged<const TAG: u16, T>(T);

impl<const TAG: u16, T: bincode::Encode + bincode::Decode<()>> Extension for Tagged<TAG, T> {
    const TAG: u16 = TAG;
}

/// Defines `Policy`. A row is `name: Type, About;`, where the name is also that of the JSON field.
///
/// With `in Tag` before the semicolon, the value is stored under that tag, and a replayed parent updates it in an
/// adopted child. Without it, `stored.rs` and `adopt.rs` must handle the option.
macro_rules! options {
    ($($(#[$doc:meta])* $name:ident: $type:ty, $about:ident $(in $tag:ident)?;)*) => {
        /// All options of an execution.
        #[derive(Clone, Debug, Default)]
        pub struct Policy {
            /// The retries, time limits, budgets and routing. `None` if no policy was given, or only a trace context.
            pub(crate) base: Option<ExecutionPolicy>,
            /// The task that starts if the execution fails or expires.
            pub(crate) after_failure: Option<Hook>,
            /// The mailbox that the execution joins.
            pub(crate) mailbox: Option<MailboxPolicy>,
            /// The options of the idempotency key. A create reads them first, to find a duplicate before it checks the
            /// rest.
            pub(crate) duplicates: Duplicates,
            /// The creation time of the ancestor that named the group, which a parent passes to its children. A cancel
            /// of the group applies only if it is not earlier than this time.
            pub(crate) group_since: Option<TimestampMs>,
            /// The shared lanes that the caller may use, if its API key is confined to one namespace. The server's
            /// permission check sets it.
            pub(crate) confined: Option<Vec<LaneId>>,
            $($(#[$doc])* pub(crate) $name: Option<$type>,)*
        }

        impl Policy {
            /// The names of the JSON fields that a caller may set beside those of [`ExecutionPolicy`].
            pub const FURTHER_FIELDS: &[&str] = &[
                "after_failure", "mailbox", "spread",
                "on_duplicate", "debounce_max_ms", "debounce_waits", "keep_key", "submit_token",
                $(stringify!($name),)*
            ];

            /// Parses the options of the table.
            pub(super) fn parse_options(members: &Members<'_>) -> Result<Self, EngineError> {
                Ok(Self { $($name: members.get(stringify!($name))?,)* ..Self::default() })
            }

            /// Returns the JSON of the options of the table that a reader sees.
            pub(super) fn shown_options(&self) -> impl Iterator<Item = (&'static str, Value)> {
                [$((About::$about != About::Request).then(|| (stringify!($name), json!(self.$name))),)*]
                    .into_iter()
                    .flatten()
            }

            /// Returns a policy with only the options of the table that describe the work.
            pub(super) fn work_options(&self) -> Self {
                Self {
                    $($name: if About::$about == About::Work { self.$name.clone() } else { None },)*
                    ..Self::default()
                }
            }

            /// Returns the name of each compared option of the table, with true if both policies have the same value.
            pub(super) fn compare_options(&self, other: &Self) -> impl Iterator<Item = (&'static str, bool)> {
                [$((About::$about == About::Work).then(|| (stringify!($name), self.$name == other.$name)),)*]
                    .into_iter()
                    .flatten()
            }

            /// Reads the options that have a tag from a record.
            pub(super) fn load_tagged(execution: &Execution) -> Result<Self, EngineError> {
                Ok(Self {
                    $($($name: execution.extension::<Tagged<{ Tag::$tag as u16 }, $type>>()?.map(|value| value.0),)?)*
                    ..Self::default()
                })
            }

            /// Writes the options that have a tag, and removes those that are unset.
            pub(super) fn store_tagged(&self, extensions: &mut Extensions) -> Result<(), EngineError> {
                $($(extensions.keep(self.$name.clone().map(Tagged::<{ Tag::$tag as u16 }, $type>).as_ref())?;)?)*
                Ok(())
            }
        }
    };
}

options! {
    /// The quota policy that must admit each claim.
    quota_policy_id: QuotaPolicyId, Work;
    /// The key, such as a customer, to which the quota policy applies its limits separately.
    quota_key: Arc<str>, Work;
    /// The key, such as a customer, that takes turns with the other keys in a fair lane.
    fair_key: Arc<str>, Work in FairKey;
    /// The name under which one call can cancel this execution together with others.
    group: String, Work;
    /// The time for which the execution is kept after it finishes, instead of the lane's retention rule.
    retention_ms: u64, Work;
    /// The time after it becomes due within which the execution must start, or else it expires.
    start_within_ms: u64, Work;
    /// In a request, the caller's date. When read from a record, the start deadline that is in force.
    start_by: TimestampMs, Date;
    /// The span that submitted the execution.
    trace_context: TraceContext, Request;
}
