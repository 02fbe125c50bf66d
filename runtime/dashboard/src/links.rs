//! Builds the addresses of all pages. Only this file knows the prefix under which they are served.

use leasehold_contract::SearchExecutions;
use leasehold_core::ids::{BulkId, ExecutionId, FlowId, Namespace};
use maud::{Output, ToHtml};
use std::collections::BTreeSet;
use std::fmt::{self, Display, Write};

/// An address within the dashboard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Link {
    path: String,
    query: Vec<(String, String)>,
}

impl Link {
    /// Adds a segment to the path.
    ///
    /// Put names that users choose in the query instead, because a browser removes the segments `.` and `..`.
    pub fn at(mut self, segment: impl Display) -> Self {
        self.path.push('/');
        self.path.push_str(&encoded(&segment.to_string()).replace('+', "%20"));
        self
    }

    /// Sets a parameter of the query.
    pub fn with(self, name: &str, value: impl Display) -> Self {
        self.set(name, value.to_string())
    }

    /// Sets a parameter of the query, or removes it.
    pub fn maybe(self, name: &str, value: Option<impl Display>) -> Self {
        match value {
            Some(value) => self.with(name, value),
            None => self.without(name),
        }
    }

    /// Sets several parameters. If a name occurs twice, the last value wins.
    pub fn with_all(mut self, pairs: &[(String, String)]) -> Self {
        let mut names = BTreeSet::new();
        // `retain` keeps the first pair of each name, so reverse the list to keep the last.
        self.query.extend_from_slice(pairs);
        self.query.reverse();
        self.query.retain(|(name, _)| names.insert(name.clone()));
        self.query.reverse();
        self
    }

    pub fn without(mut self, name: &str) -> Self {
        self.query.retain(|(given, _)| given != name);
        self
    }

    /// Names the page to which an action returns.
    pub fn back_to(self, page: &Self) -> Self {
        self.with("back", page.clone().without("back"))
    }

    /// Returns the path without the query. A `GET` form uses it as its action, with [`Self::query`] as hidden fields.
    pub fn path(&self) -> &str {
        if self.path.is_empty() { "/" } else { &self.path }
    }

    pub fn query(&self) -> &[(String, String)] {
        &self.query
    }

    fn set(self, name: &str, value: String) -> Self {
        let mut link = self.without(name);
        link.query.push((name.to_owned(), value));
        link
    }
}

pub(crate) fn encoded(text: &str) -> String {
    form_urlencoded::byte_serialize(text.as_bytes()).collect()
}

impl Display for Link {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.path())?;
        for (index, (name, value)) in self.query.iter().enumerate() {
            f.write_char(if index == 0 { '?' } else { '&' })?;
            write!(f, "{}={}", encoded(name), encoded(value))?;
        }
        Ok(())
    }
}

impl ToHtml for Link {
    fn append_html_to(&self, output: &mut Output) {
        output.push(maud::display(self));
    }
}

/// The addresses for one request. Each keeps the namespace that the viewer has chosen.
#[derive(Clone, Debug)]
pub(crate) struct Links {
    prefix: String,
    namespace: Option<Namespace>,
}

impl Links {
    /// Takes a prefix that is empty, or starts with a slash and does not end with one.
    pub const fn new(prefix: String, namespace: Option<Namespace>) -> Self {
        Self { prefix, namespace }
    }

    /// Returns the same addresses with another choice of namespace.
    pub fn within(&self, namespace: Option<Namespace>) -> Self {
        Self { prefix: self.prefix.clone(), namespace }
    }

    /// Returns the address of a path such as `/lanes`, without any query.
    pub fn bare(&self, path: &str) -> Link {
        Link { path: format!("{}{}", self.prefix, path.trim_end_matches('/')), query: Vec::new() }
    }

    /// Returns the address of a path such as `/lanes`.
    pub fn to(&self, path: &str) -> Link {
        self.bare(path).maybe("namespace", self.namespace.as_ref())
    }

