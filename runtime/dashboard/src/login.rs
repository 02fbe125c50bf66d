//! Logs a browser in, by exchanging an API key for a signed cookie, and logs it out.

use crate::cookies::{self, session_name};
use crate::fields::Fields;
use crate::gate;
use crate::layout::{self, Visit};
use crate::links::Link;
use crate::parts::controls::{command, shell};
use crate::parts::mark::Tone;
use crate::parts::refusal::{notice, sentence, status};
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Redirect, Response};
use leasehold_access::{Access, LOGIN_TTL};
use maud::html;
use std::net::IpAddr;

/// Renders the form, with the error of a failed login in `refusal`. After the login the browser goes to `back`.
pub(crate) fn form(visit: &Visit, back: &Link, refusal: Option<(StatusCode, &str)>) -> Response {
    let body = html! {
        form.card.question method="post" action=(visit.links.bare("/login").back_to(back)) {
            div {
                h1 { "Log in" }
                p.soft { "An API key or the server's token logs you in for 12 hours." }
                @if let Some((_, text)) = refusal { div role="alert" { (notice(Tone::Bad, html! { (text) })) } }
                label.field {
                    span { "API key" }
                    input type="password" name="key" placeholder="lh_…" autocomplete="current-password" required autofocus;
                }
                button.button.main { "Log in" }
                small { "No API key yet? Anyone with the server's token can create one:" }
            }
            (shell(&command(&["api-key", "create", "NAME", "--role", "operator"])))
        }
    };
    layout::alone(visit, refusal.map_or(StatusCode::OK, |(status, _)| status), "Log in", body)
}

/// Logs in with the key in the posted form `sent`. Sets the cookie and redirects to `back`, or shows the form again.
pub(crate) async fn enter(
    visit: &Visit,
    access: &Access,
    sent: &Fields,
    back: &Link,
    peer: Option<IpAddr>,
) -> Response {
    let signed = access.login(sent.raw("key").unwrap_or_default(), peer).await;
    match async { Ok((signed?, session_name(access).await?)) }.await {
        Ok((signed, name)) => {
            let mut response = Redirect::to(&back.to_string()).into_response();
            visit.jar.set(&mut response, &name, &signed.text, LOGIN_TTL.as_secs());
            response
        }
        Err(error) if status(&error) == StatusCode::UNAUTHORIZED => {
            let text = "This API key is wrong, revoked or expired. Paste the complete key, or ask for a new one.";
            form(visit, back, Some((StatusCode::UNAUTHORIZED, text)))
        }
        Err(error) => form(visit, back, Some((status(&error), &sentence(&error)))),
    }
}

/// Logs out. The browser's cookie is removed even if the server fails to invalidate it.
pub(crate) async fn leave(visit: &Visit, access: &Access, request: &Parts) -> Response {
    let name = match session_name(access).await {
        Ok(name) => name,
        Err(error) => return layout::refusal(visit, status(&error), &sentence(&error)),
    };
    let mut response = Redirect::to(&visit.links.bare("/login").to_string()).into_response();
    if let Some(cookie) = cookies::get(&request.headers, &name)
        && let Err(error) = access.logout(&cookie, gate::peer(request)).await
    {
        let text = format!("This browser is logged out, but a copy of its cookie may still work. {}", sentence(&error));
        response = layout::refusal(visit, status(&error), &text);
    }
    visit.jar.remove(&mut response, &name);
    response
}
