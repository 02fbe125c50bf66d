//! Generates the engine's traits from the table in `leasehold-operations`, and defines `Engine` as all of them.

use crate::table_prelude::*;

/// Declares one trait for each group of rows in the table, with one method for each row. The header of
/// `runtime/operations/src/table.rs` explains the syntax that this pattern matches.
macro_rules! traits {
    ($($(#[$about:meta])+ $concern:ident: $trait:ident {$(
        $(#[$doc:meta])+ $kind:ident $name:ident($($parameter:ident: $type:ty),*) -> $outcome:ty:
            $method:ident $path:literal $($form:ident $(($($json:tt)*))?)? [$($attribute:tt)*];
    )*} $(getters {$(
        $(#[$getter_doc:meta])+ $getter:ident() -> $value:ty: GET $getter_path:literal $getter_attributes:tt;
    )*})?)*) => {
        $(
            $(#[$about])+
            #[async_trait::async_trait]
            pub trait $trait: Send + Sync {
                $($(#[$doc])+ async fn $name(&self $(, $parameter: $type)*) -> EngineResult<$outcome>;)*
                $($($(#[$getter_doc])+ fn $getter(&self) -> $value;)*)?
            }
        )*

        /// Everything an engine does.
        ///
        /// Call it, but do not implement it or its parts. A release may add methods, and none has a default body.
        pub trait Engine: Send $(+ $trait)* {}

        impl<T: ?Sized $(+ $trait)*> Engine for T {}
    };
}

leasehold_operations::operations!(traits);
