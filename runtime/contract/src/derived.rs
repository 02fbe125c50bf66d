//! Generates the traits of the *derived* operations from the table in `leasehold-operations`, and defines `Engine` as
//! all traits together.

pub use crate::actors::*;
pub use crate::api_keys::*;
pub use crate::audit::*;
use crate::erase::{EraseExecutions, ExecutionsErased};
pub use crate::error_groups::*;
pub use crate::groups::*;
pub use crate::lookups::*;
use crate::method::method;
pub use crate::nodes::*;
pub use crate::quota_keys::*;
pub use crate::replays::*;
pub use crate::schedules::*;
pub use crate::steps::*;
pub use crate::supervision::*;
pub use crate::tasks::*;
pub use crate::throughput::*;
use crate::{Executions, Flows, Leases, Maintenance, Operator, Reads, Suspension, Work};

/// Re-exports the argument and outcome types of a `command` row from the core. Other rows define theirs in this crate.
macro_rules! types {
    (command $name:ident $args:ident $outcome:ident) => {
        pub use leasehold_core::command::{$args, $outcome};
    };
    ($other:ident $name:ident $args:ident $outcome:ident) => {};
}

/// Declares one trait for each concern of the table, with one method for each row.
macro_rules! traits {
    ($($(#[$about:meta])* $concern:ident: $trait:ident {
        $($(#[doc = $doc:literal])* $kind:ident $name:ident($args:ident) -> $outcome:ident:
            $method:ident $path:literal $attributes:tt;)*
    })*) => {$(
        pub use crate::$concern::*;
        $(types!($kind $name $args $outcome);)*

        $(#[$about])*
        pub trait $trait: Send + Sync {$(
            method! { $(#[doc = $doc])* $name($args) -> $outcome }
        )*}
    )*
        /// Everything an engine does.
        pub trait Engine: Executions + Leases + Suspension + Flows + Reads + Maintenance + Work + Operator
            $(+ $trait)* {}

        impl<T> Engine for T where
            T: Executions + Leases + Suspension + Flows + Reads + Maintenance + Work + Operator $(+ $trait)* + ?Sized
        {}
    };
}

leasehold_operations::derived_operations!(traits);
