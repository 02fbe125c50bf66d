//! The overview of an empty store, which shows how to submit and run work in each language.

use super::facts::Facts;
use crate::prelude::*;
use leasehold_core::explain::quoted;

/// A language: its value for the query parameter `tab`, its name, and two steps, each with a title and code.
///
/// In the code, [`show`] replaces `EXPORTS` with the environment variables, and `BEARER` with curl's API key header.
type Language = (&'static str, &'static str, [(&'static str, &'static str); 2]);

const LANGUAGES: [Language; 4] = [
    (
        "python",
        "Python",
        [
            ("Save this as first.py", include_str!("../../../assets/first/first.py")),
            ("Run it", "EXPORTS\npython first.py\n"),
        ],
    ),
    (
        "typescript",
        "TypeScript",
        [
            ("Save this as first.mts", include_str!("../../../assets/first/first.mts")),
            ("Run it", "EXPORTS\nnpx tsx first.mts\n"),
        ],
    ),
    (
        "rust",
        "Rust",
        [
            (
                "Save this as src/main.rs, with the crates leasehold, tokio and tokio-util",
                include_str!("../../../assets/first/first.rs.txt"),
            ),
            ("Run it", "EXPORTS\ncargo run\n"),
        ],
    ),
    (
        "curl",
        "curl",
        [
            ("Submit an execution", include_str!("../../../assets/first/submit.sh.txt")),
            ("Claim it, as a worker does", include_str!("../../../assets/first/claim.sh.txt")),
        ],
    ),
];

pub(super) fn show(cx: &Cx, facts: &Facts) -> Html {
    let chosen = LANGUAGES.iter().find(|language| Some(language.0) == cx.query.get("tab")).unwrap_or(&LANGUAGES[0]);
    let choices = LANGUAGES.map(|(word, name, _)| (name, cx.links.overview().with("tab", word), word == chosen.0));

    let needs_key = cx.caller.kind() != leasehold_access::CallerKind::Anybody;
    let exports = format!(
        "export LEASEHOLD_URL={}{}",
        quoted(&cx.server),
        if needs_key { "\nexport LEASEHOLD_TOKEN=...  # an API key with the role worker" } else { "" }
    );
    let bearer = if needs_key { " -H \"Authorization: Bearer $LEASEHOLD_TOKEN\"" } else { "" };

    let workers = facts.workers.as_ref().map_or(0, |page| page.items.len() as u64);
    let buttons = html! { @if cx.may(Scope::Submit) { (button("Submit from here", &cx.links.submit())) } };
    let steps = html! {
        ol.steps {
            @for (what, code) in chosen.2 {
                @let code = code.trim_end().replace(" BEARER", bearer).replace("EXPORTS", &exports);
                li {
                    p { b { (what) } (copy(&format!("Copy: {what}"), &code)) }
                    pre tabindex="0" { (code) }
                }
            }
        }
        p.foot.soft {
            (mark("waiting", Tone::Idle, ""))
            "Waiting for the first execution. "
            @if workers == 0 { "No worker has registered yet." }
            @else { "Registered so far: " (plural(workers, "worker")) "." }
        }
    };

    html! {
        div.first-steps {
            (title("No work yet", buttons, html! {
                "Submit your first execution and run a worker. This page updates when the execution arrives."
            }))
            (card("First steps", html! { div.end { (tabs("Language", &choices)) } }, steps))
        }
    }
}
