//! Shows the filter term `error` in words. For an error group, the term has only the group's id.

use crate::prelude::*;
use leasehold_contract::{ErrorPage, ListErrors};
use leasehold_core::search::{IGNORE_CASE, IN_GROUP};

/// The error groups of the last day, or the reason why they could not be read.
pub(crate) struct GroupNames(Option<EngineResult<ErrorPage>>);

impl GroupNames {
    /// Asks the nodes for their groups if one of these values of the term names a group.
    pub async fn read(cx: &Cx, values: &[Option<&str>]) -> Self {
        if !values.iter().flatten().any(|value| value.starts_with(IN_GROUP)) {
            return Self(None);
        }
        let mut args = ListErrors::default();
        args.window_ms = Some(86_400_000);
        args.limit = Some(1000);
        Self(Some(cx.engine.list_errors(args).await))
    }

    /// Returns a value of the term as people read it.
    pub fn shown(&self, value: &str) -> String {
        let Some(id) = value.strip_prefix(IN_GROUP) else { return value.trim_start_matches(IGNORE_CASE).to_owned() };
        let page = match &self.0 {
            Some(Err(error)) => return format!("group {id} ({})", sentence(error)),
            read => read.iter().flatten(),
        };
        match page.flat_map(|page| &page.items).find(|group| group.id == id) {
            Some(group) if group.pattern.is_empty() => "No reason given".to_owned(),
            Some(group) => group.pattern.clone(),
            None => format!("an earlier group of errors ({id})"),
        }
    }
}
