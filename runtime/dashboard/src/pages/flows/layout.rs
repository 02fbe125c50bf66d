//! Places the boxes of a flow's graph, and routes its arrows from left to right. Only this file uses `dugong`, the
//! crate that computes layered graph layouts.

use dugong::graphlib::{Graph, GraphOptions};
use dugong::{EdgeLabel, GraphLabel, NodeLabel, RankDir, WorkControl, WorkError};

/// The size of a box, in pixels.
pub(super) const WIDTH: f64 = 208.0;
pub(super) const HEIGHT: f64 = 56.0;

const MARGIN: f64 = 24.0;
const COLUMN_GAP: f64 = 64.0;
const ROW_GAP: f64 = 20.0;

/// The maximum work for `dugong`, in its own units. A layout that needs more falls back to a plain grid.
const WORK_MAX: usize = 20_000_000;

/// The maximum number of columns that all arrows together may cross. `dugong` allocates memory for each crossing before
/// it checks `WORK_MAX`.
const CROSSINGS_MAX: usize = 4000;

/// All that a layout depends on.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Shape {
    /// The depth of each box, ascending.
    pub depths: Vec<usize>,
    /// The indexes in `depths` of each arrow's upstream and downstream box.
    pub arrows: Vec<(usize, usize)>,
}

pub(super) struct Layout {
    pub width: f64,
    pub height: f64,
    /// The upper left corner of each box.
    pub corners: Vec<(f64, f64)>,
    /// For each arrow, the point at which it crosses the middle of each column between its two ends.
    pub passes: Vec<Vec<(f64, f64)>>,
}

struct WorkLimit(usize);

impl WorkControl for WorkLimit {
    fn charge(&mut self, units: usize) -> Result<(), WorkError> {
        self.0.checked_sub(units).map(|left| self.0 = left).ok_or(WorkError::Interrupted)
    }
}

impl Shape {
    /// Computes the layout. This can take a second of CPU time, so call it on a blocking thread.
    pub fn lay_out(&self) -> Layout {
        self.layered().unwrap_or_else(|| self.grid())
    }

    /// Computes the layout with `dugong`. Returns `None` if that would be too much work, or fails.
    fn layered(&self) -> Option<Layout> {
        if self.arrows.iter().map(|(from, to)| self.depths[*to] - self.depths[*from]).sum::<usize>() > CROSSINGS_MAX {
            return None;
        }

        let mut graph = Graph::<NodeLabel, EdgeLabel, GraphLabel>::new(GraphOptions::default());
        graph.set_graph(GraphLabel {
            rankdir: RankDir::LR,
            nodesep: ROW_GAP,
            ranksep: COLUMN_GAP,
            edgesep: 8.0,
            ..GraphLabel::default()
        });
        for at in 0..self.depths.len() {
            graph.set_node(at.to_string(), NodeLabel { width: WIDTH, height: HEIGHT, ..NodeLabel::default() });
        }
        for (from, to) in &self.arrows {
            let label = EdgeLabel { weight: 1.0, ..EdgeLabel::default() };
            graph.set_edge_with_label(from.to_string(), to.to_string(), label);
        }

        dugong::layout_controlled(&mut graph, &mut WorkLimit(WORK_MAX))
            .inspect_err(|error| tracing::debug!(%error, "could not lay out a flow's graph; drawing a grid instead"))
            .ok()?;

        let corner = |at: usize| {
            let node = graph.node(&at.to_string())?;
            Some((node.x? - WIDTH / 2.0, node.y? - HEIGHT / 2.0))
        };
        // `dugong` gives an arrow these points: its start, then a point in each gap and each column in turn, and its
        // end. Keep only those in columns.
        let passes = |(from, to): &(usize, usize)| {
            let (_, route) = graph.edge(&from.to_string(), &to.to_string(), None)?.points.split_last()?;
            Some(route.iter().skip(2).step_by(2).map(|point| (point.x, point.y)).collect())
        };
        let corners = (0..self.depths.len()).map(corner).collect::<Option<_>>()?;
        Some(Layout::framed(corners, self.arrows.iter().map(passes).collect::<Option<_>>()?))
    }

    /// Gives each depth a column.
    fn grid(&self) -> Layout {
        let corners = self.depths.chunk_by(|a, b| a == b).enumerate().flat_map(|(column, boxes)| {
            (0..boxes.len()).map(move |row| (column as f64 * (WIDTH + COLUMN_GAP), row as f64 * (HEIGHT + ROW_GAP)))
        });
        Layout::framed(corners.collect(), vec![Vec::new(); self.arrows.len()])
    }
}

impl Layout {
    /// Moves everything so that a margin surrounds it.
    fn framed(mut corners: Vec<(f64, f64)>, mut passes: Vec<Vec<(f64, f64)>>) -> Self {
        let all = corners.iter().chain(passes.iter().flatten());
        let (left, top) = all.fold((f64::MAX, f64::MAX), |(left, top), (x, y)| (left.min(*x), top.min(*y)));
        for (x, y) in corners.iter_mut().chain(passes.iter_mut().flatten()) {
            *x = *x - left + MARGIN;
            *y = *y - top + MARGIN;
        }
        let ends = corners.iter().map(|(x, y)| (x + WIDTH, y + HEIGHT)).chain(passes.iter().flatten().copied());
        let (right, bottom) = ends.fold((0.0_f64, 0.0_f64), |(right, bottom), (x, y)| (right.max(x), bottom.max(y)));
        Self { width: right + MARGIN, height: bottom + MARGIN, corners, passes }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns 300 boxes in columns of `rows`. Each has up to `fan` upstreams in the column before.
    fn columns(rows: usize, fan: usize) -> Shape {
        let upstreams = |to: usize| (0..fan).map(move |n| ((to / rows - 1) * rows + (to * 7 + n * n + n) % rows, to));
        let arrows: std::collections::BTreeSet<_> = (rows..300).flat_map(upstreams).collect();
        Shape { depths: (0..300).map(|at| at / rows).collect(), arrows: arrows.into_iter().collect() }
    }

    #[test]
    fn three_hundred_boxes_do_not_overlap_and_arrows_point_to_the_right() {
        for shape in [columns(1, 1), columns(15, 2)] {
            for Layout { corners, width, height, .. } in [shape.layered().unwrap(), shape.grid()] {
                assert!(shape.arrows.iter().all(|(from, to)| corners[*from].0 + WIDTH < corners[*to].0));
                for (at, (x, y)) in corners.iter().enumerate() {
                    assert!(*x > 0.0 && *y > 0.0 && x + WIDTH < width && y + HEIGHT < height);
                    assert!(corners[..at].iter().all(|it| (it.0 - x).abs() >= WIDTH || (it.1 - y).abs() >= HEIGHT));
                }
            }
        }
    }

    #[test]
    fn many_long_arrows_get_the_grid() {
        let mut shape = columns(1, 1);
        shape.arrows.extend((2..300).map(|to| (0, to)));
        assert!(shape.layered().is_none());
        assert_eq!(shape.lay_out().corners.len(), 300);
    }

    #[test]
    fn a_long_arrow_passes_beside_the_box_between_its_ends() {
        let layout = Shape { depths: vec![0, 1, 2], arrows: vec![(0, 1), (1, 2), (0, 2)] }.lay_out();
        assert_eq!(layout.passes.iter().map(Vec::len).collect::<Vec<_>>(), [0, 0, 1]);
        let (x, y) = layout.passes[2][0];
        let (left, top) = layout.corners[1];
        assert!((left..left + WIDTH).contains(&x) && !(top..top + HEIGHT).contains(&y));
    }
}
