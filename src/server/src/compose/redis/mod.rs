//! Shares the reputation of IP addresses between connection managers through Redis.
//!
//! | key | holds |
//! |---|---|
//! | `vesta:failed:ADDRESS` | the failed logins from an address; expires automatically |
//! | `vesta:failed:ADDRESS:ACCOUNT` | the same for one account, which appears as a digest |
//! | `vesta:connections` | each connection manager's report: its expiry time, and the connection count per address |
//! | `vesta:bans` | banned addresses, sorted by when the ban ends |
//!
//! All times come from Redis's clock, so the connection managers' clocks need not agree. In Redis Cluster, keys begin
//! with `{vesta}` instead of `vesta`.

mod connection;
mod url;

use std::collections::HashMap;
use std::fmt;
use std::net::IpAddr;
use std::time::Duration;

use async_trait::async_trait;
use aws_lc_rs::digest::{SHA256, digest};
use redis::{AsyncCommands, RedisError};
use vesta_connection_manager::reputation::{ClusterReport, LoginFailureCounts, ReputationStore, StoreUnavailable};
use vesta_xmpp::BareJid;

use self::connection::{Connection, Connector};
use crate::config::secrets::Credentials;

const CONNECTIONS_KEY: &str = "connections";
const BANS_KEY: &str = "bans";
/// How long a connection manager's report stays valid unless it is renewed.
const REPORT_TTL: Duration = Duration::from_secs(10);

/// A script that stores one connection manager's report and returns the current time, the other managers' reports
/// and the bans. It deletes expired reports and bans.
///
/// Its keys are `CONNECTIONS_KEY` and `BANS_KEY`. Its arguments are the manager's name, the report's lifetime in
/// milliseconds, and the report.
const EXCHANGE_REPORTS_SCRIPT: &str = "
local time = redis.call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
local others = {}
local all = redis.call('HGETALL', KEYS[1])
for at = 1, #all, 2 do
  if all[at] ~= ARGV[1] then
    if tonumber(string.match(all[at + 1], '^%d+')) > now then
      others[#others + 1] = all[at + 1]
    else
      redis.call('HDEL', KEYS[1], all[at])
    end
  end
end
redis.call('HSET', KEYS[1], ARGV[1], string.format('%.0f', now + ARGV[2]) .. ARGV[3])
redis.call('PEXPIRE', KEYS[1], ARGV[2])
redis.call('ZREMRANGEBYSCORE', KEYS[2], '-inf', now)
return {now, others, redis.call('ZRANGE', KEYS[2], 0, -1, 'WITHSCORES')}";

/// A script that bans an address, starting now. Its arguments are the address and the duration in milliseconds.
const BAN_SCRIPT: &str = "
local time = redis.call('TIME')
redis.call('ZADD', KEYS[1], time[1] * 1000 + math.floor(time[2] / 1000) + ARGV[2], ARGV[1])";

/// A script that counts a failed login in both counters of an IP address: the one for the account, and the total. The
/// first failure sets the expiry.
const COUNT_FAILURE_SCRIPT: &str = "
local counts = {}
for at, key in ipairs(KEYS) do
  redis.call('SET', key, 0, 'PX', ARGV[1], 'NX')
  counts[at] = redis.call('INCR', key)
end
return counts";

/// Limits and bans that are shared through Redis.
pub struct RedisReputation {
    connector: Connector,
    /// This connection manager's name.
    name: String,
    failure_ttl: Duration,
}

impl fmt::Debug for RedisReputation {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("RedisReputation").field("name", &self.name).finish_non_exhaustive()
    }
}

impl RedisReputation {
    /// Creates the store of the connection manager `name`, which connects on first use. A counter of failed logins
    /// expires `failure_ttl` after the first failure.
    ///
    /// # Errors
    /// The URL is invalid.
    pub fn new(credentials: &Credentials, name: &str, failure_ttl: Duration) -> Result<Self, String> {
        Ok(Self { connector: Connector::new(url::parse(credentials)?), name: name.to_owned(), failure_ttl })
    }

    /// Reconnects with another URL or password.
    ///
    /// # Errors
    /// The URL is invalid. The old one stays in use.
    pub fn set_credentials(&self, credentials: &Credentials) -> Result<(), String> {
        url::parse(credentials).map(|target| self.connector.set_target(target))
    }
}

/// Builds an EVAL command. It carries the whole script, because SCRIPT LOAD in a Redis Cluster needs every node to be
/// up.
fn eval_command(script: &str, keys: &[String]) -> redis::Cmd {
    let mut command = redis::cmd("EVAL");
    command.arg(script).arg(keys.len()).arg(keys);
    command
}

