//! Checks the Markdown files.
//!
//! Every relative link names a file or folder, and every anchor a heading. Every page in `docs/` stands in the index,
//! and one with Rust code stands in the list of doc tests. The contributors' pages have their own indexes.

use std::collections::{BTreeMap, BTreeSet};

use super::{Finding, numbered};

const INDEX: &str = "docs/README.md";
const DESIGN_INDEX: &str = "docs/design/README.md";
const INTERNALS_INDEX: &str = "docs/internals/README.md";
const DOC_TESTS: &str = "runtime/node/src/manual.rs";

/// The Markdown files by path, and the list of doc tests.
#[derive(Default)]
pub struct Pages {
    pages: BTreeMap<String, Page>,
    doc_tests: String,
}

#[derive(Default)]
struct Page {
    /// The target of each relative link, with its line.
    links: Vec<(usize, String)>,
    anchors: BTreeSet<String>,
    has_rust: bool,
}

impl Pages {
    /// Reads a file, if it is a page or the list of doc tests.
    pub fn add(&mut self, path: &str, text: &str) {
        if path == DOC_TESTS {
            text.clone_into(&mut self.doc_tests);
        } else if path.rsplit_once('.').is_some_and(|(_, extension)| extension == "md") {
            self.pages.insert(path.to_owned(), Page::read(text));
        }
    }

    /// Returns the broken rules. `paths` are all files of the repository.
    pub fn findings(&self, paths: &[&str]) -> Vec<(&str, Finding)> {
        let mut findings = Vec::new();
        for (path, page) in &self.pages {
            for (line, link) in &page.links {
                if let Some(fault) = self.fault(path, link, paths) {
                    findings.push((path.as_str(), Finding::line(*line, format!("the link `{link}` {fault}"))));
                }
            }

            let Some((index_path, name)) = index_entry(path) else { continue };
            let lists = |index: &Page| index.links.iter().any(|(_, link)| link == name);
            if path != index_path && !self.pages.get(index_path).is_some_and(lists) {
                findings.push((path, Finding::file(format!("{index_path} does not list this page"))));
            }
            if page.has_rust && !self.doc_tests.contains(&format!("/{path}\"")) {
                findings.push((path, Finding::file(format!("its Rust code is not compiled; add it to {DOC_TESTS}"))));
            }
        }
        findings
    }

    fn fault(&self, from: &str, link: &str, paths: &[&str]) -> Option<&'static str> {
        let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
        let Some(target) = resolve(from, file) else { return Some("leaves the repository") };
        let folder = format!("{target}/");
        if !paths.iter().any(|path| *path == target || path.starts_with(&folder)) {
            return Some("names no file");
        }
        let page = self.pages.get(&target)?;
        (!anchor.is_empty() && !page.anchors.contains(anchor)).then_some("names no heading")
    }
}

impl Page {
    fn read(text: &str) -> Self {
        let mut page = Self::default();
        let mut is_code = false;
        for (number, line) in numbered(text) {
            if let Some(language) = line.trim_start().strip_prefix("```") {
                page.has_rust |= language.starts_with("rust") && !language.contains("ignore");
                is_code = !is_code;
            } else if !is_code {
                page.add_heading(line);
                page.links.extend(links(line).into_iter().map(|link| (number, link)));
            }
        }
        page
    }

    /// Adds the anchor of a heading, as GitHub derives it. Repeated headings get `-1`, `-2` and so on.
    fn add_heading(&mut self, line: &str) {
        let Some(title) = line.strip_prefix('#').and_then(|rest| rest.trim_start_matches('#').strip_prefix(' ')) else {
            return;
        };
        let mut first = title.trim().to_lowercase().replace(' ', "-");
        first.retain(|character| character.is_alphanumeric() || matches!(character, '-' | '_'));
        let (mut anchor, mut repeats) = (first.clone(), 0);
        while !self.anchors.insert(anchor) {
            repeats += 1;
            anchor = format!("{first}-{repeats}");
        }
    }
}

