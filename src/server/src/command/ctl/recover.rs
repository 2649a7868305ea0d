//! `vesta ctl cluster recover`: quorum recovery for a cluster that has permanently lost its quorum.

use std::io::BufRead;
use std::path::Path;
use std::time::Duration;

use tokio::net::TcpStream;

use crate::command::common::data_directory::{FileAccess, load_settings};
use crate::command::common::{Failure, output};
use crate::compose::forget_cluster;

/// The word that the operator must type to confirm.
const CONFIRMATION_WORD: &str = "recover";
/// The connect timeout when checking whether a router is still running.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

const RECOVERY_EXPLANATION: &str = "\
The cluster needs a majority of the routers that vote in `meta`. If those routers are only stopped or unreachable, bring them back
instead, and nothing is lost. If they are permanently lost, this router can bootstrap a new cluster at its next start.

The database is kept: accounts, contacts, archives and offline messages.
Sessions are lost: all clients log in again. Messages that were neither acknowledged by their recipient nor stored are lost.

All other routers must be stopped. Started after this one, they join as new members (see cluster.rejoin).";

/// Explains the consequences, asks for confirmation, and prepares the router's next start.
pub async fn run(config: Option<&Path>, data: &Path, is_confirmed: bool) -> Result<(), Failure> {
    let settings = load_settings(config, data, FileAccess::None)?;
    check_routers_stopped(&settings.cluster.join).await?;
    output::print_text(format_args!("{RECOVERY_EXPLANATION}\n"));
    output::print_error_line(format_args!(
        "The new cluster gets {} shards. If the old one was resharded, check cluster.shards before you start this router.",
        vesta_router::config::initial_shard_count(settings.cluster.shards)
    ));
    if !is_confirmed {
        ask_for_confirmation()?;
    }
    forget_cluster(&settings, data).await?;
    output::print_line("Start this router now: it bootstraps a new cluster. Then start the others.");
    Ok(())
}

/// Fails if a router accepts connections under one of `names`.
async fn check_routers_stopped(names: &[String]) -> Result<(), Failure> {
    for name in names {
        let Ok(addresses) = tokio::net::lookup_host(name).await else { continue };
        for address in addresses {
            let attempt = tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await;
            if matches!(attempt, Ok(Ok(_))) {
                let text =
                    format!("a router runs at {address}: stop all of them first, or see `vesta ctl cluster status`");
                return Err(Failure::Usage(text));
            }
        }
    }
    Ok(())
}

fn ask_for_confirmation() -> Result<(), Failure> {
    output::print_heading(format_args!("Type `{CONFIRMATION_WORD}` to go on:"));
    let mut line = String::new();
    let unreadable = |reason| Failure::Io { what: "the answer can't be read".into(), reason };
    std::io::stdin().lock().read_line(&mut line).map_err(unreadable)?;
    if line.trim() != CONFIRMATION_WORD {
        return Err(Failure::Usage("nothing was changed".into()));
    }
    Ok(())
}
