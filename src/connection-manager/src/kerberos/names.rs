//! Maps principals to accounts, and checks authorization identities.

use vesta_xmpp::jid::escape_local;
use vesta_xmpp::{BareJid, Jid};

/// The account of a principal such as `ann@EXAMPLE.COM`. An error completes a sentence that begins with the principal.
pub(super) fn account_of(principal: &str, realms: &[&str], domain: &str) -> Result<BareJid, String> {
    let (name, realm) = principal.rsplit_once('@').ok_or("has no realm")?;
    if !realms.contains(&realm) {
        return Err(format!("is in a foreign realm; authentication.kerberos.realms admits {}", realms.join(", ")));
    }
    // A backslash quotes a separator in the name or the realm. Active Directory's computers end with a dollar sign.
    if name.contains(['/', '\\', '@']) || name.ends_with('$') {
        return Err("is not a plain user principal".into());
    }
    let escaped = escape_local(name);
    let account = Jid::from_parts(Some(&escaped), domain, None).map_err(|_| "is not a valid user name")?.to_bare();
    // Active Directory ignores letter case, so the account's name may differ from the principal's in case. If JID
    // normalization has changed anything else, two principals could share one account.
    if account.local().is_some_and(|local| differs_only_in_case(&escaped, local)) {
        Ok(account)
    } else {
        Err("is not a normalized user name".into())
    }
}

/// Whether normalizing `name` to `normalized` has changed nothing but the letter case.
fn differs_only_in_case(name: &str, normalized: &str) -> bool {
    // In lower case, the Turkish İ becomes two characters: an i and a combining dot. It is split the same way here.
    let uppercase = name.replace('İ', "I\u{307}").to_uppercase();
    normalized.to_uppercase() == uppercase
}

/// Whether the client asks to act as itself. Clients send nothing, the user name, the JID or the principal.
pub(super) fn is_own_identity(authzid: &str, principal: &str, account: &BareJid) -> bool {
    let user = |name: &str| Jid::from_parts(Some(name), account.domain(), None);
    let jids = [Jid::parse(authzid), user(authzid), user(&escape_local(authzid))];
    authzid.is_empty()
        || authzid.eq_ignore_ascii_case(principal)
        || jids.iter().flatten().any(|jid| jid.to_bare() == *account)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_plain_users_of_admitted_realms_have_accounts() {
        let account = |principal| account_of(principal, &["CORP"], "example.com").map(|it| it.to_string());
        assert_eq!(account("Ann@CORP").unwrap(), "ann@example.com");
        assert_eq!(account("ann lee@CORP").unwrap(), r"ann\20lee@example.com");
        for principal in ["ann", "@CORP", "ann@corp", "ann@OTHER", r"ann@OTHER\@CORP", "ann/admin@CORP", "PC$@CORP"] {
            assert!(account(principal).is_err(), "{principal}");
        }
        assert!(account("\u{ff41}nn@CORP").is_err() && account("\u{212a}im@CORP").is_err());
    }
}
