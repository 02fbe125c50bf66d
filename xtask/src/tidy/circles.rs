//! Refuses circles of imports between the files of a product crate, and imports from a higher layer.
//!
//! An import points to the file that defines the item, through any re-exports.
//! A file may use items that its ancestor modules define: parent and child form one unit.

use super::Finding;
use super::imports::{Imports, Path};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

const PRODUCT: [&str; 3] = ["runtime/", "actors/", "backends/"];
/// The longest chain of re-exports that is followed.
const HOPS_MAX: u8 = 8;

/// Imports that close a circle on purpose, as importer and imported file or folder.
const KEPT: &[(&str, &str)] = &[
    // Each of these two is one mechanism spread over several files.
    ("backends/memory/src/inbox.rs", "backends/memory/src/data.rs"),
    ("backends/sqlite/src/write/rows.rs", "backends/sqlite/src/write/"),
    // The engine holds its kinds of live actors, and their methods call the engine.
    ("actors/src/engine/parts.rs", "actors/src/apps/live/kinds.rs"),
    // A kind holds its mailboxes, and a mailbox its envelopes, commits and outbox. All point back, so that a message
    // needs no lookup.
    ("actors/src/apps/live/mailbox/mod.rs", "actors/src/apps/live/kind.rs"),
    ("actors/src/apps/live/mailbox/mod.rs", "actors/src/apps/live/envelope.rs"),
    ("actors/src/apps/live/mailbox/mod.rs", "actors/src/apps/live/commits.rs"),
    ("actors/src/apps/live/mailbox/mod.rs", "actors/src/apps/live/outbox.rs"),
    ("actors/src/apps/live/mailbox/mod.rs", "actors/src/apps/live/mailbox/envelopes.rs"),
    // A mailbox holds its idle instance for askers, and an instance sends to mailboxes.
    ("actors/src/apps/live/mailbox/mod.rs", "actors/src/apps/live/mailbox/lending.rs"),
    // An actor's hooks take its context, which is generic over the actor.
    ("runtime/sdk/src/live/actor.rs", "runtime/sdk/src/live/context.rs"),
    // Users match on the edge or the execution that a conflict is about, so the error keeps their types.
    ("runtime/core/src/error/kinds.rs", "runtime/core/src/ids/execution_id.rs"),
    ("runtime/core/src/error/kinds.rs", "runtime/core/src/record/flow/edge.rs"),
];

/// Folders, each with a folder from which it imports nothing but its own files.
const LAYERS: &[(&str, &str)] = &[
    ("actors/src/shared/", "actors/src/"),
    ("actors/src/env/", "actors/src/services/"),
    ("actors/src/reads/", "actors/src/services/"),
    ("actors/src/write/", "actors/src/services/"),
];

/// The files of the product by module path. The first segment is the crate's folder.
#[derive(Default)]
pub struct Modules<'p>(BTreeMap<Path, (&'p str, Imports)>);

/// The files that each file imports.
pub type Graph<'p> = BTreeMap<&'p str, BTreeSet<&'p str>>;

impl<'p> Modules<'p> {
    /// Adds a file if it is Rust source of the product. Returns a finding if it cannot be read.
    pub fn add(&mut self, path: &'p str, text: &str) -> Option<Finding> {
        let (folder, inner) = path.strip_suffix(".rs")?.split_once("/src/")?;
        if inner == "main" || !PRODUCT.iter().any(|top| path.starts_with(top)) {
            return None;
        }
        let segments = [folder].into_iter().chain(inner.split('/').filter(|part| !["lib", "mod"].contains(part)));
        match Imports::read(text) {
            Ok(imports) => {
                self.0.insert(segments.map(str::to_owned).collect(), (path, imports));
                None
            }
            Err(error) => Some(Finding::file(format!("is not Rust: {error}"))),
        }
    }

    /// Returns the shortest circle through each file, once.
    pub fn circles(&self) -> Vec<(&'p str, Finding)> {
        let graph = self.graph();
        let mut reported = BTreeSet::new();
        let mut findings = Vec::new();
        for &file in graph.keys() {
            if let Some(circle) = circle_through(&graph, file).filter(|_| !reported.contains(file)) {
                findings.push((file, Finding::file(format!("imports itself through {}", circle[1..].join(" -> ")))));
                reported.extend(circle);
            }
        }
        findings
    }