/// The keys of an address's failure counters: the one for `account`, and the total.
fn failure_keys(redis: &Connection, address: IpAddr, account: &BareJid) -> [String; 2] {
    /// Long enough that finding two accounts with the same digest is infeasible.
    const DIGEST_BYTES: usize = 16;
    let address_key = redis.key(&format!("failed:{address}"));
    let hash = digest(&SHA256, account.as_str().as_bytes());
    [format!("{address_key}:{}", hex::encode(&hash.as_ref()[..DIGEST_BYTES])), address_key]
}

fn unavailable_error(error: RedisError) -> StoreUnavailable {
    StoreUnavailable(vesta_common::tls::with_remedy(error))
}

fn to_milliseconds(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

#[async_trait]
impl ReputationStore for RedisReputation {
    async fn failures(&self, address: IpAddr, account: &BareJid) -> Result<LoginFailureCounts, StoreUnavailable> {
        let call = self.connector.with_connection(|mut redis| async move {
            let keys = failure_keys(&redis, address, account);
            redis.mget(&keys[..]).await
        });
        let (per_account, per_address): (Option<u32>, Option<u32>) = call.await.map_err(unavailable_error)?;
        Ok(LoginFailureCounts { per_account: per_account.unwrap_or(0), per_address: per_address.unwrap_or(0) })
    }

    async fn record_failure(&self, address: IpAddr, account: &BareJid) -> Result<LoginFailureCounts, StoreUnavailable> {
        let call = self.connector.with_connection(|mut redis| async move {
            let mut count = eval_command(COUNT_FAILURE_SCRIPT, &failure_keys(&redis, address, account));
            count.arg(to_milliseconds(self.failure_ttl)).query_async(&mut redis).await
        });
        let (per_account, per_address) = call.await.map_err(unavailable_error)?;
        Ok(LoginFailureCounts { per_account, per_address })
    }

    async fn record_success(&self, address: IpAddr, account: &BareJid) -> Result<(), StoreUnavailable> {
        let call = self.connector.with_connection(|mut redis| async move {
            let [account_key, _] = failure_keys(&redis, address, account);
            redis.del(account_key).await
        });
        call.await.map_err(unavailable_error)
    }

    async fn sync_connection_counts(&self, local_counts: &[(IpAddr, u32)]) -> Result<ClusterReport, StoreUnavailable> {
        let report: String =
            local_counts.iter().map(|(address, connections)| format!(" {address} {connections}")).collect();
        let call = self.connector.with_connection(|mut redis| async move {
            let mut exchange =
                eval_command(EXCHANGE_REPORTS_SCRIPT, &[redis.key(CONNECTIONS_KEY), redis.key(BANS_KEY)]);
            exchange.arg(&self.name).arg(to_milliseconds(REPORT_TTL)).arg(report).query_async(&mut redis).await
        });
        let (now, others, bans): (i64, Vec<String>, Vec<(String, f64)>) = call.await.map_err(unavailable_error)?;
        Ok(ClusterReport { connection_counts: sum_connections(&others), bans: remaining_bans(bans, now).collect() })
    }

    async fn ban(&self, address: IpAddr, duration: Duration) -> Result<(), StoreUnavailable> {
        let call = self.connector.with_connection(|mut redis| async move {
            eval_command(BAN_SCRIPT, &[redis.key(BANS_KEY)])
                .arg(address.to_string())
                .arg(to_milliseconds(duration))
                .query_async(&mut redis)
                .await
        });
        call.await.map_err(unavailable_error)
    }

    async fn lift_ban(&self, address: IpAddr) -> Result<(), StoreUnavailable> {
        let call = self
            .connector
            .with_connection(|mut redis| async move { redis.zrem(redis.key(BANS_KEY), address.to_string()).await });
        call.await.map_err(unavailable_error)
    }
}

/// Converts each ban's end to its remaining time. The ends and `now` are in milliseconds on Redis's clock.
fn remaining_bans(bans: Vec<(String, f64)>, now: i64) -> impl Iterator<Item = (IpAddr, Duration)> {
    bans.into_iter().filter_map(move |(address, ends_at)| {
        let address: IpAddr = address.parse().ok()?;
        let remaining_ms = (ends_at as i64).saturating_sub(now).max(0) as u64;
        Some((address, Duration::from_millis(remaining_ms)))
    })
}

/// Sums the connection counts in the managers' reports, each of the form `UNTIL ADDRESS COUNT ADDRESS COUNT …`.
fn sum_connections(reports: &[String]) -> HashMap<IpAddr, u32> {
    let mut connections = HashMap::new();
    for report in reports {
        let mut fields = report.split(' ').skip(1);
        while let (Some(address), Some(count)) = (fields.next(), fields.next()) {
            if let (Ok(address), Ok(count)) = (address.parse(), count.parse::<u32>()) {
                let sum = connections.entry(address).or_insert(0u32);
                *sum = sum.saturating_add(count);
            }
        }
    }
    connections
}
