//! Bounds the number of different commit statements.
//!
//! A *shape* is the combination of [sections](super::sections) that a batch needs, and mixed work has many hundreds of
//! them. The server plans each one for each connection, and keeps some 400 KB for it. So only the first shapes of a
//! period get their own statement, and the frequent ones are likely to be among them. Any other uses a wider statement,
//! and passes empty arrays to the sections that it does not need.

use super::statement::Shape;
use parking_lot::Mutex;

/// The most shapes with a statement of their own.
const OWN_MAX: usize = 32;

/// The number of commits after which the shapes are chosen again, because the workload changes.
const PERIOD: u32 = 20_000;

/// The shapes that a store sends.
#[derive(Default)]
pub(crate) struct Shapes(Mutex<Period>);

/// The shapes that were sent since the last reset, which comes every [`PERIOD`] commits.
#[derive(Default)]
struct Period {
    commits: u32,
    /// The shapes in the order of their first use. Each one after the first [`OWN_MAX`] is wider than the one before.
    used: Vec<Shape>,
}

impl Shapes {
    /// Returns the shape in which rows of this shape are sent.
    pub(super) fn choose(&self, wanted: Shape) -> Shape {
        let Period { commits, used } = &mut *self.0.lock();
        *commits = (*commits + 1) % PERIOD;
        if *commits == 0 {
            used.clear();
        }

        if used.contains(&wanted) {
            return wanted;
        }
        if used.len() < OWN_MAX {
            used.push(wanted);
            return wanted;
        }

        // Use the smallest known shape that covers this one. If there is none, widen the latest.
        let wider = used.iter().copied().filter(|shape| shape.with(wanted) == *shape);
        let narrowest = wider.min_by_key(|shape| shape.number().count_ones());
        narrowest.unwrap_or_else(|| {
            let widened = used[used.len() - 1].with(wanted);
            used.push(widened);
            widened
        })
    }
}
