//! `leasehold dashboard`: serves the pages of a remote server on loopback.
//!
//! The pages call that server with the command's key, so it checks and audits every call.

use leasehold_cli::{DashboardArgs, output};
use std::process::ExitCode;

pub async fn run(args: DashboardArgs) -> ExitCode {
    Box::pin(serve(args)).await.unwrap_or_else(|error| {
        output::note(&format!("error: {error}"));
        ExitCode::FAILURE
    })
}

#[cfg(not(feature = "dashboard"))]
#[expect(clippy::unused_async, reason = "it has the signature of the function for the other build")]
async fn serve(_: DashboardArgs) -> Result<ExitCode, String> {
    Err("this binary was built without the dashboard; build it with the feature `dashboard`".to_owned())
}

#[cfg(feature = "dashboard")]
async fn serve(mut args: DashboardArgs) -> Result<ExitCode, String> {
    use crate::options::edge::detail;
    use crate::serve::process::Stop;
    use axum::response::Redirect;
    use leasehold_access::{Access, Caller};
    use std::sync::Arc;

    let mut options = leasehold::embed::dashboard::Options::default();
    // Normalise the path prefix: `ui/` becomes `/ui`, and `/` becomes empty.
    let words = args.prefix.split('/').filter(|word| !word.is_empty());
    options.prefix = words.flat_map(|word| ["/", word]).collect();
    options.check().map_err(|error| detail(&error))?;

    // The pages offer only what the command's key is allowed to do.
    let engine = args.client(crate::config::server_address).await.map_err(|error| error.to_string())?;
    options.server = Some(args.connection.url.clone());
    let me = engine.whoami().await.map_err(|error| detail(&error))?;
    let mut caller = Caller::remote(&me.name, &me.scopes, me.namespace.as_deref()).map_err(|error| detail(&error))?;
    if let Some(groups) = me.groups.clone() {
        caller = caller.personal(groups);
    }
    if args.read_only || me.read_only {
        caller = caller.read_only();
    }

    let mut stop = Stop::new().map_err(|error| format!("cannot install signal handlers: {error}"))?;
    let (listener, address) = crate::dev::listen(args.port).await?;
    let (home, url) = (options.prefix.clone(), format!("http://{address}{}", options.prefix));
    let mut router = leasehold_dashboard::router(Access::fixed(Arc::new(engine), caller), options);
    if !home.is_empty() {
        router = router.route("/", axum::routing::get(move || std::future::ready(Redirect::to(&home))));
    }

    if args.connection.json {
        output::json(&serde_json::json!({ "dashboard": url }));
    } else {
        output::data(&url);
    }
    output::note(&output::printable(&format!(
        "leasehold: every user of this machine can use this dashboard as {}",
        me.name
    )));
    if args.open {
        leasehold_cli::open_browser(&url);
    }

    // Nothing is lost with an open page, so its requests are not waited for.
    tokio::select! {
        Err(error) = leasehold_http::serve(listener, router, std::future::pending()) => {
            Err(format!("the HTTP server stopped: {error}"))
        }
        _ = stop.next() => Ok(ExitCode::SUCCESS),
    }
}
