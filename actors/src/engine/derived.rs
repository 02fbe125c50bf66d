//! Implements the engine's traits from the table in `runtime/operations`.
//!
//! Each row of the table describes one operation. The rows are grouped by *concern*, and each concern is one trait.
//!
//! * A row of the kind `command` goes straight to its execution's partition.
//! * Any other row calls the function of the same name in a module of `services`. That module is named after the row's
//!   concern, unless the attribute `topic(..)` names another.

use super::EngineHandle;
// Each topic of the table of operations, under its name there.
use crate::services::limits::{budgets, quotas};
use crate::services::workers::tasks;
use crate::services::{
    access, actors, bulk, erase, events, groups, lanes as controls, live_actors, retention, schedules,
    search as looking, stats, steps, streams, upkeep, workers,
};
use leasehold_backend::urgency;
use leasehold_contract::table_prelude::*;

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

macro_rules! implement_trait {
    // The services implement these traits themselves. Many of their methods are hot, and get no span of their own.
    (executions $($rest:tt)*) => {};
    (leases $($rest:tt)*) => {};
    (suspension $($rest:tt)*) => {};
    (flows $($rest:tt)*) => {};
    (reads $($rest:tt)*) => {};
    (operator $($rest:tt)*) => {};
    (work $($rest:tt)*) => {};
    (maintenance $($rest:tt)*) => {};

    ($concern:ident $trait:ident {$(
        $(#[$doc:meta])+ $kind:ident $name:ident($args:ident: $type:ty) -> $outcome:ty:
            $method:ident $path:literal $($form:ident)? [$($attribute:tt)*];
    )*}) => {
        #[leasehold_macros::async_impl]
        impl $trait for EngineHandle {$(
            async fn $name(&self, $args: $type) -> EngineResult<$outcome> {
                call!($kind [$($attribute)*] $concern $name, self, $args).await
            }
        )*}
    };
}

macro_rules! implement {
    ($($(#[$about:meta])+ $concern:ident: $trait:ident $rows:tt $(getters $getters:tt)?)*) => {
        $(implement_trait!($concern $trait $rows);)*
    };
}

leasehold_operations::operations!(implement);
