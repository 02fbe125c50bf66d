//! Implements the engine's traits from the table in `runtime/operations`.
//!
//! The operations there are *derived*: their trait methods, routes and CLI commands are generated from a row. A row of
//! the kind `command` goes straight to its execution's partition. Any other row calls the function of the same name in
//! the service for its topic.
//!
//! `EngineHandle` thus gets each new operation without any code here. In the macros, `$concern` is the row's topic. The
//! attribute `topic(..)` names another service for a single row.

use super::EngineHandle;
// Each topic of the table of operations, under its name there.
use crate::services::limits::{budgets, quotas};
use crate::services::workers::tasks;
use crate::services::{
    access, actors, bulk, erase, events, groups, lanes as controls, retention, schedules, search as looking, stats,
    steps, streams, upkeep, workers,
};
use leasehold_backend::urgency;
use leasehold_contract::{self as contract, EngineResult};

/// Expands to the body of one method. The four rules handle a `command`, apply the attribute `topic(..)`, skip any
/// other attribute, and finally call the service.
macro_rules! call {
    (command $attributes:tt $concern:ident $name:ident, $engine:ident, $args:ident) => {
        $engine.submit($args.execution_id, $args)
    };
    ($kind:ident [topic($topic:ident) $($others:tt)*] $concern:ident $($call:tt)*) => {
        call!($kind [] $topic $($call)*)
    };
    ($kind:ident [$other:tt $($others:tt)*] $($call:tt)*) => {
        call!($kind [$($others)*] $($call)*)
    };
    ($kind:ident [] $topic:ident $name:ident, $engine:ident, $args:ident) => {
        // Under overload, the reads of an operation that the table marks as needed are not rejected.
        tracing::Instrument::instrument(
            urgency::needed_if(
                const { leasehold_operations::named(stringify!($name)) }.is_needed(),
                $topic::$name($engine, $args),
            ),
            tracing::debug_span!("engine", op = stringify!($name)),
        )
    };
}

/// Implements each trait of the table for `EngineHandle`.
macro_rules! implement {
    ($($(#[$about:meta])* $concern:ident: $trait:ident {
        $($(#[doc = $doc:literal])* $kind:ident $name:ident($args:ident) -> $outcome:ident:
            $method:ident $path:literal $attributes:tt;)*
    })*) => {$(
        #[leasehold_macros::async_impl]
        impl contract::$trait for EngineHandle {$(
            async fn $name(&self, args: contract::$args) -> EngineResult<contract::$outcome> {
                call!($kind $attributes $concern $name, self, args).await
            }
        )*}
    )*};
}

leasehold_operations::derived_operations!(implement);
