//! Reads and sets the dashboard's cookies. Browsers send them only to URLs under the dashboard's prefix.

use crate::links::{Links, encoded};
use axum::http::header::{COOKIE, SET_COOKIE};
use axum::http::{HeaderMap, HeaderValue};
use axum::response::Response;
use leasehold_access::Access;
use leasehold_contract::EngineResult;

/// The signed name of the key with which a browser has logged in.
const SESSION: &str = "leasehold_session";
/// The flash message that a `POST` leaves for the next page.
pub(crate) const SAID: &str = "leasehold_said";
/// `light` or `dark`. The page's JavaScript also sets it.
pub(crate) const THEME: &str = "leasehold_theme";
/// `local` or `utc`.
pub(crate) const CLOCK: &str = "leasehold_clock";
/// The browser's time zone. Only the page's JavaScript sets it.
pub(crate) const ZONE: &str = "leasehold_zone";

/// Returns the name of the session cookie. All ports of a host share cookies, so each store uses its own name.
pub(crate) async fn session_name(access: &Access) -> EngineResult<String> {
    Ok(format!("{SESSION}_{}", access.store_label().await?))
}

pub(crate) fn get(headers: &HeaderMap, name: &str) -> Option<String> {
    let pairs = headers.get_all(COOKIE).iter().flat_map(|line| line.as_bytes().split(|byte| *byte == b';'));
    let mut pairs = pairs.filter_map(|pair| form_urlencoded::parse(pair.trim_ascii()).next());
    pairs.find(|(given, value)| given == name && !value.is_empty()).map(|(_, value)| value.into_owned())
}

/// Sets the cookies of one response.
pub(crate) struct Jar {
    path: String,
    is_secure: bool,
}

impl Jar {
    pub fn new(links: &Links, is_secure: bool) -> Self {
        Self { path: links.bare("").path().to_owned(), is_secure }
    }

    /// Sets a cookie that lasts for `seconds`. The page's JavaScript cannot read the session or the flash message.
    pub fn set(&self, response: &mut Response, name: &str, value: &str, seconds: u64) {
        let hidden = if name.starts_with(SESSION) || name == SAID { "; HttpOnly" } else { "" };
        let secure = if self.is_secure { "; Secure" } else { "" };
        let value = encoded(value);
        let path = &self.path;
        let line = format!("{name}={value}; Path={path}; Max-Age={seconds}; SameSite=Lax{hidden}{secure}");
        response.headers_mut().extend(HeaderValue::try_from(line).map(|line| (SET_COOKIE, line)));
    }

    pub fn remove(&self, response: &mut Response, name: &str) {
        self.set(response, name, "", 0);
    }
}
