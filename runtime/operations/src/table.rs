//! The rows of the derived operations.
//!
//! One call of a macro must get all rows. So each file adds its own to those before it, and calls the next file.
//! Where several topics share one trait, the file of the last topic declares the trait around all their rows.

mod access;
mod actors;
mod budgets;
mod bulk;
mod controls;
mod events;
mod quotas;
mod retention;
mod schedules;
mod search;
mod stats;
mod steps;
mod streams;
mod upkeep;
mod workers;

/// Passes the rows of derived operations to the macro `$then`, grouped by concern and trait.
///
/// A row is `kind name(Arguments) -> Outcome: METHOD "path" [attributes];`, under its doc comment.
/// The first attribute is `needs(Scope, Subject)`.
/// `topic(name)` files a row under another name than its concern: see [`topic_name`](crate::Operation::topic_name).
/// The kind is `command` for a rule on one execution, `call` for a function of the engine, and `feed` for a call
/// that yields items over time.
/// The two types are also the request and the answer over HTTP.
/// The first line of the comment is the row's summary: one sentence.
/// The trait method, the route, the client's method and the CLI command derive from the row.
#[macro_export]
macro_rules! derived_operations {
    ($then:ident) => {
        $crate::rows_of_controls! { $then }
    };
}
