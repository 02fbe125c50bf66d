//! Authenticates a request, runs its handler, and turns the reply into a response.

use crate::cache::Cache;
use crate::context::{Cx, Zones};
use crate::cookies::{self, Jar};
use crate::fields::Fields;
use crate::layout::{self, Visit};
use crate::links::{Link, Links};
use crate::options::Options;
use crate::parts::refusal::{sentence, status};
use crate::reply::{Answer, Reply};
use crate::switch::Choices;
use crate::{assets, gate, login, pages};
use axum::body::{Body, to_bytes};
use axum::extract::{NestedPath, Request};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode};
use axum::response::{IntoResponse, Redirect, Response};
use jiff::tz::TimeZone;
use leasehold_access::{Access, Caller, Denial, Scope};
use leasehold_contract::{EngineError, EngineResult, Maintenance};
use leasehold_core::ids::Namespace;
use std::sync::Arc;
use std::time::Duration;

/// Enough for a payload of 1 MiB in which every byte is percent-encoded.
const FORM_BYTES_MAX: usize = 4 << 20;
const LOGIN_BYTES_MAX: usize = 8 << 10;
const FORM_TIME_MAX: Duration = Duration::from_secs(30);

/// Keeps the percent-encoded flash message below the 4 KiB that browsers allow for a cookie.
const SAID_BYTES_MAX: usize = 1000;

/// Returns the path under which the application has nested the router.
fn nested_prefix(request: &Parts) -> &str {
    request.extensions.get::<NestedPath>().map_or("", |path| path.as_str().trim_end_matches('/'))
}

pub(crate) struct Dashboard {
    access: Access,
    options: Options,
    prefix: String,
    /// The `Content-Security-Policy` of every response.
    policy: HeaderValue,
    /// Cached reads, which every `POST` clears.
    cache: Arc<Cache>,
    /// Cached reads that a `POST` does not clear.
    lasting_cache: Arc<Cache>,
}

impl Dashboard {
    pub fn new(access: Access, options: Options) -> Self {
        let policy = HeaderValue::try_from(options.content_security_policy()).expect("the options are checked");
        Self {
            access,
            prefix: options.clean_prefix(),
            options,
            policy,
            cache: Arc::default(),
            lasting_cache: Arc::default(),
        }
    }

    pub async fn answer(self: Arc<Self>, request: Request) -> Response {
        let (request, body) = request.into_parts();
        let mut response = self.admit(&request, body).await;
        let headers = response.headers_mut();
        headers.insert("content-security-policy", self.policy.clone());
        headers.insert("x-content-type-options", HeaderValue::from_static("nosniff"));
        // With a stricter policy a browser would send its forms from the origin `null`.
        headers.insert("referrer-policy", HeaderValue::from_static("same-origin"));
        headers.entry("cache-control").or_insert(HeaderValue::from_static("no-store"));
        response
    }

    /// Serves assets, the login and preferences directly. For any other path, identifies the caller and runs the
    /// handler.
    async fn admit(&self, request: &Parts, body: Body) -> Response {
        let path = request.uri.path().strip_prefix(&self.prefix).unwrap_or_default().trim_end_matches('/');
        let nested = nested_prefix(request);
        let query = Fields::decode(request.uri.query().unwrap_or_default().as_bytes());
        let links = Links::new(format!("{nested}{}", self.prefix), None);
        let theme = cookies::get(&request.headers, cookies::THEME).filter(|theme| theme == "light" || theme == "dark");
        let visit = Visit { jar: Jar::new(&links, gate::is_secure(request)), links, theme };

        // Refuse requests that may come from another site.
        if let Some(cause) = gate::foreign(request, &self.access, &self.options) {
            return layout::refusal(&visit, StatusCode::FORBIDDEN, &cause);
        }

        let back = query.get("back").and_then(|back| visit.links.read(back)).unwrap_or_else(|| visit.links.overview());
        let is_post = request.method == Method::POST;
        if !is_post && request.method != Method::GET && request.method != Method::HEAD {
            return (StatusCode::METHOD_NOT_ALLOWED, [("allow", "GET, HEAD, POST")]).into_response();
        }

        // These paths need no caller.
        if let Some(file) = assets::serve(path) {
            return file;
        }
        match (path, is_post) {
            ("/login", _) if !self.access.has_token() => return go(&back),
            ("/login", false) => return login::form(&visit, &back, None),
            ("/login", true) => {
                return match form(body, LOGIN_BYTES_MAX).await {
                    Ok(sent) => login::enter(&visit, &self.access, &sent, &back, gate::peer(request)).await,
                    Err(error) => login::form(&visit, &back, Some((status(&error), &sentence(&error)))),
                };
            }
            ("/logout", true) => return login::leave(&visit, &self.access, request).await,
            ("/prefer", false) => return prefer(&visit.jar, &query, &back),
            _ => {}
        }

        // Identify the caller. On a server with a token, a caller without valid credentials is sent to the login.
        let here = visit.links.bare(path).with_all(query.pairs());
        let caller = gate::caller(request, &self.access).await;
        let context = match caller {
            Ok(caller) => self.context(request, caller, &visit.links, here, query).await,
            Err(error) if status(&error) != StatusCode::UNAUTHORIZED || !self.access.has_token() => Err(error),
            Err(_) if is_post => {
                let text = "Your login has expired, so nothing has changed. Log in and try again.";
                return login::form(&visit, &back, Some((StatusCode::UNAUTHORIZED, text)));
            }
            Err(_) => return go(&visit.links.bare("/login").back_to(&here)),
        };

        match context {
            Ok(mut cx) => {
                let answer = self.handle(&mut cx, path, is_post.then_some(body)).await;
                respond(&visit, &cx, answer).await
            }
            Err(error) => layout::refusal(&visit, status(&error), &sentence(&error)),
        }
    }

