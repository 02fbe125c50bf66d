//! `leasehold open`: prints the address of a page of the dashboard, and opens it in a browser.

use crate::connection::Connection;
use crate::error::{CliError, invalid};
use crate::output;
use clap::Args;
use leasehold_core::ids::{ExecutionId, FlowId};
use serde_json::json;
use std::process::{Command, Stdio};

/// Open the dashboard page of an execution or a flow in a browser.
#[derive(Args, Debug)]
pub struct OpenArgs {
    /// The execution id or flow id. Omit it to open the overview page.
    id: Option<String>,
    /// Print the URL without opening a browser.
    #[arg(long)]
    print: bool,
    /// The path of the dashboard on the server.
    #[arg(long, default_value = "/ui")]
    prefix: String,
    #[command(flatten)]
    pub(crate) connection: Connection,
}

impl OpenArgs {
    pub(crate) fn run(&self) -> Result<(), CliError> {
        let page = self.id.as_deref().map(page).transpose()?;
        let server = self.connection.server()?;
        let parts = [server.url(), self.prefix.trim_matches('/'), page.as_deref().unwrap_or_default()];
        let url = parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("/");
        output::outcome(&json!({"url": url}), &[&url], self.connection.json);
        if !(self.print || self.connection.json) {
            open_browser(&url);
        }
        Ok(())
    }
}

fn page(id: &str) -> Result<String, CliError> {
    match (id.trim().parse::<ExecutionId>(), id.trim().parse::<FlowId>()) {
        (Ok(id), _) => Ok(format!("executions/{}", id.plain())),
        (_, Ok(id)) => Ok(format!("flows/{id}")),
        _ => Err(invalid("id", "expected an execution id (such as fp7-UUID) or a flow id (a UUID)")),
    }
}

/// Opens an address in the program that `BROWSER` names, or in the desktop's browser. A failure is only noted.
pub fn open_browser(url: &str) {
    let variable = |name| std::env::var_os(name).filter(|value| !value.is_empty());
    let (program, first) = match variable("BROWSER") {
        Some(program) => (program, None),
        None if cfg!(target_os = "macos") => ("open".into(), None),
        None if cfg!(windows) => ("rundll32".into(), Some("url.dll,FileProtocolHandler")),
        None if ["DISPLAY", "WAYLAND_DISPLAY", "WSL_DISTRO_NAME"].into_iter().any(|name| variable(name).is_some()) => {
            ("xdg-open".into(), None)
        }
        None => {
            return output::note(
                "no desktop was detected; open the URL in your browser, or set the BROWSER environment variable",
            );
        }
    };
    let mut command = Command::new(&program);
    command.args(first).arg(url).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    // Ctrl-C on a server that has opened the browser must not end the browser.
    #[cfg(unix)]
    std::os::unix::process::CommandExt::process_group(&mut command, 0);
    match command.spawn() {
        // A browser may run for longer than this process.
        Ok(mut browser) => drop(std::thread::spawn(move || browser.wait())),
        Err(error) => output::note(&output::printable(&format!(
            "{} cannot be started: {error}; open the URL in your browser, or set the BROWSER environment variable",
            program.display()
        ))),
    }
}
