//! Builds and caches the SQL of multi-row statements and of recurring small commits.
//!
//! Each multi-row statement exists in only a few sizes, so that prepared statements are reused. The row count
//! is rounded up to the next size. Surplus rows are bound to `NULL`, and the statement skips them.

use std::collections::HashMap;
use std::fmt::Write;
use std::sync::Arc;

/// The most rows one statement takes. Seventeen columns of them stay well
/// below SQLite's limit of 32,766 values.
pub(crate) const ROWS_MAX: usize = 128;

/// A statement for a set of rows: `head`, the rows, `tail`.
#[derive(Debug)]
pub(crate) struct Shape {
    /// Its name, unique in this crate.
    pub(crate) name: &'static str,
    /// The SQL before the rows.
    pub(crate) head: &'static str,
    /// Number of values per row.
    pub(crate) columns: usize,
    /// The SQL after the rows.
    pub(crate) tail: &'static str,
}

/// The size that takes `rows` rows: exact while small, then within an eighth.
pub(crate) fn size_for(rows: usize) -> usize {
    match rows {
        0..=16 => rows.max(1),
        17..=64 => rows.next_multiple_of(8),
        _ => rows.next_multiple_of(16).min(ROWS_MAX),
    }
}

impl Shape {
    /// The text for exactly so many rows, followed by `suffix`.
    pub(crate) fn text(&self, rows: usize, suffix: &str) -> Arc<str> {
        let row = format!("({})", vec!["?"; self.columns].join(","));
        let mut text = String::with_capacity(self.head.len() + self.tail.len() + rows * (row.len() + 1) + suffix.len());
        text.push_str(self.head);
        for index in 0..rows {
            if index > 0 {
                text.push(',');
            }
            text.push_str(&row);
        }
        text.push_str(self.tail);
        text.push_str(suffix);
        text.into()
    }
}

/// Texts made so far.
#[derive(Debug, Default)]
pub(crate) struct Texts(HashMap<(&'static str, usize, &'static str), Arc<str>>);

impl Texts {
    /// The text of a shape for so many rows, followed by `suffix`.
    pub(crate) fn get(&mut self, shape: &Shape, rows: usize, suffix: &'static str) -> Arc<str> {
        let text = self.0.entry((shape.name, rows, suffix)).or_insert_with(|| shape.text(rows, suffix));
        Arc::clone(text)
    }
}

/// Maximum number of kinds of small commits that are tracked.
const KINDS_MAX: usize = 64;

/// Number of commits of one kind that justify preparing a program for it.
const COMMON: u32 = 3;

/// The kind of a small commit: its number of parts, then the number of rows for each statement.
pub(crate) type Kind = Vec<usize>;

/// SQL for commits that repeat, prepared once per connection.
#[derive(Debug, Default)]
pub(crate) struct Wholes {
    kinds: HashMap<Kind, Whole>,
    clock: u64,
    /// Programs made so far, and those nobody needs any more.
    made: u64,
    left: Vec<u64>,
}

#[derive(Debug, Default)]
struct Whole {
    /// The program's number, and the text that runs it.
    program: Option<(u64, Arc<str>)>,
    times: u32,
    used: u64,
}

impl Wholes {
    /// Notes that a commit of this kind has come; whether the kind is common.
    pub(crate) fn note(&mut self, kind: &Kind) -> bool {
        self.clock += 1;
        if !self.kinds.contains_key(kind) {
            self.make_room();
        }
        let whole = self.kinds.entry(kind.clone()).or_default();
        whole.used = self.clock;
        whole.times = whole.times.saturating_add(1);
        whole.times >= COMMON
    }

    /// Returns the SQL that runs the kind's program, if it has one.
    pub(crate) fn text(&self, kind: &Kind) -> Option<Arc<str>> {
        Some(Arc::clone(&self.kinds.get(kind)?.program.as_ref()?.1))
    }

