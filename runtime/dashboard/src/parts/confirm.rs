//! Asks for confirmation before a change. The question is a page of its own, which JavaScript shows as a dialog.

use super::controls::shell;
use crate::context::Cx;
use crate::links::Link;
use crate::reply::{Answer, Page, Section};
use maud::{Html, html};

/// A confirmation question. Its form posts to the URL of the question itself.
pub(crate) struct Confirm {
    /// The heading, such as `Replay 480 executions?`
    pub question: String,
    /// The consequences, and any fields.
    pub body: Html,
    /// The text of the button, such as `Replay 480`. Without one, the question only informs.
    pub button: Option<String>,
    /// True if the change cannot be taken back.
    pub destroys: bool,
    /// The command line that does the same.
    pub command: Option<String>,
    /// The page to which `Close` returns, unless the request names one.
    pub back: Link,
}

impl Confirm {
    pub fn new(question: impl Into<String>, button: impl Into<String>, back: Link, body: Html) -> Self {
        Self { question: question.into(), body, button: Some(button.into()), destroys: false, command: None, back }
    }

    pub fn destroys(self) -> Self {
        Self { destroys: true, ..self }
    }

    pub fn command(self, line: String) -> Self {
        Self { command: Some(line), ..self }
    }

    pub fn reply(self, cx: &Cx, section: Section) -> Answer {
        let body = html! {
            form #question .card.question method="post" action=(cx.here) {
                div {
                    h1 { (self.question) }
                    (self.body)
                    div.row {
                        a.button.end href=(cx.back(self.back)) data-close { "Close" }
                        @if let Some(text) = &self.button { button.button.main.danger[self.destroys] { (text) } }
                    }
                }
                @if let Some(line) = &self.command { (shell(line)) }
            }
        };
        Page::new(section, self.question, body).reply()
    }
}
