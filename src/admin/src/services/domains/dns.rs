//! Checks the DNS records by which clients and servers find a virtual host (RFC 6120 §3.2, XEP-0368). It connects to
//! none of the targets.

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use schemars::JsonSchema;
use serde::Serialize;
use tokio::time::{Instant, timeout_at};
use vesta_dns::{LookupError, Resolver};
use vesta_notice::Notice;

use crate::state::deployment::{Deployment, Service, ascii_name, is_local};

/// The time for all of a host's lookups.
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);
/// SRV lookups end this long before `CHECK_TIMEOUT`, so that time remains for the address lookups.
const ADDRESS_LOOKUP_RESERVE: Duration = Duration::from_secs(1);
const QUERY_TIMEOUT: Duration = Duration::from_secs(3);
const CONCURRENT_LOOKUPS_MAX: usize = 8;
const TARGETS_MAX: usize = 16;

/// Looks up DNS records. Each check creates its own `Checker`, so that no cached answer hides a corrected record.
pub struct Checker(Resolver);

/// What DNS has for a service.
#[derive(Debug)]
pub enum Finding {
    /// SRV records with these hosts and ports. Each host has an address.
    Targets(Vec<(String, u16)>),
    /// SRV records with these hosts and ports, and one with this target, which cannot be resolved.
    SomeTargets(Vec<(String, u16)>, String),
    /// No SRV record, but the domain has an address and the port is the default.
    Fallback,
    /// No SRV record.
    Absent,
    /// An SRV record with the target `.`.
    Disabled,
    /// An SRV record with this target, which has no address. No other target has one either.
    TargetWithoutAddress(String),
}

/// The target of an SRV record for which no address was found.
struct UnresolvedTarget {
    host: String,
    /// `None` if DNS has answered that there is no address.
    lookup_error: Option<Notice>,
}

impl Checker {
    /// Uses these DNS servers, or the system's if there is none.
    ///
    /// # Errors
    /// The system's DNS configuration is missing or invalid.
    pub fn new(servers: &[SocketAddr]) -> Result<Self, String> {
        Resolver::new(servers, QUERY_TIMEOUT).map(Self)
    }

    /// Looks up a service's SRV records and the addresses of their targets.
    ///
    /// # Errors
    /// DNS does not answer.
    pub async fn find(&self, service: &Service) -> Result<Finding, String> {
        Ok(self.look_up(service).await?)
    }

    async fn look_up(&self, service: &Service) -> Result<Finding, Notice> {
        let domain = ascii_name(&service.domain);
        let mut records = self.0.srv_records(service.name, &domain).await.map_err(lookup_failed)?;
        if records.is_empty() {
            return Ok(if self.has_fallback(service, &domain).await? { Finding::Fallback } else { Finding::Absent });
        }
        // An empty host is the target `.`, which says that there is no such service.
        records.retain(|record| !record.host.is_empty());
        records.sort_by_key(|record| record.priority);
        records.truncate(TARGETS_MAX);
        let answers = join_all(records.iter().map(|record| self.addresses(&record.host))).await;
        let mut targets = Vec::new();
        let mut first_unresolved = None;
        for (record, answer) in records.into_iter().zip(answers) {
            let has_address = answer.as_ref().is_ok_and(|addresses| !addresses.is_empty());
            if has_address {
                targets.push((record.host, record.port));
            } else if first_unresolved.is_none() {
                first_unresolved = Some(UnresolvedTarget { host: record.host, lookup_error: answer.err() });
            }
        }
        match first_unresolved {
            None if targets.is_empty() => Ok(Finding::Disabled),
            None => Ok(Finding::Targets(targets)),
            Some(UnresolvedTarget { host, .. }) if !targets.is_empty() => Ok(Finding::SomeTargets(targets, host)),
            Some(UnresolvedTarget { host, lookup_error: None }) => Ok(Finding::TargetWithoutAddress(host)),
            Some(UnresolvedTarget { lookup_error: Some(error), .. }) => Err(error),
        }
    }

    /// Whether the domain's address makes up for an absent SRV record.
    async fn has_fallback(&self, service: &Service, domain: &str) -> Result<bool, Notice> {
        // Without an SRV record, peers try only the default port, and only with StartTLS (RFC 6120 §3.2.2).
        let role = match (service.name, service.port) {
            ("xmpp-client", 5222) => "client",
            ("xmpp-server", 5269) => "server",
            _ => return Ok(false),
        };
        let (found, addresses) = tokio::join!(self.0.service_records(role, domain), self.addresses(domain));
        let peers_try_to_connect = found.uses_fallback || !found.targets.is_empty();
        Ok(peers_try_to_connect && !addresses?.is_empty())
    }

    async fn addresses(&self, name: &str) -> Result<Vec<String>, Notice> {
        let addresses = self.0.addresses(&format!("{name}.")).await.map_err(lookup_failed)?;
        Ok(addresses.iter().map(ToString::to_string).collect())
    }
}

impl Service {
    /// The name of the SRV record, without a final dot.
    pub fn record_name(&self) -> String {
        format!("_{}._tcp.{}", self.name, ascii_name(&self.domain))
    }

