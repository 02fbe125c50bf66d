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
    /// The URL of the API, which the getting-started page of an empty store shows. The default is the dashboard's own
    /// origin.
    pub server: Option<String>,
    /// The host names besides `localhost` that a dashboard without a login accepts. `*` accepts all.
    pub hosts: Vec<String>,
    /// True if an application has mounted the pages together with the API, under the same prefix.
    #[doc(hidden)]
    pub is_mounted_with_api: bool,
}

impl Options {
    /// Returns an error if the prefix is not a plain path, or a frame ancestor is not an origin.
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
