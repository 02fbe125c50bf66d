//! Holds the settings of a dashboard.

use leasehold_contract::{EngineError, EngineResult};
use leasehold_input::shown;

/// The settings of a dashboard.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Options {
    /// The path of the overview, such as `/ui`, for a router that is merged. A nested router needs none.
    pub prefix: String,
    /// The origins that may show the pages in a frame, such as `https://portal.example` or `'self'`.
    pub frame_ancestors: Vec<String>,
    /// The address of the API, which the first steps of a new store show. By default it is that of the pages.
    pub server: Option<String>,
    /// The names besides `localhost` under which a dashboard without a login answers. `*` stands for all.
    pub hosts: Vec<String>,
    /// True if an application has mounted the pages together with the API, under the same prefix.
    #[doc(hidden)]
    pub is_mounted_with_api: bool,
}

impl Options {
    /// Refuses a prefix that is no plain path, and a frame ancestor that is no origin.
    pub fn check(&self) -> EngineResult<()> {
        let is_made_of = |text: &str, signs: &str| text.chars().all(|c| c.is_ascii_alphanumeric() || signs.contains(c));
        if !is_made_of(&self.prefix, "/-_.~") || self.prefix.split('/').any(|segment| [".", ".."].contains(&segment)) {
            let given = shown(&self.prefix);
            return Err(EngineError::invalid_input(format!("prefix: `{given}` is not a plain path; use one like /ui")));
        }
        let is_origin = |text: &&String| *text == "'self'" || !text.is_empty() && is_made_of(text, ":/.-*[]");
        match self.frame_ancestors.iter().find(|text| !is_origin(text)) {
            Some(text) => Err(EngineError::invalid_input(format!(
                "frame_ancestors: `{}` is not an origin; use one like https://portal.example, or 'self'",
                shown(text)
            ))),
            None => Ok(()),
        }
    }

    /// Returns the prefix with one slash before each segment.
    pub(crate) fn clean_prefix(&self) -> String {
        self.prefix.split('/').filter(|segment| !segment.is_empty()).flat_map(|segment| ["/", segment]).collect()
    }

    pub(crate) fn content_security_policy(&self) -> String {
        let ancestors =
            if self.frame_ancestors.is_empty() { "'none'".to_owned() } else { self.frame_ancestors.join(" ") };
        format!(
            "default-src 'none'; script-src 'self'; style-src 'self'; font-src 'self'; img-src 'self'; \
             connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors {ancestors}"
        )
    }
}