/// Returns the index that must list a page and the link that it must use, or `None` for a page outside `docs/`.
fn index_entry(path: &str) -> Option<(&'static str, &str)> {
    let index_of = |index: &'static str| Some((index, path.strip_prefix(index.strip_suffix("README.md")?)?));
    [DESIGN_INDEX, INTERNALS_INDEX, INDEX].into_iter().find_map(index_of)
}

/// Returns the targets of a line's relative links, outside of code.
fn links(line: &str) -> Vec<String> {
    let prose: String = line.split('`').step_by(2).collect();
    let targets = prose.split("](").skip(1).filter_map(|rest| rest.split([')', ' ']).next());
    targets.filter(|target| !target.contains(':')).map(str::to_owned).collect()
}

/// Returns the path that `link` names from the file `from`, or `None` if it is above the root.
fn resolve(from: &str, link: &str) -> Option<String> {
    let mut parts: Vec<_> = from.split('/').collect();
    if !link.is_empty() {
        parts.pop();
    }
    for part in link.split('/') {
        match part {
            "" | "." => {}
            ".." => parts.truncate(parts.len().checked_sub(1)?),
            name => parts.push(name),
        }
    }
    Some(parts.join("/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn messages(files: &[(&str, &str)]) -> Vec<String> {
        let mut pages = Pages::default();
        for (path, text) in files {
            pages.add(path, text);
        }
        let paths: Vec<_> = files.iter().map(|(path, _)| *path).collect();
        pages.findings(&paths).into_iter().map(|(_, finding)| finding.message).collect()
    }

    #[test]
    fn a_link_names_a_file_and_a_heading() {
        let other = "# The node's `lease_ms`\n## Twice\n## Twice\n```sh\n# Comment\n```\n";
        for (link, fault) in [
            ("../b.md#the-nodes-lease_ms", None),
            ("../b.md#twice-1", None),
            ("#own", None),
            ("../src", None),
            ("https://example.com/none.md", None),
            ("b.md", Some("names no file")),
            ("../sr", Some("names no file")),
            ("../b.md#twice-2", Some("names no heading")),
            ("../b.md#comment", Some("names no heading")),
            ("#twice", Some("names no heading")),
            ("../../b.md", Some("leaves the repository")),
        ] {
            let page = format!("# Own\n[one](#own), [`two`]({link})\n");
            let found = messages(&[("a/a.md", &page), ("b.md", other), ("src/lib.rs", "")]);
            assert_eq!(found, Vec::from_iter(fault.map(|fault| format!("the link `{link}` {fault}"))));
        }
    }

    #[test]
    fn the_contributors_pages_are_listed_in_their_own_indexes() {
        for (page, index) in [("docs/design/a.md", DESIGN_INDEX), ("docs/internals/a.md", INTERNALS_INDEX)] {
            let check = |list| messages(&[(page, ""), (INDEX, ""), (index, list)]);

            assert!(check("[a](a.md)").is_empty());
            assert_eq!(check(""), [format!("{index} does not list this page")]);
        }
    }

    #[test]
    fn code_holds_no_links() {
        assert!(messages(&[("a.md", "`f[0](x)`\n```text\n[a](none)\n```\n")]).is_empty());
    }

    #[test]
    fn a_page_stands_in_the_index_and_its_rust_in_the_doc_tests() {
        let page = ("docs/a.md", "```rust,no_run\n```\n");
        assert_eq!(messages(&[page, (INDEX, ""), (DOC_TESTS, "")]).len(), 2);
        assert_eq!(messages(&[("docs/recipes/a.md", page.1), (INDEX, "")]).len(), 2);
        assert!(messages(&[page, (INDEX, "[a](a.md)"), (DOC_TESTS, "(\"../docs/a.md\")")]).is_empty());
        assert!(messages(&[("docs/a.md", "```rust,ignore\n```\n"), (INDEX, "[a](a.md)")]).is_empty());
    }
}
