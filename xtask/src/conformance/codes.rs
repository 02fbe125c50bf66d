//! Reads the error codes of each operation from `codes [...]` in `tests/conformance/<topic>/<operation>.rs`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use crate::failure::{During, Outcome};

/// Codes by operation.
pub type Codes = BTreeMap<String, BTreeSet<String>>;

/// Returns an entry for every row of the table of operations.
pub fn read(root: &Path) -> Outcome<Codes> {
    let mut codes: Codes = leasehold_operations::all().map(|row| (row.name.to_owned(), BTreeSet::new())).collect();
    let suite = root.join("tests/conformance");
    for topic in fs::read_dir(&suite).during(suite.display())? {
        let topic = topic.during(suite.display())?.path();
        for (operation, codes) in &mut codes {
            let file = topic.join(format!("{operation}.rs"));
            if file.is_file() {
                codes.extend(declared(&fs::read_to_string(&file).during(file.display())?));
            }
        }
    }
    Ok(codes)
}

fn declared(source: &str) -> Vec<String> {
    let lists = source.split("cases! {").skip(1);
    let codes = lists.filter_map(|list| list.trim_start().strip_prefix("codes [")?.split(']').next());
    codes.flat_map(str::split_whitespace).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_stand_at_the_head_of_a_list_of_cases() {
        assert_eq!(declared("codes [x] cases! {\n codes [\n a b\n c ] #[pure] d }"), ["a", "b", "c"]);
        assert!(declared("cases! { #[pure] d }").is_empty());
    }
}
