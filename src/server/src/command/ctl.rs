//! `vesta ctl …`: asks and tells a running server, over its Unix socket on the same machine, or over mutual TLS from elsewhere.

use std::io::{BufRead, IsTerminal};
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use vesta_wire::administration::{
    AccountAction, AccountCommand, Administration, AdministrationAddress, ClusterCommand, ClusterStatus, GroupStatus,
    RouterStatus,
};
use vesta_wire::grpc::AdministrationClient;
use vesta_wire::tls::{NodeTls, NodeTlsFiles, Security};
use vesta_xmpp::{BareJid, Jid, Secret};

use super::ban::Ban;
use super::{DEFAULT_DATA, Failure, output, recover, room, runtime};

/// `vesta ctl`.
#[derive(Debug, Args)]
pub struct Ctl {
    /// The data directory of a server on this machine: its socket is there.
    #[arg(long, default_value = DEFAULT_DATA, value_name = "DIR", global = true)]
    data: PathBuf,
    /// A router elsewhere: `host:port` of its `cluster.listen`. Needs --authority, --certificate and --key.
    #[arg(long, value_name = "HOST:PORT", global = true, requires_all = ["authority", "certificate", "key"])]
    address: Option<String>,
    /// PEM file with the cluster's authority.
    #[arg(long, value_name = "FILE", global = true)]
    authority: Option<PathBuf>,
    /// PEM file with an administrator's certificate.
    #[arg(long, value_name = "FILE", global = true)]
    certificate: Option<PathBuf>,
    /// PEM file with its key.
    #[arg(long, value_name = "FILE", global = true)]
    key: Option<PathBuf>,
    #[command(subcommand)]
    subject: Subject,
}

#[derive(Debug, Subcommand)]
enum Subject {
    /// Accounts.
    #[command(subcommand)]
    User(UserAction),
    /// Sessions of clients.
    #[command(subcommand)]
    Session(SessionAction),
    /// Rooms.
    #[command(subcommand)]
    Room(room::Action),
    /// The cluster.
    #[command(subcommand)]
    Cluster(ClusterAction),
    /// Banned addresses.
    Ban(Ban),
}

#[derive(Debug, Subcommand)]
enum UserAction {
    /// Makes an account. The password is asked for, or read as a line from standard input.
    Add {
        /// user@domain
        account: String,
    },
    /// Sets a new password; the account's sessions end.
    Passwd {
        /// user@domain
        account: String,
    },
    /// Removes an account, all its data and its sessions.
    Remove {
        /// user@domain
        account: String,
    },
    /// Lists the accounts of a domain.
    List {
        /// The domain.
        domain: String,
    },
}

#[derive(Debug, Subcommand)]
enum SessionAction {
    /// Lists sessions.
    List {
        /// Only of this domain.
        domain: Option<String>,
    },
    /// Ends a session (user@domain/resource), or all of an account (user@domain).
    Close {
        /// Whose.
        address: String,
    },
}

#[derive(Debug, Subcommand)]
enum ClusterAction {
    /// Shows routers, connection managers, shards with their leaders, and the database.
    Status,
    /// Relieves a router of its shards and lets it go: it ends by itself. Also for one that is lost for good.
    Decommission {
        /// Its name.
        router: String,
    },
    /// Says how many routers the cluster is to have at most. Those that are too many, the last by the numbers in their names, are
    /// decommissioned.
    Size {
        /// A number, or `any` for as many as come.
        routers: String,
    },
    /// Founds the cluster anew when a majority of the routers that decide for it is lost for good. Says what that costs, and asks for a
    /// word. To be run on the machine of a router, while all of them are stopped.
    Recover {
        /// The configuration file of the router.
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
    },
}

impl Ctl {
    /// Does what was asked.
    pub fn run(self) -> Result<(), Failure> {
        runtime(1)?.block_on(async {
            match &self.subject {
                Subject::User(action) => user(&self, action).await,
                Subject::Session(action) => session(&self.connect().await?, action).await,
                Subject::Room(action) => room::run(&self.connect().await?, action).await,
                Subject::Cluster(ClusterAction::Recover { config }) => {
                    recover::run(config.as_deref(), &self.data).await
                }
                Subject::Cluster(action) => cluster(&self.connect().await?, action).await,
                Subject::Ban(ban) => ban.run().await,
            }
        })
    }