    /// Whether the listener expects TLS at once.
    pub fn is_direct_tls(&self) -> bool {
        self.name.starts_with("xmpps")
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum RecordStatus {
    /// The record exists.
    Ok,
    /// The record names a port that must be forwarded to the listener's.
    OtherPort,
    /// The domain has an address, and the port is the default.
    NotNeeded,
    /// The record is absent, and connections work without it.
    Optional,
    /// The record is absent.
    Missing,
    /// The target `.` says that there is no such service.
    Disabled,
    /// The record's target has no address.
    NoAddress,
    /// One target cannot be resolved, and connections use the others.
    Partial,
    /// The lookup failed or timed out.
    NoAnswer,
}

#[derive(Serialize, JsonSchema)]
pub(crate) struct Record {
    pub(crate) status: RecordStatus,
    /// The SRV service, `address` or `web`.
    purpose: &'static str,
    name: String,
    found: Vec<String>,
    /// The record to add, as a line of a zone file. ADDRESS stands for the server's public address.
    add: Option<String>,
    /// The listener's port.
    port: Option<u16>,
    error: Option<Notice>,
}

/// Checks all records of a host. A local name such as `localhost` needs none.
pub(crate) async fn check_host(host: &str, deployment: &Deployment) -> Result<Vec<Record>, String> {
    if is_local(host) {
        return Ok(Vec::new());
    }
    let checker = Checker::new(&deployment.dns_servers)?;
    let deadline = Instant::now() + CHECK_TIMEOUT;
    let mut findings = Vec::new();
    for services in deployment.services.chunks(CONCURRENT_LOOKUPS_MAX) {
        let srv_deadline = deadline - ADDRESS_LOOKUP_RESERVE;
        let lookups = services.iter().map(|service| before(srv_deadline, checker.look_up(service)));
        findings.extend(join_all(lookups).await);
    }
    let target = known_target(&findings).unwrap_or_else(|| ascii_name(host));
    let mut records = vec![address_record("address", &target, before(deadline, checker.addresses(&target)).await)];
    if let Some(name) = deployment.web_name.as_ref().filter(|name| **name != target && !is_local(name)) {
        records.push(address_record("web", name, before(deadline, checker.addresses(name)).await));
    }
    for (service, finding) in deployment.services.iter().zip(findings) {
        // A record for direct TLS is optional if the same peers can use StartTLS.
        let starttls = service.name.replace("xmpps", "xmpp");
        let is_optional = service.is_direct_tls() && deployment.services.iter().any(|it| it.name == starttls);
        records.push(service_record(service, finding, &target, is_optional));
    }
    Ok(records)
}

/// The target for new SRV records: that of the existing ones, because the domain's own address may be a web site's.
pub fn suggested_target(host: &str, findings: &[Result<Finding, String>]) -> String {
    known_target(findings).unwrap_or_else(|| ascii_name(host))
}

/// The first target of the existing SRV records that has an address.
fn known_target<E>(findings: &[Result<Finding, E>]) -> Option<String> {
    findings.iter().flatten().find_map(|finding| match finding {
        Finding::Targets(targets) | Finding::SomeTargets(targets, _) => {
            let (host, _port) = targets.first()?;
            Some(host.clone())
        }
        _ => None,
    })
}

fn lookup_failed(error: LookupError) -> Notice {
    notice!("dns-lookup-failed", "{error}", name = error.name, cause = error.cause)
}

/// Runs a lookup, which fails if it has not finished by the deadline.
async fn before<T>(deadline: Instant, lookup: impl Future<Output = Result<T, Notice>>) -> Result<T, Notice> {
    timeout_at(deadline, lookup).await.map_err(|_| notice!("dns-timed-out", "the DNS server did not answer in time"))?
}

fn address_line(name: &str) -> String {
    format!("{name}. IN A ADDRESS")
}

fn address_record(purpose: &'static str, name: &str, addresses: Result<Vec<String>, Notice>) -> Record {
    let (status, add, error) = match &addresses {
        Ok(addresses) if addresses.is_empty() => (RecordStatus::Missing, Some(address_line(name)), None),
        Ok(_) => (RecordStatus::Ok, None, None),
        Err(error) => (RecordStatus::NoAnswer, None, Some(error.clone())),
    };
    Record { status, purpose, name: name.into(), found: addresses.unwrap_or_default(), add, port: None, error }
}

/// Describes a service's SRV record. If the record is absent or disabled, it suggests one that points to `target`.
fn service_record(service: &Service, finding: Result<Finding, Notice>, target: &str, is_optional: bool) -> Record {
    let name = service.record_name();
    let error = finding.as_ref().err().cloned();
    let line = Some(format!("{name}. IN SRV 0 0 {} {target}.", service.port));
    let (status, found, add) = match finding {
        Ok(Finding::Targets(targets)) => {
            let found = Vec::from_iter(targets.iter().map(|(host, port)| format!("{host}:{port}")));
            let has_same_port = targets.iter().all(|(_, port)| *port == service.port);
            (if has_same_port { RecordStatus::Ok } else { RecordStatus::OtherPort }, found, None)
        }
        Ok(Finding::SomeTargets(targets, unresolved)) => {
            let found = Vec::from_iter(targets.iter().map(|(host, port)| format!("{host}:{port}")));
            (RecordStatus::Partial, found, Some(address_line(&unresolved)))
        }
        Ok(Finding::Fallback) => (RecordStatus::NotNeeded, Vec::new(), None),
        Ok(Finding::Absent) if is_optional => (RecordStatus::Optional, Vec::new(), line),
        Ok(Finding::Absent) => (RecordStatus::Missing, Vec::new(), line),
        Ok(Finding::Disabled) => (RecordStatus::Disabled, vec![".".into()], line),
        Ok(Finding::TargetWithoutAddress(host)) => {
            (RecordStatus::NoAddress, vec![host.clone()], Some(address_line(&host)))
        }
        Err(_) => (RecordStatus::NoAnswer, Vec::new(), None),
    };
    Record { status, purpose: service.name, name, found, add, port: Some(service.port), error }
}
