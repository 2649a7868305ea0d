//! Reads a certificate's names, and matches them against hosts.

use x509_parser::prelude::{GeneralName, X509Certificate};

/// The DNS names and addresses in subjectAltName. The common name is ignored (RFC 9525 §2).
pub(super) fn certificate_names(certificate: &X509Certificate<'_>) -> impl Iterator<Item = String> {
    let names = certificate.subject_alternative_name().ok().flatten();
    let names = names.map(|extension| extension.value.general_names.clone()).unwrap_or_default();
    names.into_iter().filter_map(|name| match name {
        GeneralName::DNSName(name) => Some(name.to_ascii_lowercase()),
        GeneralName::IPAddress(bytes) => format_ip_address(bytes),
        _ => None,
    })
}

fn format_ip_address(bytes: &[u8]) -> Option<String> {
    match bytes.len() {
        4 => <[u8; 4]>::try_from(bytes).ok().map(|bytes| std::net::Ipv4Addr::from(bytes).to_string()),
        16 => <[u8; 16]>::try_from(bytes).ok().map(|bytes| std::net::Ipv6Addr::from(bytes).to_string()),
        _ => None,
    }
}

/// RFC 9525 §6.3: a wildcard must be the whole leftmost label, and matches exactly one label.
pub(super) fn name_matches_host(name: &str, host: &str) -> bool {
    match name.strip_prefix("*.") {
        Some(parent) => host.split_once('.').is_some_and(|(_, rest)| rest == parent),
        None => name == host.trim_matches(['[', ']']),
    }
}

/// Converts a virtual host to the ASCII form (A-labels) that clients send in a ClientHello.
pub(crate) fn server_name(host: &str) -> String {
    idna::domain_to_ascii(host).unwrap_or_else(|_| host.to_ascii_lowercase())
}

/// Converts a domain to the ASCII form that DNS and certificates use.
pub fn domain_to_ascii(domain: &str) -> String {
    let bare = domain.trim_start_matches('[').trim_end_matches(']');
    idna::domain_to_ascii(bare).unwrap_or_else(|_| bare.to_owned())
}

#[cfg(test)]
mod tests {
    use super::name_matches_host;

    #[test]
    fn wildcard_matches_exactly_one_label() {
        let table = [
            ("capulet.example", "capulet.example", true),
            ("*.capulet.example", "garden.capulet.example", true),
            ("*.capulet.example", "capulet.example", false),
            ("*.capulet.example", "deep.garden.capulet.example", false),
            ("montague.example", "capulet.example", false),
            ("::1", "[::1]", true),
        ];
        for (name, host, covered) in table {
            assert_eq!(name_matches_host(name, host), covered, "{name} and {host}");
        }
    }
}
