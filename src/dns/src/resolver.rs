//! Queries DNS servers, and tells an absent record from a failed lookup.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use hickory_resolver::TokioResolver;
use hickory_resolver::config::{LookupIpStrategy, NameServerConfig, ResolveHosts, ResolverConfig, ResolverOpts};
use hickory_resolver::net::NetError;
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::proto::rr::{RData, RecordType};

/// The most lookups that follow one chain of CNAME records.
const CNAME_CHAIN_MAX: usize = 12;
/// How much later than the previous DNS server each further one is asked.
const NEXT_SERVER_DELAY: Duration = Duration::from_millis(400);

/// No DNS server gave an answer, so the records may exist.
#[derive(Clone, Debug, thiserror::Error)]
#[error("cannot look up {name}: {cause}")]
pub struct LookupError {
    /// The name that was looked up.
    pub name: String,
    /// Why the lookup has failed.
    pub cause: String,
}

/// An SRV record (RFC 2782).
#[derive(Clone, Debug)]
pub struct SrvRecord {
    /// Records with a lower number are tried first.
    pub priority: u16,
    /// The share of connections among the records of one priority.
    pub weight: u16,
    /// The target without its final dot. Empty for `.`, which says that the service is not offered.
    pub host: String,
    /// The TCP port.
    pub port: u16,
}

/// A DNS resolver with a cache.
#[derive(Debug)]
pub struct Resolver {
    /// One per DNS server, because Hickory tries no other server after SERVFAIL or REFUSED.
    servers: Vec<TokioResolver>,
}

impl Resolver {
    /// Uses the DNS servers at `addresses`, or the system's if there is none. `timeout` applies to each query.
    ///
    /// # Errors
    /// The system's DNS configuration is missing or invalid.
    pub fn new(addresses: &[SocketAddr], timeout: Duration) -> Result<Self, String> {
        let (config, mut options) = if addresses.is_empty() {
            hickory_resolver::system_conf::read_system_conf()
                .map_err(|error| format!("cannot read the system's DNS configuration: {error}"))?
        } else {
            let mut options = ResolverOpts::default();
            options.use_hosts_file = ResolveHosts::Never;
            (ResolverConfig::from_name_servers(addresses.iter().map(name_server).collect()), options)
        };
        adjust_options(&mut options, timeout);
        let mut servers = Vec::new();
        for server in &config.name_servers {
            servers.push(resolver_for(server, &config, &options)?);
        }
        Ok(Self { servers })
    }

    /// A host's IPv4 and IPv6 addresses. Without a final dot, the system's search list applies.
    ///
    /// # Errors
    /// No DNS server gives an answer.
    pub async fn addresses(&self, host: &str) -> Result<Vec<IpAddr>, LookupError> {
        if let Ok(address) = host.trim_end_matches('.').parse() {
            return Ok(vec![address]);
        }
        let answer = self.first_answer(host, |server| server.lookup_ip(host.to_owned())).await?;
        Ok(answer.map(|answer| answer.iter().collect()).unwrap_or_default())
    }

    /// The SRV records of `_SERVICE._tcp.DOMAIN`. `domain` is in ASCII.
    ///
    /// # Errors
    /// No DNS server gives an answer, or CNAME records form a loop.
    pub async fn srv_records(&self, service: &str, domain: &str) -> Result<Vec<SrvRecord>, LookupError> {
        // Hickory discards SRV records that follow a CNAME in an answer, so the chain is followed here.
        let mut name = format!("_{service}._tcp.{domain}.");
        for _ in 0..CNAME_CHAIN_MAX {
            match Box::pin(self.srv_or_cname(&name)).await?.as_slice() {
                [RData::CNAME(alias), ..] => name = alias.0.to_ascii(),
                records => return Ok(records.iter().filter_map(srv_record).collect()),
            }
        }
        Err(LookupError { name, cause: "its CNAME records form a loop, or too long a chain".into() })
    }