    /// Returns the URL at which the browser's machine reaches the API.
    fn api_url(&self, request: &Parts) -> String {
        let scheme = if gate::is_secure(request) { "https" } else { "http" };
        let prefix = if self.options.is_mounted_with_api { nested_prefix(request) } else { "" };
        format!("{scheme}://{}{prefix}", gate::host(request))
    }

    /// Builds the context of a page. If the query selects a namespace, the caller gets its permissions in that
    /// namespace.
    async fn context(
        &self,
        request: &Parts,
        caller: Caller,
        links: &Links,
        here: Link,
        query: Fields,
    ) -> EngineResult<Cx> {
        let choices = Choices { granted: caller.namespaces(), has_all: caller.namespace().is_none() };
        let chosen = query.parse::<Namespace>("namespace")?.filter(|name| Some(name) != caller.namespace());
        let caller = match &chosen {
            Some(name) => caller.within(name).ok_or_else(|| choices.refusal())?,
            None => caller,
        };

        let engine = Arc::new(self.access.guard(caller).for_pages());
        // Take the caller from the guard, which has applied the server's read-only setting.
        let caller = engine.caller().clone();

        Ok(Cx {
            now: engine.server_time_ms().await?,
            engine: engine.clone(),
            guard: engine,
            namespace: caller.namespace().or(chosen.as_ref()).cloned(),
            choices,
            caller,
            links: links.within(chosen),
            path: Fields::default(),
            query,
            form: Fields::default(),
            here,
            headers: request.headers.clone(),
            zones: zones(&request.headers),
            server: self.options.server.clone().unwrap_or_else(|| self.api_url(request)),
            cache: self.cache.clone(),
            lasting_cache: self.lasting_cache.clone(),
        })
    }

    /// Runs the handler for a path. `body` is `Some` for a `POST`.
    async fn handle(&self, cx: &mut Cx, path: &str, body: Option<Body>) -> Answer {
        let is_post = body.is_some();
        let path = if path.is_empty() { "/" } else { path };
        let found = pages::routes().find_map(|route| {
            Some((if is_post { route.post } else { route.get }?, route.matches(path)?, route.changes))
        });
        let Some((handler, named, scope)) = found else {
            return layout::trouble(cx, StatusCode::NOT_FOUND, "The dashboard has no page at this address.").reply();
        };
        cx.path = named;

        match scope {
            Some(_) if cx.caller.is_read_only() => return Err(Denial::ReadOnly.error("this server is read-only")),
            Some(scope) if scope != Scope::Any && !cx.has(scope) => {
                return Err(Denial::ScopeMissing.error(format!("this action needs the scope `{scope}`")));
            }
            _ => {}
        }

        if let Some(body) = body {
            cx.form = form(body, FORM_BYTES_MAX).await?;
        }
        let answer = handler(cx).await;
        if is_post {
            self.cache.clear();
        }
        answer
    }
}

async fn form(body: Body, bytes_max: usize) -> EngineResult<Fields> {
    match tokio::time::timeout(FORM_TIME_MAX, to_bytes(body, bytes_max)).await {
        Ok(Ok(bytes)) => Ok(Fields::decode(&bytes)),
        _ => Err(EngineError::invalid_input(format!(
            "the form took over 30 s to upload, or exceeds {} KiB; try again with less data",
            bytes_max >> 10
        ))),
    }
}

fn go(to: &Link) -> Response {
    Redirect::to(&to.to_string()).into_response()
}

/// Stores the choice of a theme, or of local time or UTC (`clock`), in a cookie for a year.
fn prefer(jar: &Jar, query: &Fields, back: &Link) -> Response {
    let mut response = go(back);
    for (name, cookie) in [("theme", cookies::THEME), ("clock", cookies::CLOCK)] {
        if let Some(value) = query.get(name).filter(|value| ["light", "dark", "local", "utc"].contains(value)) {
            jar.set(&mut response, cookie, value, 365 * 86_400);
        }
    }
    response
}

/// Returns the time zone in which times are shown, and the other one, which appears in tooltips.
fn zones(headers: &HeaderMap) -> Zones {
    let named = cookies::get(headers, cookies::ZONE).filter(|name| name != "UTC");
    let local = named.and_then(|name| TimeZone::get(&name).ok());
    let is_local = cookies::get(headers, cookies::CLOCK).is_some_and(|clock| clock == "local");
    match local {
        Some(local) if is_local => Zones { shown: local, other: Some(TimeZone::UTC), is_local },
        other => Zones { shown: TimeZone::UTC, other, is_local },
    }
}

async fn respond(visit: &Visit, cx: &Cx, answer: Answer) -> Response {
    let page = match answer {
        Ok(Reply::Page(page)) => page,
        Ok(Reply::Raw(response)) => return response,
        Ok(Reply::Go(to, said)) => {
            let mut response = go(&to);
            if let Some(said) = said {
                visit.jar.set(&mut response, cookies::SAID, &said[..said.floor_char_boundary(SAID_BYTES_MAX)], 60);
            }
            return response;
        }
        Err(error) => {
            if status(&error) == StatusCode::INTERNAL_SERVER_ERROR {
                tracing::warn!(page = cx.here.path(), %error, "could not render a dashboard page");
            }
            layout::trouble(cx, status(&error), &sentence(&error))
        }
    };

    // A background refresh must not consume the flash message, because it does not show it.
    let said = cookies::get(&cx.headers, cookies::SAID).filter(|_| !cx.is_poll());
    let mut response = layout::framed(visit, cx, page, said.as_deref()).await;
    if said.is_some() {
        visit.jar.remove(&mut response, cookies::SAID);
    }
    response
}
