//! The responses that a page handler can return.

use crate::links::Link;
use axum::http::StatusCode;
use axum::http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use leasehold_contract::EngineResult;
use maud::Html;

/// The outcome of a handler. An error becomes a page, or a note in the open dialog.
pub(crate) type Answer = EngineResult<Reply>;

pub(crate) enum Reply {
    Page(Page),
    /// A redirect, with an optional flash message for the next page.
    Go(Link, Option<String>),
    /// A response that the handler built itself, such as a stream. It still gets the security headers.
    Raw(Response),
}

impl Reply {
    /// Redirects after a `POST`. The page `to` shows the message.
    pub fn done(to: Link, message: impl Into<String>) -> Answer {
        Ok(Self::Go(to, Some(message.into())))
    }

    pub const fn go(to: Link) -> Answer {
        Ok(Self::Go(to, None))
    }

    /// Returns bytes as a file download, so that a browser never renders them as a page.
    pub fn download(name: &str, bytes: Bytes) -> Answer {
        let name = name.replace(|c: char| !c.is_ascii_alphanumeric() && !"-_.".contains(c), "_");
        let kind = (CONTENT_TYPE, "application/octet-stream".to_owned());
        Ok(Self::Raw(
            ([kind, (CONTENT_DISPOSITION, format!("attachment; filename=\"{name}\""))], bytes).into_response(),
        ))
    }
}

/// The entries of the side bar.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Section {
    Overview,
    Executions,
    Tasks,
    Flows,
    Actors,
    Schedules,
    Approvals,
    Errors,
    Lanes,
    Workers,
    Limits,
    Bulk,
    System,
    Access,
}

/// The content of a page. The layout puts the frame around it.
pub(crate) struct Page {
    pub section: Option<Section>,
    pub title: String,
    pub crumbs: Vec<(String, Link)>,
    pub body: Html,
    pub poll_ms: Option<u32>,
    pub status: StatusCode,
}

impl Page {
    /// `title` is used for the browser tab and the breadcrumb. The body must contain its own `h1`.
    pub fn new(section: impl Into<Option<Section>>, title: impl Into<String>, body: Html) -> Self {
        let section = section.into();
        let title = title.into();
        Self { section, title, crumbs: Vec::new(), body, poll_ms: None, status: StatusCode::OK }
    }

    /// Adds a breadcrumb between the section and the title.
    pub fn crumb(mut self, text: impl Into<String>, to: Link) -> Self {
        self.crumbs.push((text.into(), to));
        self
    }

    /// Makes the browser fetch the page every two seconds, and change what differs.
    pub fn live(self) -> Self {
        self.every(2000)
    }

    /// Like [`Self::live`], but with another interval.
    pub fn every(self, ms: u32) -> Self {
        Self { poll_ms: Some(ms), ..self }
    }

    pub fn status(self, status: StatusCode) -> Self {
        Self { status, ..self }
    }

    pub const fn reply(self) -> Answer {
        Ok(Reply::Page(self))
    }
}
