//! Opens a page of the dashboard in a browser.

use crate::output;
use std::process::{Command, Stdio};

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
