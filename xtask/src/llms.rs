//! `cargo xtask llms`: writes `llms.txt`, the index of the manual for language models.

use std::fs;

use crate::failure::{During, Failure, Outcome};
use crate::workspace::Workspace;

const FILE: &str = "llms.txt";

/// Writes the file.
pub fn write(workspace: &Workspace, args: &[String]) -> Outcome {
    if !args.is_empty() {
        return Err(Failure::usage("llms"));
    }
    fs::write(workspace.root().join(FILE), text(workspace)?).during(FILE)
}

/// Returns the README's first sentence, and then each page of the manual with its subject.
fn text(workspace: &Workspace) -> Outcome<String> {
    let read = |path: &str| fs::read_to_string(workspace.root().join(path)).during(path);
    let (readme, index) = (read("README.md")?, read("docs/README.md")?);
    let summary = readme.lines().nth(2).unwrap_or_default();
    let mut lines = vec![format!("# Leasehold\n\n> {summary}\n\nStart with the [README](README.md).")];
    for line in index.lines() {
        if let Some(part) = line.strip_prefix("## ") {
            lines.push(format!("\n## {part}\n"));
        } else if let Some((links, subject)) = line.strip_prefix("| [").and_then(|row| row.split_once(" | ")) {
            for link in links.split(", [") {
                let link = link.replace("](", "](docs/").replace("docs/../", "");
                lines.push(format!("- [{link}: {}", subject.trim_end_matches(" |")));
            }
        }
    }
    Ok(lines.join("\n") + "\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_checked_in_file_is_current() {
        let workspace = Workspace::locate().unwrap();
        let kept = fs::read_to_string(workspace.root().join(FILE)).unwrap();
        assert!(kept.contains("- [TypeScript](docs/typescript.md): The SDKs"));
        assert_eq!(kept, text(&workspace).unwrap(), "run `cargo xtask llms`");
    }
}
