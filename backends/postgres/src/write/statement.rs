//! Builds the commit statement from the [ownership check](super::head), the [sections](super::sections) that write the
//! tables, and the final checks.
//!
//! The text depends on which sections have rows, and on whether those rows are passed as arrays or, in a small batch,
//! as plain values. A [`Shape`] identifies one such variant. `shapes.rs` limits the number of variants in use.
//!
//! The SQL functions `damaged` and `exists_already` raise an error, which is how a check fails the statement.
//!
//! The server runs a data-modifying `WITH` query when it is first read, and unread ones at the end. The final `SELECT`
//! reads the ownership check first. If that did not advance the committer's row in `heads`, the statement fails before
//! touching another row.

use super::head::{ADVANCE, Advance};
use super::rows::{EncodedExecution, Rows};
use super::sections::{FEW, SECTIONS, Section};
use super::values::{KEYS, bind_new};
use crate::binds::Binds;
use crate::form::Form;
use crate::lookup::row_of;
use leasehold_backend::StoreResult;
use leasehold_backend::sql::rows::InPartition;

/// The key that determines the statement's text. Its bits, from the lowest:
///
/// * Bits 0 to 22 are set for the sections that have rows.
/// * In a small batch, bits 23 to 28 hold the row counts of the three sections that can then have several rows.
/// * Bits 29 and 30 are set for each [`DuplicateCheck`] that is needed.
/// * Bit 31 is [`SMALL`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Shape(u32);

/// The bit for a small batch, whose rows are passed as plain values instead of arrays.
const SMALL: u32 = 1 << 31;

/// The bit offset of the row counts. Each is [`COUNT_BITS`] wide, and holds the number of rows minus one.
const COUNTS_OFFSET: usize = 23;
const COUNT_BITS: usize = 2;
const _: () =
    assert!(SECTIONS.len() <= COUNTS_OFFSET && FEW == 1 << COUNT_BITS, "each section has a bit below the numbers");

/// The SQL for the index key of an execution's required capabilities. `group_key` shortens a long text. It is called
/// only for those, because a call costs more than the rest of the column.
pub(super) const GROUP: &str =
    "CASE WHEN length(x.requirements) <= 500 THEN x.requirements ELSE @group_key(x.requirements) END";

/// A check that the new executions of `table` do not exist in the `other` table. No unique index spans both.
struct DuplicateCheck {
    /// Its bit in a [`Shape`], set if the batch has new executions. A row that only moves between the tables is not
    /// new.
    bit: u32,
    table: &'static str,
    other: &'static str,
    rows: fn(&Rows) -> &[InPartition<EncodedExecution>],
}

static DUPLICATE_CHECKS: [DuplicateCheck; 2] = [
    DuplicateCheck { bit: 1 << 30, table: "executions", other: "executions_done", rows: |rows| &rows.hot.inserted },
    DuplicateCheck { bit: 1 << 29, table: "executions_done", other: "executions", rows: |rows| &rows.done.inserted },
];

impl DuplicateCheck {
    /// Returns the number of new executions that the batch inserts into `table`.
    fn count(&self, rows: &Rows) -> usize {
        (self.rows)(rows).iter().filter(|(_, row)| row.is_new).count()
    }
}

impl Shape {
    /// Returns the narrowest shape that can write these rows.
    pub(super) fn of(rows: &Rows) -> Self {
        let section = |(at, section): (usize, &Section)| u32::from((section.count)(rows) > 0) << at;
        let check = |check: &DuplicateCheck| if check.count(rows) > 0 { check.bit } else { 0 };
        let section_bits: u32 = SECTIONS.iter().enumerate().map(section).sum();
        let check_bits: u32 = DUPLICATE_CHECKS.iter().map(check).sum();

        let is_small = SECTIONS.iter().all(|section| (section.count)(rows) <= section.few)
            && DUPLICATE_CHECKS.iter().all(|check| check.count(rows) <= 1);
        if !is_small {
            return Self(section_bits | check_bits);
        }

        let count = |(position, section): (usize, &Section)| {
            ((section.count)(rows).saturating_sub(1) as u32) << (COUNTS_OFFSET + position * COUNT_BITS)
        };
        let counts: u32 = SECTIONS.iter().filter(|section| section.few > 1).enumerate().map(count).sum();
        Self(section_bits | check_bits | counts | SMALL)
    }

