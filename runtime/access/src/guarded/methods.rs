//! Implements the engine's traits for [`Guarded`], with one method for each row of the table of operations.
//!
//! That table is in `runtime/operations`. Each generated method collects the call's [`Name`]s, which are the ids, lanes
//! and limits in its arguments, has them checked, and then makes the call.

use super::subject::Name;
use super::{Guarded, names, row};
use leasehold_contract::table_prelude::*;
use serde_json::json;

/// Lists the [`Name`]s of a call, from the attributes of its row and the names of its parameters.
macro_rules! names {
    // The first attribute gives the row's *subject*: the kind of thing that the operation acts on.
    ([needs($scope:ident, $subject:ident) $($rest:tt)*] $parameters:tt) => { names!($subject [$($rest)*] $parameters) };

    // Look for names among the attributes.
    ($subject:ident [names($($name:ident $values:tt),*) $($rest:tt)*] $parameters:tt) => {
        vec![$(Name::$name $values),*]
    };
    ($subject:ident [names_from($list:ident $values:tt) $($rest:tt)*] $parameters:tt) => { names::$list $values };
    ($subject:ident [$other:tt $($rest:tt)*] $parameters:tt) => { names!($subject [$($rest)*] $parameters) };

    // If no attribute lists the names, the subject says which argument to check.
    (Execution [] ($first:ident $($others:ident)*)) => { vec![Name::Execution(id!(execution_id, $first, $first))] };
    (Flow [] ($first:ident $($others:ident)*)) => { vec![Name::Flow(id!(flow_id, $first, $first))] };
    (Lease [] ($args:ident)) => {
        vec![Name::Lease { id: $args.execution_id, checked_lease: Some($args.fence.lease_id) }]
    };
    (Lane [] ($args:ident)) => { vec![Name::Lane($args.lane_id.clone())] };
    (Filter [] ($args:ident)) => { vec![Name::Namespace(&mut $args.namespace)] };
    (Worker [] ($args:ident)) => { vec![Name::Namespace(&mut $args.namespace)] };
    (Server [] $parameters:tt) => { Vec::new() };
    (Nothing [] $parameters:tt) => { Vec::new() };
    ($subject:ident [] $parameters:tt) => {
        compile_error!(concat!("this row with the subject `", stringify!($subject), "` needs `names(..)`"))
    };
}

/// Borrows an id: the given field if the parameter is called `args`, and otherwise the parameter itself.
///
/// The parameter is passed twice: once to match its name against `args`, and once to use the variable.
macro_rules! id {
    ($field:ident, args, $args:ident) => {
        &mut $args.$field
    };
    ($field:ident, $other:ident, $id:ident) => {
        &mut $id
    };
}

/// Generates the trait implementations from the whole table of operations.
macro_rules! implement {
    ($($(#[$about:meta])+ $concern:ident: $trait:ident {$(
        $(#[$doc:meta])+ $kind:ident $name:ident($($parameter:ident: $type:ty),*) -> $outcome:ty:
            $method:ident $path:literal $($form:ident $(($($json:tt)*))?)? [$($attribute:tt)*];
    )*} $(getters {$(
        $(#[$getter_doc:meta])+ $getter:ident() -> $value:ty: GET $getter_path:literal $getter_attributes:tt;
    )*})?)*) => {$(
        #[leasehold_macros::async_impl]
        impl $trait for Guarded {
            $(async fn $name(&self $(, $parameter: $type)*) -> EngineResult<$outcome> {
                $(#[allow(unused_mut, reason = "only some names are changed")] let mut $parameter = $parameter;)*
                let names = names!([$($attribute)*] ($($parameter)*));
                let call = self.0.enter(const { row(stringify!($name)) }, names).await?;
                let mut answer = self.0.$name($($parameter),*).await;
                call.leave(answer.as_mut().err()).await;
                answer
            })*

            $($(fn $getter(&self) -> $value {
                self.0.$getter()
            })*)?
        }
    )*};
}

leasehold_operations::operations!(implement);
