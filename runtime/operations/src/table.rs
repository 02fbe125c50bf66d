//! The rows of the derived operations.
//!
//! One call of a macro must get all rows. So each file adds its own to those before it, and calls the next file.
//! Where several topics share one trait, the file of the last topic declares the trait around all their rows.
//!
//! Rows are grouped as `concern: Trait { rows }`, where the concern is their area of the API and the trait gets their
//! methods. A row is `kind name(Arguments) -> Outcome: METHOD "path" [attributes];`, as `derived_operations!` explains.
//!
//! The attribute `needs(Scope, Subject)` gives the scope that an API key must have, and the thing that the call acts
//! on. The subject `Server` means all namespaces at once, so a key that is confined to one is refused. The other
//! attributes are builder methods of `Operation`, and are documented there. The common ones are:
//!
//! * `grows`: it adds data, so a full store refuses it.
//! * `reads`: it changes no record, although its method is not `GET`.
//! * `repeatable`: a caller may send the same arguments again after an unknown outcome.
//! * `issues_key`: its response contains the secret of an API key.
//! * `at_address`: its route has a body, and also takes a mailbox's `key` and `namespace` in the query.
//! * `cli("words")`: the name of its CLI command.
//! * `topic(name)`: it is listed under this name instead of its concern.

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
