//! Generates the implementations of the engine's traits for `HttpEngine`, with one method for each operation.
//!
//! The operations are the rows of `runtime/operations/src/table.rs`. That file's header explains a row's syntax and its
//! *form*, which says how the arguments and the outcome map to JSON.

use super::HttpEngine;
use crate::call::Call;
use leasehold_contract::table_prelude::*;
use leasehold_operations::{Operation, named};
#[cfg_attr(not(test), expect(clippy::wildcard_imports, reason = "the rows name these types"))]
use leasehold_wire::*;
use serde::Serialize;
use std::convert::Infallible;

/// Expands to the body of one method. Each rule of this macro handles one form.
macro_rules! send {
    // No form: the arguments and the outcome are serialised as they are.
    ($engine:ident, ; feed $concern:ident::$name:ident($args:ident)) => {
        $engine.feed(const { named(stringify!($name)) }, $args).await
    };
    ($engine:ident, ; $kind:ident $concern:ident::$name:ident($args:ident)) => {
        $engine.call(Call::with_arguments(const { named(stringify!($name)) }, &$args)).await
    };

    // `json` and `lookup`: they are converted to and from the types of `leasehold-wire`.
    ($engine:ident, json($request:ty, $answer:ty); $kind:ident $concern:ident::$name:ident($($parameter:ident),*)) => {{
        #[allow(unused_parens, reason = "one parameter is no tuple")]
        let call = converted::<$request, _>(const { named(stringify!($name)) }, ($($parameter),*))?;
        outcome($engine.call::<$answer>(call).await?)
    }};
    ($engine:ident, json($answer:ty); $kind:ident $concern:ident::$name:ident($($parameter:ident),*)) => {
        outcome($engine.call::<$answer>(call!($name $(, $parameter)*)).await?)
    };
    ($engine:ident, lookup($answer:ty, $entity:ident);
        $kind:ident $concern:ident::$name:ident($($parameter:ident),*)
    ) => {
        $engine.call::<Option<$answer>>(call!($name $(, $parameter)*).optional()).await?.map(outcome).transpose()
    };

    // `by_hand`, `sent_by_hand` and `like`: a hand-written function sends the call, such as `leases::claim`.
    ($engine:ident, $form:ident $(($other:ident))?; $kind:ident $concern:ident::$name:ident($($parameter:ident),*)) => {
        super::$concern::$name($engine $(, $parameter)*).await
    };
}

/// Receives the whole table, and implements one trait for each group of rows.
macro_rules! implement {
    ($($(#[$about:meta])+ $concern:ident: $trait:ident {$(
        $(#[$doc:meta])+ $kind:ident $name:ident($($parameter:ident: $type:ty),*) -> $outcome:ty:
            $method:ident $path:literal $($form:ident $(($($json:tt)*))?)? [$($attribute:tt)*];
    )*} $(getters {$(
        $(#[$getter_doc:meta])+ $getter:ident() -> $value:ty: GET $getter_path:literal $getter_attributes:tt;
    )*})?)*) => {$(
        #[leasehold_macros::async_impl]
        impl $trait for HttpEngine {
            $(async fn $name(&self $(, $parameter: $type)*) -> EngineResult<$outcome> {
                send!(self, $($form $(($($json)*))?)?; $kind $concern::$name($($parameter),*))
            })*

            $($(fn $getter(&self) -> $value {
                super::$concern::$getter(self)
            })*)?
        }
    )*};
}

leasehold_operations::operations!(implement);

/// Builds the call whose query or body is the wire type `R`.
fn converted<R: Request<P> + Serialize, P>(row: &Operation, parameters: P) -> EngineResult<Call> {
    let mut path = Vec::new();
    let request = R::write(parameters, &mut path)?;
    let call = Call::new(row, &path.iter().map(|text| text as _).collect::<Vec<_>>());
    Ok(if row.has_no_body() { call.query(&request) } else { call.json(&request) })
}

/// Converts an answer to its operation's outcome, with `From` or with `TryFrom`.
fn outcome<A, O: TryFrom<A, Error: ConversionError>>(answer: A) -> EngineResult<O> {
    O::try_from(answer).map_err(ConversionError::into_engine_error)
}

/// Lets `outcome` accept both conversions that can fail and those that cannot.
trait ConversionError {
    fn into_engine_error(self) -> EngineError;
}

impl ConversionError for EngineError {
    fn into_engine_error(self) -> EngineError {
        self
    }
}

impl ConversionError for Infallible {
    fn into_engine_error(self) -> EngineError {
        match self {}
    }
}