    async fn connect(&self) -> Result<AdministrationClient, Failure> {
        let (address, security) = match (&self.address, &self.authority, &self.certificate, &self.key) {
            (Some(address), Some(ca), Some(certificate), Some(key)) => {
                let files = NodeTlsFiles { ca: ca.clone(), certificate: certificate.clone(), key: key.clone() };
                let tls = NodeTls::load(files).map_err(|error| Failure::Usage(error.to_string()))?;
                (AdministrationAddress::Network(address.clone()), Security::MutualTls(tls))
            }
            _ => {
                let socket = self.data.join(crate::compose::SOCKET);
                if !socket.exists() {
                    return Err(Failure::Unreachable(format!(
                        "no server runs with the data directory {} (there is no {}): start it, or name its directory with \
                         --data, or a router elsewhere with --address",
                        self.data.display(),
                        socket.display()
                    )));
                }
                (AdministrationAddress::Socket(socket), Security::PlainText)
            }
        };
        let connected = AdministrationClient::connect(&address, &security).await;
        connected.map_err(|error| Failure::Unreachable(error.to_string()))
    }
}

pub(super) fn account_of(text: &str) -> Result<BareJid, Failure> {
    let account = BareJid::parse(text);
    let account =
        account.map_err(|error| Failure::Usage(format!("{text:?} is not an account (user@domain): {error}")))?;
    match account.local() {
        Some(_) => Ok(account),
        None => Err(Failure::Usage(format!("{text:?} is not an account: write it as user@domain"))),
    }
}

async fn carry_out(server: &AdministrationClient, account: BareJid, action: AccountAction) -> Result<(), Failure> {
    patiently(server.administer(AccountCommand { account, action })).await?;
    Ok(())
}

/// Waits for an answer. A router waits a while for a shard's leader and for the database: who sits before it is told.
pub(super) async fn patiently<T>(mut answer: impl Future<Output = T> + Unpin) -> T {
    /// After that it is told.
    const SOON: Duration = Duration::from_secs(1);
    match tokio::time::timeout(SOON, &mut answer).await {
        Ok(answer) => answer,
        Err(_) => {
            eprintln!("vesta: no answer yet, the server may be waiting for another one or for its database");
            answer.await
        }
    }
}

async fn user(ctl: &Ctl, action: &UserAction) -> Result<(), Failure> {
    match action {
        UserAction::Add { account } => {
            let (account, server) = (account_of(account)?, ctl.connect().await?);
            let password = ask_password()?;
            carry_out(&server, account.clone(), AccountAction::Create { password }).await?;
            output::line(format_args!("{account} was added."));
        }
        UserAction::Passwd { account } => {
            let (account, server) = (account_of(account)?, ctl.connect().await?);
            let password = ask_password()?;
            carry_out(&server, account.clone(), AccountAction::SetPassword { password }).await?;
            output::line(format_args!("{account} has a new password; its sessions were ended."));
        }
        UserAction::Remove { account } => {
            let (account, server) = (account_of(account)?, ctl.connect().await?);
            carry_out(&server, account.clone(), AccountAction::Remove).await?;
            output::line(format_args!("{account} was removed."));
        }
        UserAction::List { domain } => list_users(&ctl.connect().await?, domain).await?,
    }
    Ok(())
}

async fn list_users(server: &AdministrationClient, domain: &str) -> Result<(), Failure> {
    /// Rows of one question.
    const PAGE: u32 = 1_000;
    let mut after: Option<BareJid> = None;
    loop {
        let rows = patiently(server.users(domain, after.as_ref(), PAGE)).await?;
        for row in &rows {
            output::line(&row.account);
        }
        match rows.last() {
            Some(last) if rows.len() == PAGE as usize => after = Some(last.account.clone()),
            _ => return Ok(()),
        }
    }
}

async fn session(server: &AdministrationClient, action: &SessionAction) -> Result<(), Failure> {
    /// Sessions shown; a cluster may have millions.
    const ROWS: u32 = 10_000;
    match action {
        SessionAction::List { domain } => {
            let rows = patiently(server.sessions(domain.as_deref(), ROWS)).await?;
            for row in &rows {
                let priority = row.priority.map_or_else(|| "-".to_owned(), |priority| priority.to_string());
                output::line(format_args!(
                    "{}\tmanager {}\tshard {}\tpriority {priority}",
                    row.jid, row.manager, row.shard
                ));
            }
            if rows.len() == ROWS as usize {
                eprintln!("(only the first {ROWS} are shown)");
            }
        }
        SessionAction::Close { address } => {
            let address =
                Jid::parse(address).map_err(|error| Failure::Usage(format!("{address:?} is no address: {error}")))?;
            let resource = address.resource().map(str::to_owned);
            carry_out(server, account_of(address.bare_str())?, AccountAction::CloseSessions { resource }).await?;
            output::line(format_args!("{address} was closed."));
        }
    }
    Ok(())
}

