//! Refuses an import from a later layer, in a crate whose `lib.rs` lists its modules under lines `// Layer: NAME`.
//!
//! The imports are those of [`super::circles`]: a mere re-export is none, and the kept ones are left out.

use super::Finding;
use super::circles::Graph;
use std::collections::BTreeMap;

const HEADING: &str = "\n// Layer: ";

/// The number and the name of the layer of each top module, by its path without `.rs`.
#[derive(Default)]
pub struct Layers(BTreeMap<String, (usize, String)>);

impl Layers {
    /// Reads the layers of a `lib.rs`. Returns a finding if a module stands before the first.
    pub fn add(&mut self, path: &str, text: &str) -> Option<Finding> {
        let folder = path.strip_suffix("/lib.rs")?;
        let (before, layers) = text.split_once(HEADING)?;
        for (number, layer) in layers.split(HEADING).enumerate() {
            let name = layer.lines().next().unwrap_or_default();
            self.0.extend(modules(layer).map(|module| (format!("{folder}/{module}"), (number, name.to_owned()))));
        }
        modules(before).next().map(|module| Finding::file(format!("the module {module} has no layer")))
    }

    /// Returns the imports from later layers. Tests may use any layer.
    pub fn findings<'p>(&self, graph: &Graph<'p>) -> Vec<(&'p str, Finding)> {
        let finding = |file: &'p str, target: &str| {
            let (own, lower) = self.of(file).filter(|_| !file.ends_with("/tests.rs") && !file.contains("/tests/"))?;
            let (_, higher) = self.of(target).filter(|(number, _)| number > own)?;
            Some((file, Finding::file(format!("imports {target}, but {lower} may not use {higher}"))))
        };
        graph
            .iter()
            .flat_map(|(file, targets)| targets.iter().filter_map(move |target| finding(file, target)))
            .collect()
    }

    fn of(&self, file: &str) -> Option<&(usize, String)> {
        file.match_indices(['/', '.']).find_map(|(end, _)| self.0.get(&file[..end]))
    }
}

fn modules(text: &str) -> impl Iterator<Item = &str> {
    text.lines().filter_map(|line| line.split_once("mod ")?.1.strip_suffix(';'))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tidy::circles::Modules;

    const LIB: &str = "//! A crate.\n// Layer: values\npub mod id;\nmod time;\n// Layer: rules\nmod timer;\n";

    #[test]
    fn a_module_uses_only_its_own_and_earlier_layers() {
        for (leaf, expected) in [
            ("use crate::timer::Rule;", 1),
            ("fn f(_: super::super::timer::Rule) {}", 1),
            ("use crate::time::Rule;", 1),
            ("use crate::time::Time;", 0),
            ("#[cfg(test)] use crate::timer::Rule;", 0),
        ] {
            let mut modules = Modules::default();
            let mut layers = Layers::default();
            for (path, text) in [
                ("runtime/core/src/lib.rs", LIB),
                ("runtime/core/src/id/mod.rs", "mod leaf;"),
                ("runtime/core/src/id/leaf.rs", leaf),
                ("runtime/core/src/time.rs", "pub use crate::timer::Rule; pub struct Time;"),
                ("runtime/core/src/timer.rs", "pub struct Rule(crate::time::Time);"),
            ] {
                assert_eq!(modules.add(path, text), None);
                assert_eq!(layers.add(path, text), None);
            }
            assert_eq!(layers.findings(&modules.graph()).len(), expected, "{leaf}");
        }
    }

    #[test]
    fn each_module_of_the_core_needs_a_layer() {
        let core = include_str!("../../../runtime/core/src/lib.rs");
        assert_eq!(Layers::default().add("src/lib.rs", core), None);
        assert!(Layers::default().add("src/lib.rs", &format!("mod stray;\n{core}")).is_some());
    }
}
