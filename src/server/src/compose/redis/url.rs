//! Parses `redis.url`, which may list several hosts and name a Sentinel master.

use redis::{ConnectionInfo, IntoConnectionInfo};

use crate::config::secrets::Credentials;

const SENTINEL_PORT: u16 = 26379;

/// The Redis servers to connect to.
#[derive(Clone)]
pub(super) struct RedisTarget {
    /// The listed servers. Each carries the user, password and database number of the data nodes.
    pub seeds: Vec<ConnectionInfo>,
    /// The master's name, if the seeds are sentinels.
    pub sentinel_master: Option<String>,
}

/// Parses the Redis URL. The error never contains the URL, which may hold a password.
pub(super) fn parse(credentials: &Credentials) -> Result<RedisTarget, String> {
    let Some((scheme, rest)) = credentials.url.split_once("://") else {
        let seed = parse_server(&credentials.url, credentials)?;
        return Ok(RedisTarget { seeds: vec![seed], sentinel_master: None });
    };
    let (scheme, is_sentinel) = match scheme.split_once(['+', '-']) {
        Some((scheme, "sentinel")) => (scheme, true),
        Some((scheme, "cluster")) => (scheme, false),
        _ => (scheme, false),
    };
    let (authority, mut path) = split_before_delimiter(rest);
    // `user` is `user:password@`, or empty.
    let hosts_start = authority.rfind('@').map_or(0, |at| at + 1);
    let (user, hosts) = authority.split_at(hosts_start);
    let mut sentinel_master = None;
    if is_sentinel {
        let after_slash = path.strip_prefix('/').unwrap_or_default();
        let (name, after_name) = split_before_delimiter(after_slash);
        path = after_name;
        if name.is_empty() {
            return Err("a Sentinel URL must name the master: redis+sentinel://host:26379/MASTER".into());
        }
        sentinel_master = Some(percent_encoding::percent_decode_str(name).decode_utf8_lossy().into_owned());
    }
    let mut seeds = Vec::new();
    for host in hosts.split(',') {
        // The last colon of an IPv6 address in brackets does not start a port.
        let has_port = host.rsplit_once(':').is_some_and(|(_, port)| !port.ends_with(']'));
        let port = if is_sentinel && !has_port { format!(":{SENTINEL_PORT}") } else { String::new() };
        let url = format!("{scheme}://{user}{}{port}{path}", host.trim());
        seeds.push(parse_server(&url, credentials)?);
    }
    Ok(RedisTarget { seeds, sentinel_master })
}

/// Splits `text` before the first character that ends a URL's authority or a segment of its path.
fn split_before_delimiter(text: &str) -> (&str, &str) {
    text.split_at(text.find(['/', '?', '#']).unwrap_or(text.len()))
}

/// Parses the URL of one server. A password from a file replaces the one in the URL.
fn parse_server(url: &str, credentials: &Credentials) -> Result<ConnectionInfo, String> {
    let info =
        url.into_connection_info().map_err(|error| format!("{error}. Expected redis://user:password@host:6379/0"))?;
    let mut settings = info.redis_settings().clone();
    if let Some(password) = &credentials.password {
        settings = settings.set_password(password);
    }
    Ok(info.set_redis_settings(settings))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn describe_target(url: &str, password: Option<&str>) -> Result<String, String> {
        let target = parse(&Credentials { url: url.into(), password: password.map(str::to_owned) })?;
        let hosts: Vec<_> = target.seeds.iter().map(|seed| seed.addr().to_string()).collect();
        let settings = target.seeds[0].redis_settings();
        let master = target.sentinel_master.unwrap_or_default();
        let password = settings.password().unwrap_or_default();
        Ok(format!("{} master={master} db={} password={password}", hosts.join(","), settings.db()))
    }

    #[test]
    fn url_parses_as_single_server_server_list_or_sentinels() {
        for (url, expected) in [
            ("redis://a", "a:6379 master= db=0 password="),
            ("rediss://:p%40ss@a:1,b:2/3", "a:1,b:2 master= db=3 password=p@ss"),
            ("redis+cluster://a,b", "a:6379,b:6379 master= db=0 password="),
            ("redis+sentinel://:x@a,b:7/main/2", "a:26379,b:7 master=main db=2 password=x"),
            ("redis-sentinel://a/main", "a:26379 master=main db=0 password="),
            ("redis+unix:///run/redis.sock", "/run/redis.sock master= db=0 password="),
        ] {
            assert_eq!(describe_target(url, None).as_deref(), Ok(expected));
        }
        assert_eq!(describe_target("redis://:old@a", Some("new")).as_deref(), Ok("a:6379 master= db=0 password=new"));
    }

    #[test]
    fn invalid_url_is_refused_without_its_password() {
        for url in ["redis+sentinel://:s3cret@a", "http://:s3cret@a", "redis://:s3cret@a:x", "s3cret"] {
            let error = describe_target(url, None).unwrap_err();
            assert!(error.contains("redis") && !error.contains("s3cret"), "{error}");
        }
    }
}
