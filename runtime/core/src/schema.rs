//! Describes the types that JSON carries as text, for the OpenAPI document.

use utoipa::openapi::{ObjectBuilder, RefOr, Schema, Type};

/// Returns the schema of a string with this description.
pub(crate) fn text(description: &str) -> RefOr<Schema> {
    ObjectBuilder::new().schema_type(Type::String).description(Some(description)).into()
}

/// Returns the schema of a string that is one of these words.
pub(crate) fn one_of(words: &[&str]) -> RefOr<Schema> {
    ObjectBuilder::new().schema_type(Type::String).enum_values(Some(words.iter().copied())).into()
}

/// Implements `ToSchema` with one of the functions above.
macro_rules! described {
    ($name:ident, $form:ident($argument:expr)) => {
        impl utoipa::PartialSchema for $name {
            fn schema() -> utoipa::openapi::RefOr<utoipa::openapi::Schema> {
                crate::schema::$form($argument)
            }
        }

        impl utoipa::ToSchema for $name {}
    };
}

pub(crate) use described;
