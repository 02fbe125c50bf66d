//! Renders icons, *marks* (coloured icons) and *pills* (coloured badges), and assigns each state its icon and colour.

use leasehold_core::state::PublicState;
use maud::{Html, Output, ToHtml, html};

/// The meaning of a colour. It renders as its class.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Tone {
    /// A failure.
    Bad,
    /// A warning, such as work that is held up.
    Late,
    /// Something waits for a person or a signal.
    Ask,
    /// Work in progress.
    Run,
    /// A success.
    Good,
    /// Neutral.
    Idle,
}

impl Tone {
    pub const fn class(self) -> &'static str {
        match self {
            Self::Bad => "bad",
            Self::Late => "late",
            Self::Ask => "ask",
            Self::Run => "run",
            Self::Good => "good",
            Self::Idle => "idle",
        }
    }
}

impl ToHtml for Tone {
    fn append_html_to(&self, output: &mut Output) {
        output.push(self.class());
    }
}

/// Returns the symbol, the tone and the word of a state.
pub(crate) const fn look(state: PublicState) -> (&'static str, Tone, &'static str) {
    match state {
        PublicState::Waiting => ("waiting", Tone::Idle, "Waiting"),
        PublicState::Resumable => ("waiting", Tone::Idle, "Resumable"),
        PublicState::Active => ("active", Tone::Run, "Running"),
        PublicState::Delayed => ("delayed", Tone::Idle, "Delayed"),
        PublicState::Suspended => ("suspended", Tone::Ask, "Suspended"),
        PublicState::RateLimited => ("rate_limited", Tone::Late, "Rate limited"),
        PublicState::WaitingChildren => ("waiting_children", Tone::Idle, "Waiting for others"),
        PublicState::Completed => ("completed", Tone::Good, "Completed"),
        PublicState::Failed => ("failed", Tone::Bad, "Failed"),
        PublicState::Expired => ("expired", Tone::Bad, "Expired"),
        PublicState::Cancelled => ("cancelled", Tone::Idle, "Cancelled"),
        PublicState::Skipped => ("skipped", Tone::Idle, "Skipped"),
    }
}

/// Returns the address of a symbol of `assets/icons.svg`, for a `use` element.
pub(crate) fn symbol(name: &str) -> String {
    format!("#i-{name}")
}

/// Renders an icon in the colour of its text.
pub(crate) fn icon(name: &str) -> Html {
    html! { svg.icon aria-hidden="true" { use href=(symbol(name)) {} } }
}

/// Renders a coloured icon. Pass an empty label if visible text already says the same.
pub(crate) fn mark(name: &str, tone: Tone, label: &str) -> Html {
    let label = Some(label).filter(|label| !label.is_empty());
    html! {
        svg.mark.(tone) role=[label.map(|_| "img")] aria-label=[label] aria-hidden=[label.is_none().then_some("true")] {
            use href=(symbol(name)) {}
        }
    }
}

/// Renders the mark of a state, with its word for a screen reader.
pub(crate) fn state_mark(state: PublicState) -> Html {
    let (name, tone, word) = look(state);
    mark(name, tone, word)
}

/// Renders a pill from a symbol, a tone and a word, such as those that [`look`] returns.
pub(crate) fn marked_pill((symbol, tone, word): (&str, Tone, &str)) -> Html {
    html! { span.pill.(tone) { (mark(symbol, tone, "")) (word) } }
}

pub(crate) fn pill(tone: Tone, text: &str) -> Html {
    html! { span.pill.(tone) { (text) } }
}
