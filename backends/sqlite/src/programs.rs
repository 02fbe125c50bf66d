//! Tracks which kinds of small commits recur, and builds a *program* for each.
//!
//! A program is a temporary trigger that contains all statements of a commit. One `INSERT` into its view runs them all.
//! `write::whole` explains why and when it is used. Programs belong to one connection.
//!
//! Sending each statement to SQLite's thread separately is a large share of a small commit's cost. Creating a program
//! has a cost too, so only a kind that recurs gets one.

use std::collections::HashMap;
use std::fmt::Write;
use std::sync::Arc;

/// Maximum number of kinds of small commits that are tracked.
const KINDS_MAX: usize = 64;

/// Number of commits of one kind that justify preparing a program for it.
const COMMON: u32 = 3;

/// The kind of a small commit: its number of parts, then the number of rows for each statement.
pub(crate) type Kind = Vec<usize>;

/// The recent kinds of small commits, and their programs.
#[derive(Debug, Default)]
pub(crate) struct Programs {
    kinds: HashMap<Kind, KindState>,
    /// The number of small commits so far.
    commits: u64,
    /// The number of programs created so far, which numbers their views.
    created: u64,
    /// The programs of forgotten kinds, which are dropped when the next one is created.
    unused: Vec<u64>,
}

#[derive(Debug, Default)]
struct KindState {
    /// The program's number, and the text that runs it.
    program: Option<(u64, Arc<str>)>,
    /// The number of commits of this kind.
    times: u32,
    /// The value of [`Programs::commits`] at its latest commit.
    last_seen: u64,
}

impl Programs {
    /// Counts a commit of this kind. Returns true if the kind is common enough for a program.
    pub(crate) fn note(&mut self, kind: &Kind) -> bool {
        self.commits += 1;
        if !self.kinds.contains_key(kind) {
            self.make_room();
        }
        let state = self.kinds.entry(kind.clone()).or_default();
        state.last_seen = self.commits;
        state.times = state.times.saturating_add(1);
        state.times >= COMMON
    }

    /// Returns the SQL that runs the kind's program, if it has one.
    pub(crate) fn text(&self, kind: &Kind) -> Option<Arc<str>> {
        Some(Arc::clone(&self.kinds.get(kind)?.program.as_ref()?.1))
    }

    /// Returns the SQL that creates a program from `statements`, and the SQL that runs it with the same
    /// parameters. The first also drops unused programs.
    pub(crate) fn program(&mut self, kind: Kind, statements: &str) -> (String, Arc<str>) {
        self.created += 1;
        let number = self.created;
        let mut text = String::new();
        for unused in self.unused.drain(..) {
            let _ = write!(text, "DROP VIEW IF EXISTS temp.whole_{unused}; ");
        }

        // In the trigger, each placeholder becomes a column of the inserted row.
        let mut pieces = statements.split('?');
        let mut body = pieces.next().unwrap_or_default().to_owned();
        let mut values = 0;
        for piece in pieces {
            values += 1;
            // The unary plus keeps the column's name from becoming the name of a result column.
            let _ = write!(body, "+new.c{values}{piece}");
        }

        let list = |item: &dyn Fn(usize) -> String| (1..=values).map(item).collect::<Vec<_>>().join(",");
        let names = list(&|value| format!("c{value}"));
        let nothing = list(&|_| "NULL".to_owned());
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

    /// Forgets the least recently seen kind if the limit is reached.
    fn make_room(&mut self) {
        if self.kinds.len() < KINDS_MAX {
            return;
        }
        let oldest = self.kinds.iter().min_by_key(|(_, state)| state.last_seen).map(|(kind, _)| kind.clone());
        if let Some(oldest) = oldest {
            self.forget(&oldest);
        }
    }

    /// Forgets a kind and its program.
    pub(crate) fn forget(&mut self, kind: &Kind) {
        let program = self.kinds.remove(kind).and_then(|state| state.program);
        self.unused.extend(program.map(|(number, _)| number));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kind_gets_its_text_once_it_keeps_coming() {
        let mut programs = Programs::default();
        let kind = vec![1, 2];
        let seen: Vec<_> = (0..4).map(|_| programs.note(&kind)).collect();
        assert_eq!(seen, [false, false, true, true]);
        assert_eq!(programs.text(&kind), None);
        let (program, run) = programs.program(kind.clone(), "DELETE FROM a WHERE b = ? AND c = ?");
        assert_eq!(
            program,
            "CREATE TEMP VIEW whole_1 (c1,c2) AS SELECT NULL,NULL; \
             CREATE TEMP TRIGGER run_whole_1 INSTEAD OF INSERT ON whole_1 \
             BEGIN DELETE FROM a WHERE b = +new.c1 AND c = +new.c2; END"
        );
        assert_eq!(&*run, "INSERT INTO temp.whole_1 VALUES (?,?)");
        assert_eq!(programs.text(&kind), Some(run));
    }

    #[test]
    fn a_bounded_number_of_kinds_is_remembered_the_latest_ones() {
        let mut programs = Programs::default();
        for _ in 0..COMMON {
            programs.note(&vec![0]);
        }
        for kind in 1..1000 {
            programs.note(&vec![kind]);
            assert!(programs.note(&vec![0]), "what keeps coming is forgotten");
        }
        assert_eq!(programs.kinds.len(), KINDS_MAX);
    }

    #[test]
    fn the_program_of_a_forgotten_kind_goes_with_the_next_that_is_made() {
        let mut programs = Programs::default();
        programs.note(&vec![0]);
        programs.program(vec![0], "a = ?");
        for kind in 1..=KINDS_MAX {
            programs.note(&vec![kind]);
        }
        let drops = |programs: &mut Programs| {
            programs.program(vec![1], "a = ?").0.matches("DROP VIEW IF EXISTS temp.whole_1;").count()
        };
        assert_eq!([drops(&mut programs), drops(&mut programs)], [1, 0]);
    }
}