    /// Returns the shape that takes the rows of both, as arrays.
    pub(super) fn with(self, other: Self) -> Self {
        let duplicate_checks: u32 = DUPLICATE_CHECKS.iter().map(|check| check.bit).sum();
        // Keep the bits of the sections and the checks. Drop `SMALL` and the row counts.
        Self((self.0 | other.0) & (((1 << COUNTS_OFFSET) - 1) | duplicate_checks))
    }

    /// Returns the shape as a number, under which its text is cached.
    pub(super) const fn number(self) -> u32 {
        self.0
    }

    const fn has(self, bit: u32) -> bool {
        self.0 & bit != 0
    }

    const fn form(self) -> Form {
        if self.has(SMALL) { Form::One } else { Form::Many }
    }

    fn sections(self) -> impl Iterator<Item = &'static Section> {
        SECTIONS.iter().enumerate().filter(move |(at, _)| self.has(1 << at)).map(|(_, section)| section)
    }

    /// Returns the `WITH` queries with their names: one for each section, or one for each row in a small batch.
    fn changes(self) -> impl Iterator<Item = (String, &'static Section)> {
        let several = SECTIONS.iter().filter(|section| section.few > 1);
        let positions: Vec<_> = several.enumerate().map(|(position, section)| (section.name, position)).collect();
        self.sections().flat_map(move |section| {
            let position = positions.iter().find(|(name, _)| *name == section.name).map(|(_, position)| *position);
            // The rows beyond the first, which the shape stores in this section's two bits.
            let stored_count = |position| self.0 >> (COUNTS_OFFSET + position * COUNT_BITS) & (FEW as u32 - 1);
            let extra_rows = if self.has(SMALL) { position.map_or(0, stored_count) } else { 0 };
            (0..=extra_rows).map(move |row| (format!("{}_{row}", section.name), section))
        })
    }

    fn duplicate_checks(self) -> impl Iterator<Item = &'static DuplicateCheck> {
        DUPLICATE_CHECKS.iter().filter(move |check| self.has(check.bit))
    }

    /// Returns the statement's template. The statement fails if the head does not advance, or if one of the checks
    /// fails.
    pub(super) fn template(self) -> String {
        let change = |(name, section): (String, &Section)| {
            let text = section.change.replace("{x}", &self.form().rows(&section.takes.concat()));
            format!("{name} AS ({})", text.replace("{group}", GROUP))
        };
        let changes: Vec<_> = std::iter::once(ADVANCE.to_owned()).chain(self.changes().map(change)).collect();
        let checks: Vec<_> = std::iter::once("true".to_owned()).chain(self.checks()).collect();
        format!(
            "WITH {} SELECT CASE WHEN EXISTS (SELECT FROM head) THEN {} ELSE @damaged('nodes', 0, 1) END",
            changes.join(", "),
            checks.join(" AND ")
        )
    }

    /// Returns the checks that follow the head. Each is true or fails the statement.
    fn checks(self) -> impl Iterator<Item = String> {
        let finds_all_rows = move |(name, section): (String, &'static Section)| {
            let table = section.finds?;
            Some(match self.form() {
                Form::One => format!("(EXISTS (SELECT FROM {name}) OR @damaged('{table}', 0, 1))"),
                Form::Many => format!(
                    "(SELECT f.found = f.known OR @damaged('{table}', f.found, f.known) \
                     FROM (SELECT count(*) AS found, ?::int8 AS known FROM {name}) AS f)"
                ),
            })
        };
        let has_no_duplicates = move |DuplicateCheck { table, other, .. }: &DuplicateCheck| {
            let rows = self.form().rows(KEYS);
            let exists = row_of!("{table}", "true", "x.partition", "x.id").replace("{table}", other);
            format!("(SELECT count(*) = 0 OR @exists_already('{table}', count(*)) FROM {rows} WHERE {exists})")
        };
        self.changes().filter_map(finds_all_rows).chain(self.duplicate_checks().map(has_no_duplicates))
    }

    /// Binds the values in the order of the template: the head, the sections, their expected row counts and the new
    /// ids.
    pub(super) fn bind(self, advance: &Advance<'_>, rows: &Rows, binds: &mut Binds) -> StoreResult<()> {
        advance.bind(binds)?;

        let form = self.form();
        for section in self.sections() {
            let count = (section.count)(rows);
            // A small batch has one query for each row. Otherwise one query takes all rows.
            let (queries, rows_each) = if form == Form::One { (count, 1) } else { (1, count) };
            for from in 0..queries {
                form.bind(binds, |binds| (section.bind)(rows, from..from + rows_each, binds));
            }
        }

        if form == Form::Many {
            for section in self.sections().filter(|section| section.finds.is_some()) {
                binds.int((section.count)(rows) as i64);
            }
        }

        for check in self.duplicate_checks() {
            form.bind(binds, |binds| bind_new((check.rows)(rows), binds));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use leasehold_backend::Batch;
    use leasehold_backend::sql::rows::CommonRows;
    use leasehold_core::ids::NodeId;
    use leasehold_core::partition::Partition;
    use std::collections::BTreeSet;
    use uuid::Uuid;

    fn kept(deleted: usize, inbox: usize) -> Rows {
        let common = CommonRows {
            deleted_kept: vec![(Partition::flow(0), vec![1]); deleted],
            inbox: (0..inbox).map(|number| (Partition::flow(0), number as i64)).collect(),
            ..CommonRows::default()
        };
        Rows { common, ..Rows::default() }
    }

    #[test]
    fn only_few_rows_take_the_small_forms() {
        let small = |rows: &Rows| Shape::of(rows).has(SMALL);
        assert!(small(&kept(0, 0)));
        assert!(small(&kept(4, 1)));
        assert!(!small(&kept(5, 1)), "more than few");
        assert!(!small(&kept(4, 2)), "more than one");
    }

    #[test]
    fn a_late_shape_shares_a_statement_until_the_next_period() {
        let shapes = crate::write::Shapes::default();
        let late = Shape(SMALL | 1);
        assert!((1..=32).map(Shape).all(|early| shapes.choose(early) == early));
        assert!((33..20_000).all(|_| shapes.choose(late) == Shape(1)));
        assert_eq!(shapes.choose(late), late);
    }

    #[test]
    fn a_shape_takes_as_many_values_as_it_binds() {
        let batch = Batch { node: NodeId::from_uuid(Uuid::nil()), seq: 0, parts: Vec::new() };
        for (deleted, inbox) in [(0, 0), (1, 0), (0, 1), (4, 1), (5, 1), (4, 2)] {
            let refused = BTreeSet::new();
            let rows = kept(deleted, inbox);
            let advance =
                Advance { committer: 0, batch: &batch, refused: &refused, fence: 1, reached: [1; _], causes: &[] };
            for shape in [Shape::of(&rows), Shape::of(&rows).with(Shape(u32::MAX))] {
                let mut binds = Binds::default();
                shape.bind(&advance, &rows, &mut binds).unwrap();
                let arguments = binds.finish().unwrap();
                let taken = shape.template().matches('?').count();
                assert_eq!(sqlx::Arguments::len(&arguments), taken, "{deleted} {inbox}");
            }
        }
    }
}
