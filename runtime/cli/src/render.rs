//! Shows any answer to people: fields as pairs, lists of objects as tables, and nested parts indented.

use crate::output;
use crate::table::{Table, printable};
use leasehold_core::ids::ExecutionId;
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;
use unicode_width::UnicodeWidthStr;

/// The characters of a cell in a table.
const CELL_MAX: usize = 64;

/// The width after which a table leaves out further columns.
const WIDTH_MAX: usize = 180;

/// JSON that keeps the order of its fields, which `Value` does not.
#[derive(Deserialize)]
#[serde(untagged)]
enum Node {
    Object(#[serde(deserialize_with = "in_order")] Vec<(String, Node)>),
    List(Vec<Node>),
    Leaf(Value),
}

fn in_order<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<(String, Node)>, D::Error> {
    struct Fields;

    impl<'de> Visitor<'de> for Fields {
        type Value = Vec<(String, Node)>;

        fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str("an object")
        }

        fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
            std::iter::from_fn(|| map.next_entry().transpose()).collect()
        }
    }

    deserializer.deserialize_map(Fields)
}

impl Node {
    fn fields(&self) -> &[(String, Self)] {
        if let Self::Object(fields) = self { fields } else { &[] }
    }

    /// Returns the value of the field `name` on one line; nothing for null and for empty collections.
    fn inline(&self, name: &str) -> String {
        match self {
            Self::Object(fields) => {
                let shown = fields.iter().map(|(name, node)| (label(name), node.inline(name)));
                let pairs = shown.filter(|(_, text)| !text.is_empty()).map(|(name, text)| format!("{name}={text}"));
                pairs.collect::<Vec<_>>().join(" ")
            }
            Self::List(items) => items.iter().map(|item| item.inline(name)).collect::<Vec<_>>().join(", "),
            Self::Leaf(Value::String(text)) => {
                text.parse::<ExecutionId>().map_or_else(|_| text.clone(), |id| id.plain())
            }
            Self::Leaf(value) => {
                value.as_u64().filter(|_| label(name) != name).map_or_else(|| output::plain(value), span)
            }
        }
    }

    /// Returns true if the value needs lines of its own: an object with fields, or a list that contains one.
    fn is_block(&self) -> bool {
        if let Self::List(items) = self {
            items.iter().any(|item| !item.fields().is_empty())
        } else {
            !self.fields().is_empty()
        }
    }

    /// Formats the value on several lines: the simple fields first, and then the nested parts.
    fn block(&self) -> String {
        let fields = match self {
            Self::Object(fields) => fields,
            Self::List(items) if self.is_block() => return table(items),
            _ => return printable(&self.inline("")),
        };
        let (mut pairs, mut parts) = (Table::of_pairs(), Vec::new());
        for (name, node) in fields {
            match node.inline(name) {
                text if text.is_empty() => {}
                _ if name == "items" => parts.push(node.block()),
                _ if node.is_block() => {
                    parts.push(format!("{}:\n{}", printable(name), node.block()).replace('\n', "\n  "));
                }
                text => pairs.row([label(name), &text]),
            }
        }
        parts.insert(0, pairs.to_string());
        parts.retain(|part| !part.is_empty());
        parts.join("\n")
    }
}

/// Drops `_ms` from the name of a duration, because its value is printed with units, as in `1m30s`.
fn label(name: &str) -> &str {
    name.strip_suffix("_ms").filter(|rest| !rest.ends_with("_at")).unwrap_or(name)
}

/// Formats milliseconds exactly, as an option would take them.
pub(crate) fn span(mut ms: u64) -> String {
    let mut text = String::new();
    for (unit, size) in [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1000), ("ms", 1)] {
        text.extend((ms >= size).then(|| format!("{}{unit}", ms / size)));
        ms %= size;
    }
    if text.is_empty() { "0".to_owned() } else { text }
}

