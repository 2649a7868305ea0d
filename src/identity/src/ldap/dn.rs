//! Compares distinguished names.

/// Removes the differences in letter case and spacing between two spellings of a DN.
pub fn normalize_dn(dn: &str) -> String {
    // `\2c` and `\,` are two ways to escape a comma.
    let dn = dn.to_lowercase().replace("\\2c", "\\,");
    let parts = dn.split(',').map(|part| part.split('=').map(str::trim).collect::<Vec<_>>().join("="));
    parts.collect::<Vec<_>>().join(",")
}

/// Whether a DN is among FreeIPA's copies for legacy clients, or its staged and preserved users. Such an entry is
/// ignored if another entry has the same name.
pub(super) fn is_auxiliary(dn: &str) -> bool {
    let dn = normalize_dn(dn);
    dn.contains(",cn=compat,dc=") || dn.contains(",cn=accounts,cn=provisioning,dc=")
}

/// Removes the optional id, such as `#'01'B`, from a value of `uniqueMember` (RFC 4517 §3.3.21).
pub(super) fn without_unique_id(value: &str) -> &str {
    match value.rsplit_once("#'") {
        Some((dn, id)) if id.ends_with("'B") => dn,
        _ => value,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spellings_of_one_dn_are_equal() {
        assert_eq!(
            normalize_dn("CN=Lee\\2C Ann, OU = People,DC=example"),
            normalize_dn("cn=lee\\2c ann,ou=people,dc=example")
        );
        assert_eq!(normalize_dn("cn=Lee\\2C Ann,dc=example"), normalize_dn("cn=Lee\\, Ann,dc=example"));
    }
}
