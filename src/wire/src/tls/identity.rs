//! A node's role and name, as its certificate states them in its subject alternative names.
//!
//! | kind | name in the certificate | valid for |
//! |---|---|---|
//! | node certificate | the URI `vesta://session-router/sr-1` | the node with this role and name |
//! | role certificate | the DNS name `session-router.node.vesta` | any number of nodes with this role |
//!
//! Every certificate also has the DNS name [`SERVER_NAME`]. Role certificates use a DNS name because Helm cannot write
//! URIs.

use std::fmt;
use std::str::FromStr;

use rustls::pki_types::CertificateDer;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer, X509Certificate};

use super::SERVER_NAME;

const IDENTITY_URI_PREFIX: &str = "vesta://";
/// Maximum length of a node name, the same as for a DNS label.
const NAME_BYTES_MAX: usize = 63;

/// What a node may do in the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Role {
    /// Holds clients' connections; may only open links to routers (the attach service).
    ConnectionManager,
    /// Leads shards. Offers all gRPC services, and may call all except the attach service, which is for connection
    /// managers.
    SessionRouter,
    /// A person or a tool; may call only the administration service.
    Administrator,
}

impl Role {
    /// Every role.
    pub const ALL: [Role; 3] = [Role::ConnectionManager, Role::SessionRouter, Role::Administrator];

    /// The role's name as written in a certificate.
    pub fn name(self) -> &'static str {
        match self {
            Role::ConnectionManager => "connection-manager",
            Role::SessionRouter => "session-router",
            Role::Administrator => "administrator",
        }
    }

    /// The DNS name that marks a certificate as issued for this role rather than for one node.
    pub fn dns_name(self) -> String {
        format!("{self}.{SERVER_NAME}")
    }
}

impl fmt::Display for Role {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.name())
    }
}

/// Role and name of a node.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct NodeIdentity {
    /// The role, which determines the node's permissions.
    pub role: Role,
    /// The node's configured name: 1 to 63 ASCII letters, digits, `.`, `_` and `-`. `None` in a role certificate.
    pub name: Option<String>,
}

/// Why a certificate or a string does not identify a node.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum IdentityError {
    /// The certificate can't be read.
    #[error("the certificate cannot be read")]
    Unreadable,
    /// The certificate has neither a node's URI nor a role's DNS name.
    #[error("the certificate states no role: it needs the DNS name ROLE.node.vesta or the URI vesta://ROLE/NAME")]
    Missing,
    /// The certificate names more than one node or role.
    #[error("the certificate names more than one node or role")]
    Ambiguous,
    /// The role or the name is invalid.
    #[error("{0} names no node: expected vesta://ROLE/NAME, NAME of letters, digits, '.', '_' and '-'")]
    Malformed(String),
}

impl NodeIdentity {
    /// Reads the identity from a certificate, without checking whether the certificate is trusted.
    ///
    /// # Errors
    /// The certificate is unreadable or does not state exactly one valid identity. Its issuer must correct it.
    pub fn from_certificate(certificate: &CertificateDer<'_>) -> Result<Self, IdentityError> {
        let (_, certificate) = X509Certificate::from_der(certificate).map_err(|_| IdentityError::Unreadable)?;
        let extension = certificate.subject_alternative_name().map_err(|_| IdentityError::Unreadable)?;
        let Some(extension) = extension else { return Err(IdentityError::Missing) };
        let names = &extension.value.general_names;
        // A node's URI takes precedence over the DNS names of roles.
        match identity_uris(names).as_slice() {
            [] => {}
            [uri] => return uri.parse(),
            _ => return Err(IdentityError::Ambiguous),
        }
        let roles: Vec<Role> = Role::ALL.into_iter().filter(|role| has_dns_name(names, &role.dns_name())).collect();
        match roles.as_slice() {
            [] => Err(IdentityError::Missing),
            [role] => Ok(Self { role: *role, name: None }),
            _ => Err(IdentityError::Ambiguous),
        }
    }

    /// Whether a node with this certificate may call itself `name`.
    pub fn allows_name(&self, name: &str) -> bool {
        self.name.as_deref().is_none_or(|own| own == name)
    }
}

impl fmt::Display for NodeIdentity {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.name {
            Some(name) => write!(formatter, "{IDENTITY_URI_PREFIX}{}/{name}", self.role),
            None => formatter.write_str(&self.role.dns_name()),
        }
    }
}

impl FromStr for NodeIdentity {
    type Err = IdentityError;

    fn from_str(text: &str) -> Result<Self, IdentityError> {
        parse_identity_uri(text).ok_or_else(|| IdentityError::Malformed(text.to_owned()))
    }
}

/// The `vesta://` URIs among a certificate's subject alternative names.
fn identity_uris<'a>(names: &[GeneralName<'a>]) -> Vec<&'a str> {
    let mut uris = Vec::new();
    for name in names {
        if let GeneralName::URI(uri) = name
            && uri.starts_with(IDENTITY_URI_PREFIX)
        {
            uris.push(*uri);
        }
    }
    uris
}

/// Whether a certificate's subject alternative names include the DNS name `expected`.
fn has_dns_name(names: &[GeneralName<'_>], expected: &str) -> bool {
    names.iter().any(|name| matches!(name, GeneralName::DNSName(dns_name) if dns_name.eq_ignore_ascii_case(expected)))
}

/// Parses `vesta://ROLE/NAME`.
fn parse_identity_uri(text: &str) -> Option<NodeIdentity> {
    let (role_name, name) = text.strip_prefix(IDENTITY_URI_PREFIX)?.split_once('/')?;
    let role = Role::ALL.into_iter().find(|role| role.name() == role_name)?;
    if !is_valid_name(name) {
        return None;
    }
    Some(NodeIdentity { role, name: Some(name.to_owned()) })
}

fn is_valid_name(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_' | b'-');
    (1..=NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(is_allowed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_identity_round_trips_through_text() {
        for role in Role::ALL {
            let identity = NodeIdentity { role, name: Some("node-1.a_b".to_owned()) };
            assert_eq!(identity.to_string().parse(), Ok(identity));
        }
    }

    #[test]
    fn invalid_node_identity_is_rejected() {
        for text in [
            "",
            "vesta://",
            "vesta://session-router",
            "vesta://session-router/",
            "vesta://session-router/a/b",
            "vesta://session-router/a b",
            "vesta://king/a",
            "VESTA://session-router/a",
            "spiffe://session-router/a",
        ] {
            assert!(text.parse::<NodeIdentity>().is_err(), "{text}");
        }
        assert!(format!("vesta://session-router/{}", "n".repeat(64)).parse::<NodeIdentity>().is_err());
    }
}