    /// Looks up the SRV and CNAME records of `name` concurrently. A name has at most one of the two types, so the first
    /// answer with records decides. A failed lookup is an error only if the other one finds no records.
    async fn srv_or_cname(&self, name: &str) -> Result<Vec<RData>, LookupError> {
        let mut queries =
            FuturesUnordered::from_iter([self.records(name, RecordType::SRV), self.records(name, RecordType::CNAME)]);
        let mut outcome = Ok(Vec::new());
        while let Some(answer) = queries.next().await {
            match answer {
                Ok(records) if records.is_empty() => {}
                Ok(records) => return Ok(records),
                Err(error) => outcome = Err(error),
            }
        }
        outcome
    }

    /// The records of exactly this name and type.
    async fn records(&self, name: &str, kind: RecordType) -> Result<Vec<RData>, LookupError> {
        let answer = self.first_answer(name, |server| server.lookup(name.to_owned(), kind)).await?;
        let Some(answer) = answer else { return Ok(Vec::new()) };
        let records = answer.answers().iter();
        let own = records.filter(|it| it.record_type() == kind && it.name.to_ascii().eq_ignore_ascii_case(name));
        Ok(own.map(|record| record.data.clone()).collect())
    }

    /// Asks the DNS servers, each `NEXT_SERVER_DELAY` after the previous one, and returns the first answer. Returns
    /// `None` if that answer says that there are no records.
    async fn first_answer<'a, T, F: Future<Output = Result<T, NetError>>>(
        &'a self,
        name: &str,
        query: impl Fn(&'a TokioResolver) -> F,
    ) -> Result<Option<T>, LookupError> {
        let mut queries = FuturesUnordered::new();
        for (index, server) in (0u32..).zip(&self.servers) {
            let query = query(server);
            queries.push(async move {
                tokio::time::sleep(NEXT_SERVER_DELAY * index).await;
                query.await
            });
        }
        let mut cause = "no DNS server is configured".to_owned();
        while let Some(outcome) = queries.next().await {
            match outcome {
                Ok(answer) => return Ok(Some(answer)),
                Err(error) if error.is_no_records_found() => return Ok(None),
                Err(error) => cause = error.to_string(),
            }
        }
        Err(LookupError { name: name.into(), cause })
    }
}

/// Sets the options that apply to every DNS server, whether it comes from the system or from the caller.
fn adjust_options(options: &mut ResolverOpts, timeout: Duration) {
    options.positive_max_ttl = Some(Duration::from_secs(3600));
    options.negative_max_ttl = Some(Duration::from_secs(60));
    options.ip_strategy = LookupIpStrategy::Ipv4AndIpv6;
    // No further attempts are needed, because lost datagrams are retransmitted within the timeout.
    options.timeout = timeout;
    options.attempts = 0;
    // Otherwise Hickory can cache a CNAME's target as having no SRV records.
    options.preserve_intermediates = false;
}

/// A Hickory resolver that is like `config`, but asks only `server`.
fn resolver_for(
    server: &NameServerConfig,
    config: &ResolverConfig,
    options: &ResolverOpts,
) -> Result<TokioResolver, String> {
    let mut config = config.clone();
    config.name_servers = vec![server.clone()];
    let mut builder = TokioResolver::builder_with_config(config, TokioRuntimeProvider::default());
    *builder.options_mut() = options.clone();
    builder.build().map_err(|error| format!("cannot create a DNS resolver: {error}"))
}

fn name_server(address: &SocketAddr) -> NameServerConfig {
    let mut server = NameServerConfig::udp_and_tcp(address.ip());
    for connection in &mut server.connections {
        connection.port = address.port();
    }
    server
}

fn srv_record(data: &RData) -> Option<SrvRecord> {
    let RData::SRV(srv) = data else { return None };
    let host = srv.target.to_ascii().trim_end_matches('.').to_owned();
    Some(SrvRecord { priority: srv.priority, weight: srv.weight, host, port: srv.port })
}