/// Formats a list of objects as a table. Empty columns are dropped, and those that do not fit are named below it.
fn table(items: &[Node]) -> String {
    let mut names = Vec::new();
    for (name, _) in items.iter().flat_map(Node::fields) {
        if !names.contains(&name) {
            names.push(name);
        }
    }

    let (mut columns, mut left_out, mut width) = (Vec::new(), Vec::new(), 0);
    let last = names.last().copied();
    for name in names {
        // An error often ends with what to do. In the last column it can be long without moving any other.
        let is_whole = name == "error" && Some(name) == last;
        let cell = |item: &Node| {
            let text = item.fields().iter().find(|(own, _)| own == name).map(|(_, node)| node.inline(name));
            let text = text.unwrap_or_default();
            if is_whole { text } else { output::shortened(&text, CELL_MAX) }
        };
        let heading = label(name).trim_end_matches("_id").to_uppercase();
        let column: Vec<_> = std::iter::once(heading).chain(items.iter().map(cell)).collect();
        if column[1..].iter().all(String::is_empty) {
            continue;
        }

        width += 2 + column.iter().map(|cell| cell.width()).max().unwrap_or(0);
        if is_whole || width <= WIDTH_MAX {
            columns.push(column);
        } else {
            left_out.push(printable(name));
        }
    }

    let mut table = Table::of_pairs();
    for row in 0..=items.len() {
        table.row(columns.iter().map(|column| column[row].as_str()));
    }
    if left_out.is_empty() { table.to_string() } else { format!("{table}\n(--json adds {})", left_out.join(", ")) }
}

fn emit(text: serde_json::Result<String>, as_json: bool, layout: impl FnOnce(Node) -> String) {
    match text.and_then(|text| if as_json { Ok(text) } else { serde_json::from_str(&text).map(layout) }) {
        Ok(text) if text.is_empty() => output::note("nothing to show"),
        Ok(text) => output::data(&text),
        Err(error) => output::lost(&error),
    }
}

/// Shows an answer.
pub(crate) fn show(answer: &impl Serialize, as_json: bool) {
    emit(serde_json::to_string(answer), as_json, |node| node.block());
}

/// Shows an item of a feed on one line.
pub(crate) fn line(item: &impl Serialize, as_json: bool) {
    emit(serde_json::to_string(item), as_json, |node| printable(&node.inline("")));
}

/// Shows a page, and its `next` as the value for the `option` that continues it.
pub(crate) fn page(answer: &impl Serialize, option: &str, as_json: bool) {
    let mut next = None;
    emit(serde_json::to_string(answer), as_json, |mut node| {
        if let Node::Object(fields) = &mut node {
            next = fields.extract_if(.., |(name, _)| name == "next").next().map(|(_, next)| next.inline(""));
        }
        node.block()
    });
    more(option, next.as_deref());
}

/// Names the option that shows the next page, if there is one.
pub(crate) fn more(option: &str, next: Option<&str>) {
    if let Some(way) = continuation(option, next.unwrap_or_default()) {
        output::note(&way);
    }
}

/// Returns the words that [`more`] notes. An empty cursor ends a list.
pub(crate) fn continuation(option: &str, next: &str) -> Option<String> {
    (!next.is_empty())
        .then(|| printable(&format!("continue with --{option}={}", leasehold_core::explain::quoted(next))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_shows_the_whole_reason_of_a_refusal() {
        let error = format!("{}; submit a new execution", "x".repeat(WIDTH_MAX));
        let examples = format!(r#"[{{"execution_id": "a", "error": "{error}"}}]"#);
        assert_eq!(
            serde_json::from_str::<Node>(&examples).unwrap().block(),
            format!("EXECUTION  ERROR\na          {error}")
        );
    }

    #[test]
    fn an_answer_keeps_its_order_and_commands_no_terminal() {
        let answer = r#"{"z": "\u001b[2J", "age_ms": 90000, "none": null, "by": {"a\n": {"b": [1, 2]}},
            "items": [{"name": "x", "gone": null, "lane_id": "l"}, {"name": "\u202e", "use": {"t": 1}}]}"#;
        let lines = [
            r"z    \u{1b}[2J",
            "age  1m30s",
            "by:",
            r"  a\n:",
            "    b  1, 2",
            "NAME      LANE  USE",
            "x         l",
            r"\u{202e}        t=1",
        ];
        assert_eq!(serde_json::from_str::<Node>(answer).unwrap().block(), lines.join("\n"));
    }
}