async fn cluster(server: &AdministrationClient, action: &ClusterAction) -> Result<(), Failure> {
    match action {
        ClusterAction::Status => print_status(&patiently(server.cluster_status()).await?),
        ClusterAction::Decommission { router } => {
            patiently(server.order(ClusterCommand::Decommission { router: router.clone() })).await?;
            output::line(format_args!(
                "{router} is being relieved of its shards and ends then; `vesta ctl cluster status` shows how far it is."
            ));
        }
        ClusterAction::Size { routers } => {
            let size = match routers.as_str() {
                "any" => None,
                number => Some(
                    number.parse().map_err(|_| Failure::Usage(format!("{number:?} is no number, and not `any`")))?,
                ),
            };
            patiently(server.order(ClusterCommand::Resize { size })).await?;
            match size {
                Some(size) => output::line(format_args!("The cluster is to have {size} routers at most.")),
                None => output::line("The cluster takes as many routers as come."),
            }
        }
        // Needs no server: see `Ctl::run`.
        ClusterAction::Recover { .. } => {}
    }
    Ok(())
}

/// Reads a password: from a person twice and without echo, from a pipe one line.
fn ask_password() -> Result<Secret, Failure> {
    let unreadable = |reason| Failure::Io { what: "the password can't be read".into(), reason };
    if std::io::stdin().is_terminal() {
        let first = rpassword::prompt_password("Password: ").map_err(unreadable)?;
        let second = rpassword::prompt_password("Once more: ").map_err(unreadable)?;
        if first != second {
            return Err(Failure::Usage("the two passwords differ; nothing was changed".into()));
        }
        return Ok(Secret::from(first.as_str()));
    }
    let mut line = String::new();
    std::io::stdin().lock().read_line(&mut line).map_err(unreadable)?;
    let password = line.trim_end_matches(['\n', '\r']);
    if password.is_empty() {
        return Err(Failure::Usage("a password is wanted as a line on standard input".into()));
    }
    Ok(Secret::from(password))
}

fn print_status(status: &ClusterStatus) {
    let ClusterStatus { cluster, version, level, .. } = status;
    output::line(format_args!("cluster {cluster} (Vesta {version}, feature level {level})"));
    output::line(format_args!("\nrouters"));
    status.routers.iter().for_each(|router| output::line(format_args!("  {}", router_line(router, &status.groups))));
    let size = status.size.map_or_else(String::new, |size| format!(" of at most {size}"));
    let placement = match status.unsettled {
        0 => "every shard is in its place".to_owned(),
        count => format!("{count} shards are on their way"),
    };
    output::line(format_args!("  {} routers{size}, {placement}", status.routers.len()));
    output::line(format_args!("\nconnection managers"));
    for manager in &status.managers {
        output::line(format_args!("  {:<20} {} sessions", manager.name, manager.sessions));
    }
    output::line(format_args!("\ngroups"));
    for group in &status.groups {
        output::line(format_args!("  {}", group_line(group)));
    }
    let state = if status.database.reachable { "answers" } else { "DOES NOT ANSWER" };
    output::line(format_args!("\ndatabase {state}: {}", status.database.note));
}

fn router_line(router: &RouterStatus, groups: &[GroupStatus]) -> String {
    let shards = || groups.iter().filter(|group| group.shard.is_some());
    let holds = shards().filter(|group| group.voters.contains(&router.node)).count();
    let leads = shards().filter(|group| group.leader == Some(router.node)).count();
    let state = match (router.reachable, router.leaves) {
        (true, false) => "up",
        (false, false) => "unreachable",
        (true, true) => "leaves",
        (false, true) => "unreachable, leaves",
    };
    let zone = if router.zone.is_empty() { String::new() } else { format!(" in {}", router.zone) };
    let RouterStatus { name, node, address, .. } = router;
    format!("{name:<20} id {node:<4} {address:<24} {state}{zone}, holds {holds} shards, leads {leads}")
}

fn group_line(group: &GroupStatus) -> String {
    let name = group.shard.map_or_else(|| "meta".to_owned(), |shard| format!("shard {shard}"));
    let leader = group.leader.map_or_else(|| "NO LEADER".to_owned(), |node| format!("leader {node}"));
    let list = |nodes: &[vesta_wire::NodeId]| nodes.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ");
    let next = if group.next.is_empty() { String::new() } else { format!(" to become {}", list(&group.next)) };
    let sessions = group.sessions.map_or_else(String::new, |count| format!(", {count} sessions"));
    format!("{name:<10} {leader} in term {}, voters {}{next}{sessions}", group.term.0, list(&group.voters))
}
