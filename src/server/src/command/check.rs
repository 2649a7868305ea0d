//! `vesta check …`: checks the DNS records of a deployment.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Subcommand;
use vesta_connection_manager::peers::dns::{Resolver, domain_to_ascii};

use super::{Failure, build_runtime, output};
use crate::config::peers::service_domains;
use crate::config::{Settings, environment, load};

/// The subcommands of `vesta check`.
#[derive(Debug, Subcommand)]
pub enum CheckAction {
    /// Look up the DNS records that clients and other servers need, and print the missing ones.
    Dns {
        /// Configuration file. Without one, the defaults and VESTA_… variables apply.
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
    },
}

impl CheckAction {
    /// Runs the subcommand.
    pub fn run(self) -> Result<(), Failure> {
        let CheckAction::Dns { config } = self;
        build_runtime(1)?.block_on(check_dns(&load(config.as_deref(), environment())?))
    }
}

async fn check_dns(settings: &Settings) -> Result<(), Failure> {
    let (resolver, mut missing) = (Resolver::new().map_err(Failure::Unreachable)?, 0);
    let Settings { clients, federation, .. } = settings;
    for host in &settings.hosts {
        let mut records = vec![
            ("xmpp-client", host.domain.clone(), &clients.starttls),
            ("xmpps-client", host.domain.clone(), &clients.direct_tls),
        ];
        let components = settings
            .components
            .external
            .iter()
            .filter(|it| it.host.as_ref() == Some(&host.domain))
            .map(|it| it.domain.clone());
        let services = service_domains(&load::host_modules_config(&settings.modules, host)?, &host.domain);
        for domain in [host.domain.clone()].into_iter().chain(services).chain(components) {
            records.extend([
                ("xmpp-server", domain.clone(), &federation.starttls),
                ("xmpps-server", domain, &federation.direct_tls),
            ]);
        }
        for (service, domain, listeners) in records {
            let Some(port) = listeners.first().map(SocketAddr::port) else { continue };
            let (status, detail) = check_srv_record(&resolver, service, &domain, port, &host.domain)
                .await
                .map_err(Failure::Unreachable)?;
            missing += usize::from(status == "missing");
            output::print_row([status, &format!("_{service}._tcp.{}", domain_to_ascii(&domain)), &detail]);
        }
    }
    match missing {
        0 => Ok(()),
        _ => Err(Failure::Unreachable(format!("missing DNS records: {missing}"))),
    }
}

/// Checks one SRV record. Returns `ok`, `optional` or `missing`, with the targets found or the record to add.
async fn check_srv_record(
    resolver: &Resolver,
    service: &str,
    domain: &str,
    port: u16,
    host: &str,
) -> Result<(&'static str, String), String> {
    let mut found = Vec::new();
    for (.., route) in resolver.srv_records(service, domain).await? {
        if route.host.is_empty() {
            return Ok(("missing", "the target \".\" says that there is no such service".into()));
        }
        if resolver.resolve_addresses(&route.host).await?.is_empty() {
            return Ok(("missing", format!("add an A or AAAA record for {}", route.host)));
        }
        let note = if route.port == port { String::new() } else { format!(" (must be forwarded to port {port})") };
        found.push(format!("{}:{}{note}", route.host.trim_end_matches('.'), route.port));
    }
    let advice = format!("add: SRV 0 0 {port} {}.", domain_to_ascii(host));
    let is_default_port = [("xmpp-client", 5222), ("xmpp-server", 5269)].contains(&(service, port));
    Ok(if !found.is_empty() {
        ("ok", found.join(", "))
    } else if is_default_port && !resolver.resolve_addresses(&format!("{}.", domain_to_ascii(domain))).await?.is_empty()
    {
        ("ok", format!("not needed, because {domain} has an address and the port is the default"))
    } else {
        (if service.starts_with("xmpps") { "optional" } else { "missing" }, advice)
    })
}
