//! Turns templates into the text of statements.
//!
//! In a template, `@name` stands for an object in the store's schema, and `?` for the next bound value. Each text is
//! built once and cached, and each connection prepares it once.

use leasehold_backend::Obstacle;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;

/// Builds and caches the statements for one schema.
#[derive(Debug)]
pub(crate) struct Texts {
    schema: String,
    /// The texts that were built, by their template or name and a number that tells its variants apart.
    made: Mutex<HashMap<(&'static str, u32), Arc<str>>>,
}

impl Texts {
    /// Creates an empty cache for a schema.
    ///
    /// # Errors
    ///
    /// `Refused` for a name that needs quoting or is reserved. This check makes it safe to write the name into SQL.
    pub(crate) fn of(schema: &str) -> Result<Self, Obstacle> {
        let plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_';
        let starts_well = schema.bytes().next().is_some_and(|byte| byte.is_ascii_lowercase() || byte == b'_');
        if schema.len() > 63 || !starts_well || !schema.bytes().all(plain) || schema.starts_with("pg_") {
            return Err(Obstacle::new(
                format!("The schema name {schema:?} cannot be used"),
                "It must be 1 to 63 lower-case letters, digits and underscores, and must not start with a digit or pg_",
            ));
        }
        Ok(Self { schema: schema.to_owned(), made: Mutex::default() })
    }

    pub(crate) fn schema(&self) -> &str {
        &self.schema
    }

    /// Returns the text of a constant template.
    pub(crate) fn get(&self, template: &'static str) -> Arc<str> {
        self.get_or_build(template, 0, || template.to_owned())
    }

    /// Returns the text of a computed template. `name` and `number` are its key in the cache.
    pub(crate) fn get_or_build(&self, name: &'static str, number: u32, template: impl FnOnce() -> String) -> Arc<str> {
        let mut made = self.made.lock();
        let text = made.entry((name, number)).or_insert_with(|| self.qualified(&template()).into());
        Arc::clone(text)
    }

    /// Replaces `@` with the schema and numbers the placeholders, without caching the result.
    pub(crate) fn qualified(&self, template: &str) -> String {
        let mut text = String::with_capacity(template.len() + 256);
        let mut values = 0;
        for character in template.chars() {
            match character {
                '@' => {
                    text.push('"');
                    text.push_str(&self.schema);
                    text.push_str("\".");
                }
                '?' => {
                    values += 1;
                    text.push('$');
                    text.push_str(&values.to_string());
                }
                other => text.push(other),
            }
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_qualified_and_values_numbered() {
        let texts = Texts::of("one").unwrap();
        let text = texts.get("SELECT a FROM @nodes WHERE b = ? AND c = ?");
        assert_eq!(&*text, r#"SELECT a FROM "one".nodes WHERE b = $1 AND c = $2"#);
    }

    #[test]
    fn a_name_that_could_break_out_is_refused() {
        for name in ["", "a\"b", "A", "1a", "pg_temp", "a b", "a.b", "é", &"a".repeat(64)] {
            assert!(Texts::of(name).is_err(), "{name}");
        }
        for name in ["leasehold", "_a1", &"a".repeat(63)] {
            Texts::of(name).unwrap();
        }
    }
}
