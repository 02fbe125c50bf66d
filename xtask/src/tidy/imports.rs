//! Reads the paths that a Rust file imports or names. Items under `#[cfg(test)]` are left out.

use proc_macro2::{Delimiter, LexError, TokenStream, TokenTree};
use std::collections::{BTreeMap, BTreeSet};

/// The segments of a path.
pub type Path = Vec<String>;

/// The paths of one file.
#[derive(Debug, Default)]
pub struct Imports {
    /// The path behind each name that a `use` binds.
    pub bound: BTreeMap<String, Path>,
    /// The paths that the code depends on. A mere re-export is none.
    pub used: BTreeSet<Path>,
}

impl Imports {
    /// Reads the text of a file.
    pub fn read(text: &str) -> Result<Self, LexError> {
        let mut imports = Self::default();
        imports.code(text.parse()?);
        Ok(imports)
    }

    fn code(&mut self, stream: TokenStream) {
        let tokens: Vec<_> = stream.into_iter().collect();
        let mut rest = &tokens[..];
        let mut public = false;
        while let [first, tail @ ..] = rest {
            rest = tail;
            match first {
                TokenTree::Group(group) if is_test_attribute(group) => rest = split_at(rest, ends_item).1,
                // The scope of `pub(in path)` is no import.
                TokenTree::Group(_) if public => continue,
                TokenTree::Group(group) => self.code(group.stream()),
                TokenTree::Ident(word) if word == "use" && !rest.first().is_some_and(|next| is_mark(next, '<')) => {
                    let (tree, after) = split_at(rest, |token| is_mark(token, ';'));
                    self.tree(Vec::new(), tree, public);
                    rest = after;
                }
                TokenTree::Ident(word) => {
                    let mut path = vec![word.to_string()];
                    while let [a, b, TokenTree::Ident(next), after @ ..] = rest
                        && is_mark(a, ':')
                        && is_mark(b, ':')
                    {
                        path.push(next.to_string());
                        rest = after;
                    }
                    if path.len() > 1 || path[0].starts_with(char::is_uppercase) {
                        self.used.insert(path);
                    }
                }
                _ => {}
            }
            public = matches!(first, TokenTree::Ident(word) if word == "pub");
        }
    }

    fn tree(&mut self, mut path: Path, tokens: &[TokenTree], public: bool) {
        let (tokens, alias) = split_at(tokens, |token| matches!(token, TokenTree::Ident(word) if word == "as"));
        for token in tokens {
            match token {
                TokenTree::Ident(word) if word != "self" => path.push(word.to_string()),
                TokenTree::Group(group) => {
                    let inner: Vec<_> = group.stream().into_iter().collect();
                    for branch in inner.split(|token| is_mark(token, ',')).filter(|branch| !branch.is_empty()) {
                        self.tree(path.clone(), branch, public);
                    }
                    return;
                }
                _ => {}
            }
        }
        if let Some(name) = alias.first().map(ToString::to_string).or_else(|| path.last().cloned()) {
            self.bound.insert(name, path.clone());
        }
        if !public {
            self.used.insert(path);
        }
    }
}

/// Returns the tokens before and after the first match.
fn split_at(tokens: &[TokenTree], matches: impl Fn(&TokenTree) -> bool) -> (&[TokenTree], &[TokenTree]) {
    tokens.iter().position(matches).map_or((tokens, &[]), |at| (&tokens[..at], &tokens[at + 1..]))
}

fn is_mark(token: &TokenTree, mark: char) -> bool {
    matches!(token, TokenTree::Punct(punct) if punct.as_char() == mark)
}

fn is_test_attribute(group: &proc_macro2::Group) -> bool {
    group.delimiter() == Delimiter::Bracket && group.stream().to_string().replace(' ', "") == "cfg(test)"
}

fn ends_item(token: &TokenTree) -> bool {
    is_mark(token, ';') || matches!(token, TokenTree::Group(group) if group.delimiter() == Delimiter::Brace)
}
