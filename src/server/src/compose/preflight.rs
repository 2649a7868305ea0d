//! Finds the errors that would stop a role at its start. It opens no listener or connection, and writes no file.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use vesta_connection_manager::{StartError, check_certificate};

use super::engine::EngineBuilder;
use super::manager_hosts::ManagerHosts;
use super::{ComposeError, Roles, identity, kerberos, manager, router, web};
use crate::config::authentication::Authentication;
use crate::config::{Settings, bridges, secrets};

type Check = fn(&Settings, Roles) -> Result<(), ComposeError>;

const COMMON_CHECKS: &[Check] = &[check_cluster, check_node_certificate, check_listeners, check_engine];
const ROUTER_CHECKS: &[Check] = &[
    check_database,
    check_first_administrator,
    // The engine's check does this too, but only if it can read all secrets.
    |settings, _| super::check_addresses_unique(settings),
    |settings, _| Ok(super::check_console_certificate(settings)?),
    |settings, _| Ok(super::account_pages_config(settings).map(drop)?),
    |settings, _| Ok(secrets::openfire_secret(settings).map(drop)?),
];
const MANAGER_CHECKS: &[Check] = &[check_host_certificates, check_manager, check_keytabs, check_bucket, check_redis];

/// Runs every check of the roles, so that one unreadable file does not hide the other errors.
pub(crate) fn start_errors(settings: &Settings, roles: Roles) -> Vec<ComposeError> {
    let checks = match roles {
        Roles::All => [COMMON_CHECKS, ROUTER_CHECKS, MANAGER_CHECKS].concat(),
        Roles::SessionRouter => [COMMON_CHECKS, ROUTER_CHECKS].concat(),
        Roles::ConnectionManager => [COMMON_CHECKS, MANAGER_CHECKS].concat(),
    };
    checks.into_iter().filter_map(|check| check(settings, roles).err()).collect()
}

fn invalid(key: &'static str, reason: impl ToString) -> ComposeError {
    ComposeError::Setting { key, reason: reason.to_string() }
}

fn check_cluster(settings: &Settings, roles: Roles) -> Result<(), ComposeError> {
    if roles == Roles::All {
        bridges::build(settings, &Default::default()).map(drop).map_err(|reason| invalid("bridges", reason))
    } else if bridges::has_local(settings) {
        Err(invalid("bridges", "a cluster's nodes run no bridges; run `vesta bridge` with a file of its own"))
    } else if settings.cluster.join.is_empty() {
        Err(invalid("cluster.join", "set it to a router's `host:port`, or to a DNS name that resolves to all routers"))
    } else {
        Ok(())
    }
}

fn check_node_certificate(settings: &Settings, roles: Roles) -> Result<(), ComposeError> {
    if roles != Roles::All || settings.administration.grpc.is_some() {
        identity::cluster_security(settings)?;
    }
    Ok(())
}

fn check_engine(settings: &Settings, roles: Roles) -> Result<(), ComposeError> {
    EngineBuilder::new(roles).build_initial(settings).map(drop)
}

fn check_database(settings: &Settings, roles: Roles) -> Result<(), ComposeError> {
    super::replicas::check(settings)?;
    match router::postgres_options(settings)? {
        Some((url, _)) => {
            vesta_storage::SqlStore::validate_postgres_url(&url).map_err(|error| invalid("storage.url", error))
        }
        None if roles == Roles::All => Ok(()),
        None => Err(invalid("storage.url", "a cluster's routers share their data: set a PostgreSQL URL")),
    }
}

/// Checks the first administrator only if the password file exists, because the operator may delete that file once the
/// account has been created.
fn check_first_administrator(settings: &Settings, roles: Roles) -> Result<(), ComposeError> {
    if settings.administration.first_admin_password_file.as_deref().is_some_and(Path::exists) {
        let engine = EngineBuilder::new(roles).build_initial(settings)?;
        crate::config::first_admin::check(settings, &engine.settings().logins)?;
    }
    Ok(())
}

fn check_host_certificates(settings: &Settings, _: Roles) -> Result<(), ComposeError> {
    manager::host_certificates(settings)
        .iter()
        .try_for_each(check_certificate)
        .map_err(|error| invalid("hosts.certificate", error))
}

