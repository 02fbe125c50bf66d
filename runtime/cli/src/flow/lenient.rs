//! Turns JSON with comments and trailing commas into strict JSON, without reading any number.

/// Splits text into strings, comments and single characters.
fn tokens(mut rest: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        let length = match rest.as_bytes() {
            [b'"', inner @ ..] => {
                let mut escaped = false;
                let closes = |byte: &u8| {
                    let closes = *byte == b'"' && !escaped;
                    escaped = *byte == b'\\' && !escaped;
                    closes
                };
                inner.iter().position(closes).map_or(rest.len(), |end| end + 2)
            }
            [b'/', b'/', ..] | [b'#', ..] => rest.find(['\n', '\r']).unwrap_or(rest.len()),
            [b'/', b'*', ..] => rest[2..].find("*/").map_or(rest.len(), |end| end + 4),
            _ => rest.chars().next()?.len_utf8(),
        };
        let token;
        (token, rest) = rest.split_at(length);
        Some(token)
    })
}

/// Recognises white space and comments. An unclosed comment is left for the parser to refuse.
fn is_blank(token: &str) -> bool {
    matches!(token.as_bytes(), [b'#', ..] | [b'/', b'/', ..] | [b'/', b'*', .., b'*', b'/']) || token.trim().is_empty()
}

/// Replaces comments and trailing commas with spaces. Everything else keeps its line and column.
pub(super) fn strict(text: &str) -> String {
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    let mut strict = String::with_capacity(text.len());
    // `comma` is the position of the previous token if that is a comma after a value. A closing bracket removes it.
    let (mut previous, mut comma) = ("", None);
    for token in tokens(&text) {
        if is_blank(token) {
            strict.extend(token.chars().map(|c| if c == '\n' { c } else { ' ' }));
            continue;
        }
        if let (Some(at), "]" | "}") = (comma, token) {
            strict.replace_range(at..=at, " ");
        }
        comma = (token == "," && !matches!(previous, "[" | "{" | ",")).then_some(strict.len());
        strict.push_str(token);
        previous = token;
    }
    strict
}

/// Removes the white space between the tokens of valid JSON.
pub(crate) fn compact(json: &str) -> String {
    tokens(json).filter(|token| !is_blank(token)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn comments_and_trailing_commas_become_spaces() {
        assert_eq!(strict("[1, // \"é\r\n2, /* a\rb */\u{a0}] # c"), "[1,      \n2      \n     ]    ");
    }

    #[test]
    fn strings_and_mistakes_stay_as_they_are() {
        for text in [r#"["http://a/*b*/ #,]","\\","\",}"]"#, "[,]", "[1,,]", "[1]/*open", "/*/", "\"open"] {
            assert_eq!((strict(text).as_str(), compact(text).as_str()), (text, text));
        }
    }
}
