//! Collects the licences of the crates in the binary. Most of them require that their text travels with it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use serde_json::Value;

use super::contents::files_below;
use super::platform::Platform;
use crate::failure::{During, Outcome};
use crate::workspace::{Workspace, output};

/// The folder of the script and the font that the dashboard holds.
const EMBEDDED: &str = "runtime/dashboard/assets/vendor";

/// Returns a list of the crates with their licences, and then each text once, under the crates that have it.
pub fn of_dependencies(workspace: &Workspace, platform: Platform) -> Outcome<String> {
    let triple = platform.triple();
    let mut tree = workspace.cargo(&["tree", "--locked", "--package=leasehold", "--target", &triple]);
    let tree = output(tree.args(["--edges=normal,no-proc-macro", "--prefix=none"]))?;
    let linked: BTreeSet<&str> = tree.lines().collect();
    let mut metadata = workspace.cargo(&["metadata", "--locked", "--format-version=1", "--filter-platform", &triple]);
    let metadata: Value = serde_json::from_str(&output(&mut metadata)?).during("reading cargo metadata")?;

    let mut parts = vec!["The binary contains these crates. Their licence files follow the list.\n\n".to_owned()];
    let mut texts: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for package in metadata["packages"].as_array().into_iter().flatten() {
        let field = |name: &str| package[name].as_str().unwrap_or_default();
        // The tree adds a path to the workspace's own crates, so they match no line.
        let name = format!("{} v{}", field("name"), field("version"));
        if !linked.contains(name.as_str()) {
            continue;
        }
        parts.push(format!("{name}: {}\n", field("license")));
        let folder = Path::new(field("manifest_path")).with_file_name("");
        for file in files_below(&folder)?.iter().filter(|file| is_licence(file)) {
            let text = String::from_utf8_lossy(&fs::read(file).during(file.display())?).trim().to_owned();
            texts.entry(text).or_default().insert(name.clone());
        }
    }
    for file in files_below(&workspace.root().join(EMBEDDED))? {
        if let Some(name) = file.file_name().and_then(|name| name.to_str()?.strip_suffix(".LICENSE")) {
            let text = fs::read_to_string(&file).during(file.display())?;
            texts.entry(text.trim().to_owned()).or_default().insert(format!("{name}, in the dashboard"));
        }
    }
    for (text, names) in texts {
        parts.push(format!("\n======== {}\n\n{text}\n", names.into_iter().collect::<Vec<_>>().join(", ")));
    }
    Ok(parts.concat())
}

fn is_licence(file: &Path) -> bool {
    let name = file.file_name().unwrap_or_default().to_string_lossy().to_uppercase();
    let is_source = file.extension().is_some_and(|extension| extension == "rs");
    let is_named = ["LICENSE", "LICENCE", "COPYING", "COPYRIGHT", "NOTICE"].iter().any(|word| name.starts_with(word));
    (is_named && !is_source) || file.with_file_name("").ends_with("LICENSES")
}