fn check_manager(settings: &Settings, _: Roles) -> Result<(), ComposeError> {
    let engines = EngineBuilder::new(Roles::ConnectionManager);
    let data = Path::new("");
    let hosts = ManagerHosts::new(Arc::new(settings.clone()), None, &engines, data)?;
    manager::config(&hosts, data).map(drop)
}

fn check_keytabs(settings: &Settings, _: Roles) -> Result<(), ComposeError> {
    for host in &settings.hosts {
        let config = Authentication::for_host(settings, host)?;
        let Some(acceptor) = kerberos::acceptor(&config, &host.domain, Path::new("")) else { continue };
        acceptor.check().map_err(|reason| invalid("authentication.kerberos.keytab_file", reason))?;
    }
    Ok(())
}

fn check_bucket(settings: &Settings, _: Roles) -> Result<(), ComposeError> {
    if settings.files.s3_bucket.is_some() {
        web::upload_storage(settings, Path::new(""))?.open().map_err(StartError::FileStorage)?;
    }
    Ok(())
}

fn check_redis(settings: &Settings, _: Roles) -> Result<(), ComposeError> {
    if let Some(credentials) = secrets::redis_credentials(settings)? {
        manager::redis_reputation(&credentials, "")?;
    }
    Ok(())
}

/// Checks that no two listeners use the same port.
fn check_listeners(settings: &Settings, roles: Roles) -> Result<(), ComposeError> {
    let mut taken: Vec<(&str, SocketAddr)> = Vec::new();
    for (key, addresses) in listeners(settings, roles) {
        for &address in addresses {
            if let Some((other, _)) = taken.iter().find(|(_, other)| overlap(address, *other)) {
                return Err(invalid(
                    key,
                    format!("{other} listens on port {} too; choose another port", address.port()),
                ));
            }
            taken.push((key, address));
        }
    }
    Ok(())
}

/// Whether two listeners would compete for a port. Port 0 never does, because the system then picks a free one.
fn overlap(one: SocketAddr, other: SocketAddr) -> bool {
    let has_wildcard = one.is_ipv4() == other.is_ipv4() && (one.ip().is_unspecified() || other.ip().is_unspecified());
    let has_same_port = one.port() != 0 && one.port() == other.port();
    has_same_port && (has_wildcard || one.ip() == other.ip())
}

/// The addresses that the roles bind, by key.
fn listeners(settings: &Settings, roles: Roles) -> impl Iterator<Item = (&'static str, &[SocketAddr])> {
    let is_manager = roles != Roles::SessionRouter;
    let is_router = roles != Roles::ConnectionManager;
    // Each row has the key, its addresses, and whether these roles bind them.
    let all = [
        ("administration.http", settings.administration.http.as_slice(), true),
        ("administration.grpc", settings.administration.grpc.as_slice(), roles == Roles::All),
        ("cluster.listen", std::slice::from_ref(&settings.cluster.listen), roles == Roles::SessionRouter),
        ("console.http", settings.console.http.as_slice(), is_router && settings.console.enabled),
        ("console.https", settings.console.https.as_slice(), is_router && settings.console.enabled),
        ("clients.starttls", settings.clients.starttls.as_slice(), is_manager),
        ("clients.direct_tls", settings.clients.direct_tls.as_slice(), is_manager),
        ("web.http", settings.web.http.as_deref().unwrap_or_default(), is_manager),
        ("web.https", settings.web.https.as_deref().unwrap_or_default(), is_manager),
        ("federation.starttls", settings.federation.starttls.as_slice(), is_manager),
        ("federation.direct_tls", settings.federation.direct_tls.as_slice(), is_manager),
        ("components.listen", settings.components.listen.as_slice(), is_manager),
        ("components.direct_tls", settings.components.direct_tls.as_slice(), is_manager),
        ("proxy.listen", settings.proxy.listen.as_slice(), is_manager && settings.proxy.enabled),
    ];
    all.into_iter().filter_map(|(key, addresses, is_bound)| is_bound.then_some((key, addresses)))
}