    /// Returns the imports and re-exports that [`LAYERS`] forbids.
    pub fn upward_imports(&self) -> Vec<(&'p str, Finding)> {
        let mut findings = BTreeSet::new();
        for (module, (file, imports)) in &self.0 {
            for (layer, above) in LAYERS.iter().filter(|(layer, _)| file.starts_with(layer)) {
                let paths = imports.used.iter().chain(imports.bound.values());
                // Without a hop this finds the module that the path names, which may re-export from below.
                let targets = paths.flat_map(|path| [0, HOPS_MAX].map(|hops| self.definer(module.clone(), path, hops)));
                for target in targets.map(|target| self.0[&target].0) {
                    if target.starts_with(above) && !target.starts_with(layer) {
                        findings.insert((*file, Finding::file(format!("imports {target}, which lies above {layer}"))));
                    }
                }
            }
        }
        findings.into_iter().collect()
    }

    /// Returns all imports but those from ancestors and those in [`KEPT`].
    pub fn graph(&self) -> Graph<'p> {
        let edges = self.0.iter().map(|(module, (file, imports))| {
            let targets = imports.used.iter().map(|path| self.definer(module.clone(), path, HOPS_MAX));
            let files = targets.filter(|target| !module.starts_with(target)).map(|target| self.0[&target].0);
            (
                *file,
                files.filter(|target| !KEPT.iter().any(|(from, to)| from == file && target.starts_with(to))).collect(),
            )
        });
        edges.collect()
    }

    /// Returns the module that defines what `path` names in `module`.
    fn definer(&self, mut module: Path, path: &[String], hops: u8) -> Path {
        for (at, segment) in path.iter().enumerate() {
            let child = [&module[..], &path[at..=at]].concat();
            match segment.as_str() {
                "crate" => module.truncate(1),
                "super" => module.truncate((module.len() - 1).max(1)),
                "self" => {}
                _ if self.0.contains_key(&child) => module = child,
                _ => {
                    return match self.0.get(&module).and_then(|(_, imports)| imports.bound.get(segment)) {
                        Some(bound) if hops > 0 => self.definer(module, &[bound, &path[at + 1..]].concat(), hops - 1),
                        _ => module,
                    };
                }
            }
        }
        module
    }
}

fn circle_through<'p>(graph: &Graph<'p>, start: &'p str) -> Option<Vec<&'p str>> {
    let mut seen = BTreeSet::new();
    let mut ways = VecDeque::from([vec![start]]);
    while let Some(way) = ways.pop_front() {
        for &next in &graph[way.last()?] {
            if next == start {
                return Some(way);
            }
            if seen.insert(next) {
                ways.push_back([&way[..], &[next]].concat());
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Counts the circles of a crate in which `a` imports `b`.
    fn circles_with(b: &str) -> usize {
        let mut modules = Modules::default();
        for (path, text) in [
            ("actors/src/lib.rs", "pub use a::A as Renamed; pub struct Top(b::B);"),
            ("actors/src/a/mod.rs", "use crate::b::B; pub use leaf::Leaf; pub struct A(B);"),
            ("actors/src/a/leaf.rs", "pub struct Leaf;"),
            ("actors/src/b.rs", b),
        ] {
            assert_eq!(modules.add(path, text), None);
        }
        modules.circles().len()
    }

    #[test]
    fn a_circle_is_found_in_every_spelling() {
        for b in ["use crate::a::A;", "use super::{Top, a::{self}};", "fn f(_: crate::a::A) {}", "use crate::Renamed;"]
        {
            assert_eq!(circles_with(b), 1, "{b}");
        }
    }

    #[test]
    fn a_lower_layer_may_not_name_a_service() {
        let is_refused = |folder: &str, text| {
            let (path, mut modules) = (format!("actors/src/{folder}/mod.rs"), Modules::default());
            for (path, text) in [
                ("actors/src/lib.rs", "pub use services::Duty;"),
                ("actors/src/services/mod.rs", "pub use crate::shared::State; pub struct Duty;"),
                ("actors/src/shared/mod.rs", "pub struct State;"),
                ("actors/src/env/mod.rs", "pub struct Env;"),
                (path.as_str(), text),
            ] {
                assert_eq!(modules.add(path, text), None);
            }
            !modules.upward_imports().is_empty()
        };
        for folder in ["shared", "env", "write", "engine"] {
            for text in [
                "use crate::{services::Duty};",
                "fn f(_: super::services::Duty) {}",
                "pub use crate::services::Duty;",
                "use crate::Duty;",
                "use crate::services::State;",
            ] {
                assert_eq!(is_refused(folder, text), folder != "engine", "{folder}: {text}");
            }
            assert_eq!(is_refused(folder, "use crate::env::Env;"), folder == "shared");
            assert!(!is_refused(folder, "use crate::shared::State; // crate::services::Duty"));
        }
    }

    #[test]
    fn parents_leaves_tests_and_comments_close_no_circle() {
        for b in
            ["use crate::Top;", "use crate::a::Leaf;", "#[cfg(test)] mod t { use crate::a::A; }", "//! [crate::a::A]"]
        {
            assert_eq!(circles_with(b), 0, "{b}");
        }
    }
}