    /// Returns the SQL that creates a program from `statements`, and the SQL that runs it with the same
    /// parameters. The first also drops unused programs.
    pub(crate) fn program(&mut self, kind: Kind, statements: &str) -> (String, Arc<str>) {
        self.made += 1;
        let number = self.made;
        let mut text = String::new();
        for left in self.left.drain(..) {
            let _ = write!(text, "DROP VIEW IF EXISTS temp.whole_{left}; ");
        }
        let mut pieces = statements.split('?');
        let mut body = pieces.next().unwrap_or_default().to_owned();
        let mut values = 0;
        for piece in pieces {
            values += 1;
            // The sign keeps the column's name out of what is made of it.
            let _ = write!(body, "+new.c{values}{piece}");
        }
        let list = |item: &dyn Fn(usize) -> String| (1..=values).map(item).collect::<Vec<_>>().join(",");
        let (names, nothing) = (list(&|value| format!("c{value}")), list(&|_| "NULL".to_owned()));
        let _ = write!(
            text,
            "CREATE TEMP VIEW whole_{number} ({names}) AS SELECT {nothing}; \
             CREATE TEMP TRIGGER run_whole_{number} INSTEAD OF INSERT ON whole_{number} BEGIN {body}; END"
        );
        let marks = list(&|_| "?".to_owned());
        let run: Arc<str> = format!("INSERT INTO temp.whole_{number} VALUES ({marks})").into();
        self.kinds.entry(kind).or_default().program = Some((number, Arc::clone(&run)));
        (text, run)
    }

    /// Forgets the kind that has not come for the longest time.
    fn make_room(&mut self) {
        if self.kinds.len() < KINDS_MAX {
            return;
        }
        let oldest = self.kinds.iter().min_by_key(|(_, whole)| whole.used).map(|(kind, _)| kind.clone());
        if let Some(oldest) = oldest {
            self.forget(&oldest);
        }
    }

    /// Forgets a kind and its program.
    pub(crate) fn forget(&mut self, kind: &Kind) {
        let program = self.kinds.remove(kind).and_then(|whole| whole.program);
        self.left.extend(program.map(|(number, _)| number));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kind_gets_its_text_once_it_keeps_coming() {
        let mut wholes = Wholes::default();
        let kind = vec![1, 2];
        let seen: Vec<_> = (0..4).map(|_| wholes.note(&kind)).collect();
        assert_eq!(seen, [false, false, true, true]);
        assert_eq!(wholes.text(&kind), None);
        let (program, run) = wholes.program(kind.clone(), "DELETE FROM a WHERE b = ? AND c = ?");
        assert_eq!(
            program,
            "CREATE TEMP VIEW whole_1 (c1,c2) AS SELECT NULL,NULL; \
             CREATE TEMP TRIGGER run_whole_1 INSTEAD OF INSERT ON whole_1 \
             BEGIN DELETE FROM a WHERE b = +new.c1 AND c = +new.c2; END"
        );
        assert_eq!(&*run, "INSERT INTO temp.whole_1 VALUES (?,?)");
        assert_eq!(wholes.text(&kind), Some(run));
    }

    #[test]
    fn a_bounded_number_of_kinds_is_remembered_the_latest_ones() {
        let mut wholes = Wholes::default();
        for _ in 0..COMMON {
            wholes.note(&vec![0]);
        }
        for kind in 1..1000 {
            wholes.note(&vec![kind]);
            assert!(wholes.note(&vec![0]), "what keeps coming is forgotten");
        }
        assert_eq!(wholes.kinds.len(), KINDS_MAX);
    }

    #[test]
    fn the_program_of_a_forgotten_kind_goes_with_the_next_that_is_made() {
        let mut wholes = Wholes::default();
        wholes.note(&vec![0]);
        wholes.program(vec![0], "a = ?");
        for kind in 1..=KINDS_MAX {
            wholes.note(&vec![kind]);
        }
        let drops = |wholes: &mut Wholes| {
            wholes.program(vec![1], "a = ?").0.matches("DROP VIEW IF EXISTS temp.whole_1;").count()
        };
        assert_eq!([drops(&mut wholes), drops(&mut wholes)], [1, 0]);
    }
}
