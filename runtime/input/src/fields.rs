//! Rejects the fields of a user's input that its Rust type would silently ignore, such as a misspelled option. The
//! error names the fields that are known at that place.
//!
//! `serde_ignored` reports the path of such a field, but not the names that are
//! known there. [`Probe`] obtains them from the type's own `Deserialize`, so no
//! second list of fields exists.

use crate::erased::{self, Reader};
use crate::{JsonError, shown, unknown};
use leasehold_core::error::RefusalCause;
use serde::de::value::{Error, MapDeserializer, SeqDeserializer};
use serde::de::{Error as _, IntoDeserializer, Visitor};
use serde::{Deserialize, Deserializer};
use serde_ignored::Path;
use std::cell::Cell;
use std::iter::once;

/// One step from a value to a value inside it.
enum Step {
    Key(String),
    Index(usize),
}

/// Lists the keys and indexes that lead from the root to `path`.
fn steps(path: &Path<'_>) -> Vec<Step> {
    let (parent, step) = match path {
        Path::Root => return Vec::new(),
        Path::Seq { parent, index } => (parent, Some(Step::Index(*index))),
        Path::Map { parent, key } => (parent, Some(Step::Key(key.clone()))),
        Path::Some { parent } | Path::NewtypeStruct { parent } | Path::NewtypeVariant { parent } => (parent, None),
    };
    steps(parent).into_iter().chain(step).collect()
}

/// Formats a path for an error, as in `members[2].policy`.
fn spelled(steps: &[Step]) -> String {
    let parts = steps.iter().enumerate().map(|(position, step)| match step {
        Step::Key(key) if position == 0 => crate::shown(key),
        Step::Key(key) => format!(".{}", crate::shown(key)),
        Step::Index(index) => format!("[{index}]"),
    });
    parts.collect()
}

/// Deserializes `T` and refuses the first field that it does not know. `what` is the error's word for a field.
///
/// Names in `ignored` pass at the top level. The inner result is the deserializer's own.
///
/// # Errors
///
/// The outer error describes the unknown field, with the path of its object. It takes precedence over the
/// deserializer's error, because a mistyped field is also a missing one.
pub fn known_fields<'de, T: Deserialize<'de>, D: Deserializer<'de>>(
    deserializer: D,
    what: &str,
    ignored: &[&str],
) -> Result<Result<T, D::Error>, JsonError> {
    let mut place = None;
    let read = check(deserializer, what, ignored, &mut erased::into(&mut place))?;
    Ok(read.map(|()| erased::filled(place)))
}

/// Does the work of [`known_fields`]. `reader` hides the target type, so that this is not compiled for each type.
pub(crate) fn check<'de, D: Deserializer<'de>>(
    deserializer: D,
    what: &str,
    ignored: &[&str],
    reader: &mut Reader<'_, 'de>,
) -> Result<Result<(), D::Error>, JsonError> {
    let mut first = None;
    let mut note = |path: Path<'_>| {
        if let (None, Path::Map { parent, key }) = (&first, path)
            && !(ignored.contains(&key.as_str()) && steps(parent).is_empty())
        {
            first = Some((steps(parent), key));
        }
    };
    let read = erased::read(serde_ignored::Deserializer::new(deserializer, &mut note), reader);
    first.map_or(Ok(read), |(path, name)| Err(refuse(&path, what, &name, reader)))
}

/// Builds the error for the unknown field `name` in the object at `path`.
fn refuse(path: &[Step], what: &str, name: &str, reader: &mut Reader<'_, '_>) -> JsonError {
    let known = Cell::new(&[][..]);
    // The probe has no values to offer, so it always ends in an error.
    drop(erased::read(Probe { path, known: &known }, reader));
    let message = unknown(what, name, known.get()).0;
    let refused = Some(Box::new(RefusalCause::UnknownField.of(shown(name))));
    JsonError { path: spelled(path), message, line: 0, column: 0, is_syntax: false, refused }
}

/// A fake deserializer that leads a type along `path`, and records the field names that the struct at its end declares
/// to `deserialize_struct`.
struct Probe<'a> {
    path: &'a [Step],
    known: &'a Cell<&'static [&'static str]>,
}

impl IntoDeserializer<'_> for Probe<'_> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

impl<'de> Deserializer<'de> for Probe<'_> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let (step, path) = self.path.split_first().ok_or_else(|| Error::custom("end of the path"))?;
        let inner = Self { path, ..self };
        match step {
            Step::Key(key) => visitor.visit_map(MapDeserializer::new(once((key.as_str(), inner)))),
            Step::Index(_) => visitor.visit_seq(SeqDeserializer::new(once(inner))),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_some(self)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        if self.path.is_empty() {
            self.known.set(fields);
        }
        self.deserialize_any(visitor)
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf unit unit_struct
        seq tuple tuple_struct map enum identifier ignored_any
    }
}
