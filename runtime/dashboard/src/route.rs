//! Ties a path to its handler. All handlers have one type, so the router is compiled once.

use crate::context::Cx;
use crate::fields::Fields;
use crate::reply::Answer;
use futures::future::BoxFuture;
use leasehold_access::Scope;

/// A handler, written as `|cx| Box::pin(show(cx))`.
pub(crate) type Handler = for<'a> fn(&'a Cx) -> BoxFuture<'a, Answer>;

pub(crate) struct Route {
    /// The path below the prefix. A segment `{name}` matches any.
    pub path: &'static str,
    pub get: Option<Handler>,
    pub post: Option<Handler>,
    /// The scope that both handlers require, or `None` for a page that changes nothing. The engine checks each call
    /// again.
    pub changes: Option<Scope>,
}

impl Route {
    /// A page that changes nothing.
    pub const fn get(path: &'static str, show: Handler) -> Self {
        Self { path, get: Some(show), post: None, changes: None }
    }

    /// A change that needs no confirmation.
    pub const fn post(path: &'static str, scope: Scope, act: Handler) -> Self {
        Self { path, get: None, post: Some(act), changes: Some(scope) }
    }

    /// A change that needs confirmation: `GET` shows the question, and `POST` makes the change.
    pub const fn action(path: &'static str, scope: Scope, ask: Handler, act: Handler) -> Self {
        Self { path, get: Some(ask), post: Some(act), changes: Some(scope) }
    }

    /// Returns the named segments if the path is this route's.
    pub fn matches(&self, path: &str) -> Option<Fields> {
        let mut given = path.split('/');
        let mut named = Vec::new();
        for wanted in self.path.split('/') {
            let segment = given.next()?;
            match wanted.strip_prefix('{').and_then(|name| name.strip_suffix('}')) {
                // The segments are decoded as a query string below, in which `+` and `&` have a special meaning.
                Some(name) => named.push(format!("{name}={}", segment.replace('+', "%2B").replace('&', "%26"))),
                None if wanted == segment => {}
                None => return None,
            }
        }
        given.next().is_none().then(|| Fields::decode(named.join("&").as_bytes()))
    }
}