    /// Parses a URL that a browser sent. Returns `None` unless it is within the dashboard, which prevents open
    /// redirects.
    pub fn read(&self, address: &str) -> Option<Link> {
        let (path, query) = address.split_once('?').unwrap_or((address, ""));
        let rest = path.strip_prefix(&self.prefix).filter(|rest| rest.is_empty() || rest.starts_with('/'))?;
        // A browser could resolve `//` to another host, and `..` or `%2e%2e` to a path outside the prefix.
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"/-_%".contains(&byte);
        let is_inside = rest.bytes().all(is_plain) && !rest.contains("//") && !rest.to_lowercase().contains("%2e");
        let query = form_urlencoded::parse(query.as_bytes()).into_owned().collect();
        is_inside.then(|| Link { query, ..self.bare(rest) })
    }

    pub fn overview(&self) -> Link {
        self.to("")
    }

    /// Returns the list of executions. It takes the same query parameters as `/v1/search`.
    pub fn executions(&self) -> Link {
        self.to("/executions")
    }

    /// Returns the list of the executions that match a filter.
    pub fn search(&self, filter: &SearchExecutions) -> Link {
        let link = (self.executions().maybe("state", filter.state.as_ref()))
            .maybe("lane", filter.lane.as_ref())
            .maybe("kind", filter.kind.as_ref())
            .maybe("tag", filter.tag.as_ref())
            .maybe("flow_id", filter.flow_id)
            .maybe("error", filter.error.as_ref())
            .maybe("since", filter.since)
            .maybe("until", filter.until)
            .maybe("budget", filter.budget.as_ref())
            .maybe("quota", filter.quota.as_ref())
            .maybe("slot_of", filter.slot_of.as_ref())
            .maybe("waits_for", filter.waits_for.as_ref())
            .maybe("held", filter.held.then_some(true));
        // The parameter `namespace` holds the side bar's selection, so a filter uses `in` and leaves that selection
        // alone.
        link.maybe("in", filter.namespace.as_ref().filter(|name| Some(*name) != self.namespace.as_ref()))
    }

    /// Returns the preview of `cancel`, `replay` or `priority` for all matches of a [list](Self::executions).
    pub fn change_all(&self, action: &str, list: &Link) -> Link {
        Link { query: list.query.clone(), ..self.bare("/matches").at(action) }
    }

    pub fn execution(&self, id: ExecutionId) -> Link {
        self.executions().at(id.plain())
    }

    pub fn submit(&self) -> Link {
        self.to("/submit")
    }

    pub fn tasks(&self) -> Link {
        self.to("/tasks")
    }

    pub fn actors(&self) -> Link {
        self.to("/actors")
    }

    /// Returns the page of an actor, or of a mailbox of ordered tasks.
    pub fn actor(&self, namespace: &Namespace, name: &str, key: &str) -> Link {
        self.to("/actor").with("in", namespace).with("name", name).with("key", key)
    }

    pub fn flows(&self) -> Link {
        self.to("/flows")
    }

    pub fn flow(&self, id: FlowId) -> Link {
        self.flows().at(id)
    }

    pub fn schedules(&self) -> Link {
        self.to("/schedules")
    }

    pub fn schedule(&self, namespace: &Namespace, name: &str) -> Link {
        self.to("/schedule").with("in", namespace).with("name", name)
    }

    pub fn approvals(&self) -> Link {
        self.to("/approvals")
    }

    pub fn errors(&self) -> Link {
        self.to("/errors")
    }

    pub fn lanes(&self) -> Link {
        self.to("/lanes")
    }

    pub fn lane(&self, name: &str) -> Link {
        self.to("/lane").with("name", name)
    }

    /// Returns the confirmation page for setting a lane to a state such as `paused`.
    pub fn lane_state(&self, name: &str, state: &str) -> Link {
        self.lane(name).at("state").with("to", state)
    }

    pub fn workers(&self) -> Link {
        self.to("/workers")
    }

    pub fn budget(&self, id: impl Display) -> Link {
        self.to("/budgets").at(id)
    }

    pub fn quota(&self, id: impl Display) -> Link {
        self.to("/quotas").at(id)
    }

    pub fn bulks(&self) -> Link {
        self.to("/bulk")
    }

    pub fn bulk(&self, id: BulkId) -> Link {
        self.bulks().at(id)
    }

    pub fn system(&self) -> Link {
        self.to("/system")
    }

    pub fn access(&self) -> Link {
        self.to("/access")
    }
}
