//! Declares the traits of the derived operations, and exports their types.

macro_rules! types {
    (command $name:ident $args:ident $outcome:ident) => {
        pub use leasehold_core::command::{$args, $outcome};
    };
    (query $name:ident $args:ident $outcome:ident) => {
        pub use crate::$name::*;
    };
}

macro_rules! traits {
    ($($(#[$about:meta])* $concern:ident: $trait:ident {
        $($(#[doc = $doc:literal])* $kind:ident $name:ident($args:ident) -> $outcome:ident:
            $method:ident $path:literal $attributes:tt;)*
    })*) => {$(
        $(types!($kind $name $args $outcome);)*

        $(#[$about])*
        #[async_trait::async_trait]
        pub trait $trait: Send + Sync {$(
            $(#[doc = $doc])*
            async fn $name(&self, args: $args) -> crate::EngineResult<$outcome>;
        )*}
    )*};
}

leasehold_operations::derived_operations!(traits);
