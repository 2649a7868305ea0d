//! The text that `vesta serve` prints once it is ready: where to connect, and on the first start what to do next.

use std::io::{IsTerminal, Write};
use std::path::Path;

use crate::command::common::DEFAULT_DATA_DIRECTORY;
use crate::compose::Node;
use crate::config::Settings;
use crate::program::program;

pub(crate) const DEBUG_BUILD_NOTICE: &str = "This build is unoptimised. For production, use --release or a package.";

/// Prints the welcome text to standard output.
pub(crate) async fn print(settings: &Settings, data: &Path, node: &Node, is_first_start: bool) {
    let ctl = if data == Path::new(DEFAULT_DATA_DIRECTORY) {
        format!("{} ctl", program())
    } else {
        format!("{} ctl --data {}", program(), data.display())
    };
    let mut text = headline(settings, node);
    if cfg!(debug_assertions) {
        text.push_str(DEBUG_BUILD_NOTICE);
        text.push('\n');
    }
    if is_first_start {
        text.push_str(&first_steps(settings, data, &ctl));
    }
    // The set-up link is a secret, so it must not end up in a log.
    let console_hint =
        if is_stdout_logged() { node.console_hint_without_link(&ctl).await } else { node.console_hint().await };
    text.extend(console_hint);
    text.extend(chat_page_hint(settings, data, node));
    let file_store_problem = node.manager().and_then(|manager| manager.control().file_store_problem());
    text.extend(file_store_problem.map(|problem| format!("The store for uploads is failing: {problem}\n")));
    // Standard output may be closed or full, so nothing waits for this thread.
    std::thread::spawn(move || std::io::stdout().write_all(text.as_bytes()));
}

/// Whether standard output may end up in a log. A container's runtime also logs a terminal, as with `tty: true`. The
/// parent of a container's main process is 0, or an init process.
pub(crate) fn is_stdout_logged() -> bool {
    let may_be_container_process = std::os::unix::process::parent_id() <= 1;
    !std::io::stdout().is_terminal() || may_be_container_process
}

fn headline(settings: &Settings, node: &Node) -> String {
    let domains = Vec::from_iter(settings.hosts.iter().map(|host| host.domain.as_str())).join(", ");
    let mut text = format!("Vesta {} serves {domains}", env!("CARGO_PKG_VERSION"));
    if let Some(addresses) = node.manager().map(|manager| manager.addresses()) {
        for (listeners, kind) in [(&addresses.starttls, "STARTTLS"), (&addresses.direct_tls, "direct TLS")] {
            if let Some(address) = listeners.first() {
                text.push_str(&format!(", {kind} on port {}", address.port()));
            }
        }
    }
    text + ".\n"
}

/// The chat page's URL, and the command that installs it if that is still needed.
fn chat_page_hint(settings: &Settings, data: &Path, node: &Node) -> Option<String> {
    let chat = crate::compose::chat_page_config(settings, data)?;
    let addresses = node.manager()?.addresses();
    let http = addresses.http.first().map(|address| format!("http://localhost:{}", address.port()));
    let https =
        addresses.https.first().map(|address| format!("https://{}:{}", settings.hosts[0].domain, address.port()));
    let local = http.or(https)?;
    let url = settings.web.public_url.as_deref().unwrap_or(&local).trim_end_matches('/');
    Some(if vesta_connection_manager::web::is_chat_installed(&chat.directory) {
        format!("Chat in your browser at {url}/chat/\n")
    } else {
        format!("Chat in your browser at {url}/chat/ after you have run:\n    {}\n", chat.install_command)
    })
}

/// What the first start has created, and how to add users. `ctl` is the command line that runs `vesta ctl`.
fn first_steps(settings: &Settings, data: &Path, ctl: &str) -> String {
    let domain = &settings.hosts[0].domain;
    let suffix = if settings.hosts.len() == 1 { String::new() } else { format!("@{domain}") };
    let ca = vesta_connection_manager::local_ca_file(&data.join(crate::compose::CERTIFICATES_DIRECTORY), domain);
    let certificate = if ca.exists() {
        format!(
            " and a certificate for {domain}.\nClients can trust its CA, which is valid only for {domain}:\n    {}",
            ca.display()
        )
    } else {
        ".".to_owned()
    };
    format!(
        "\nMade the data directory {} with a database{certificate}\n\n\
         Add two users in a second shell:\n    {ctl} user add romeo{suffix}\n    {ctl} user add juliet{suffix}\n",
        data.display()
    )
}
