//! Implements the *derived* operations, whose trait methods are generated from the table of operations.
//!
//! Their argument and outcome types are also their JSON, so most need no code of their own.

use super::HttpEngine;
use crate::call::Call;
use leasehold_contract::{self as contract, EngineResult};
use leasehold_operations::named;

/// Sends one operation. The first four need batching or retry rules of their own, and a `feed` reads server-sent
/// events.
macro_rules! send {
    ($kind:ident write_steps $engine:ident, $row:expr, $args:ident) => {
        $engine.post_steps($args)
    };
    ($kind:ident send_message $engine:ident, $row:expr, $args:ident) => {
        $engine.post_message($args)
    };
    ($kind:ident send_to_actor $engine:ident, $row:expr, $args:ident) => {
        $engine.post_to_actor($args)
    };
    ($kind:ident finish_messages $engine:ident, $row:expr, $args:ident) => {
        $engine.post_finish($args)
    };
    (feed $name:ident $engine:ident, $row:expr, $args:ident) => {
        $engine.feed($row, $args)
    };
    ($kind:ident $name:ident $engine:ident, $row:expr, $args:ident) => {
        $engine.call(Call::with_arguments($row, &$args))
    };
}

macro_rules! implement {
    ($($(#[$about:meta])* $concern:ident: $trait:ident {
        $($(#[doc = $doc:literal])* $kind:ident $name:ident($args:ident) -> $outcome:ident:
            $method:ident $path:literal $attributes:tt;)*
    })*) => {$(
        #[leasehold_macros::async_impl]
        impl contract::$trait for HttpEngine {$(
            async fn $name(&self, args: contract::$args) -> EngineResult<contract::$outcome> {
                send!($kind $name self, const { named(stringify!($name)) }, args).await
            }
        )*}
    )*};
}

leasehold_operations::derived_operations!(implement);
