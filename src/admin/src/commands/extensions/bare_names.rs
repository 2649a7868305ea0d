//! Completes bare user names in rules and plug-ins. A filter would read such a name as a domain, and match nobody.

use std::collections::BTreeSet;

use serde_json::Value;
use vesta_xmpp::BareJid;

use crate::command_registry::{Call, Input};
use crate::error::Result;

/// Appends the default domain to the bare user names in `entry`. `stored` is the entry's previous version: an item that
/// it already lists is left unchanged.
pub(super) async fn complete(call: &Call, entry: &mut Input, stored: &Input) -> Result<()> {
    // Only the console completes names, because a script may mean a domain that has no dot.
    if call.caller.front_end != "console" {
        return Ok(());
    }
    for field in ["senders", "recipients", "notify"] {
        let Some(Value::Array(items)) = entry.get_mut(field) else { continue };
        let known: BTreeSet<&str> = match stored.get(field) {
            Some(Value::Array(stored_items)) => stored_items.iter().filter_map(Value::as_str).collect(),
            _ => BTreeSet::new(),
        };
        for item in items {
            let Some(name) = item.as_str().filter(|it| !known.contains(it)) else { continue };
            if let Some(account) = account_named(call, field, name.trim()).await? {
                *item = account.as_str().into();
            }
        }
    }
    Ok(())
}

/// The account of the default domain that a bare name stands for. `None` if the name is a domain or a whole address.
async fn account_named(call: &Call, field: &str, name: &str) -> Result<Option<BareJid>> {
    let domain = &call.config.default_domain;
    let allows_domains = field != "notify";
    if name.contains(['@', '*', ':', '/']) || call.host_of(&name.to_lowercase()).is_some() {
        return Ok(None);
    }
    let Ok(account) = BareJid::parse(&format!("{name}@{domain}")) else { return Ok(None) };
    let is_user = call.store.user(&account).await?.is_some();
    let may_be_domain = allows_domains && name.contains('.');
    match (is_user, may_be_domain) {
        (true, false) => Ok(Some(account)),
        (false, true) => Ok(None),
        // Do not prefer the user: whoever registered a domain as their name would then capture the rules for that
        // domain.
        (true, true) => {
            let remedy = format!("write {account} for the user, or *@{name} for the domain");
            Err(invalid!("bare-name-ambiguous", "{field}: {remedy}", account, name).at(field))
        }
        (false, false) => {
            let remedy = format!("{domain} has no user {name}; write a whole address");
            Err(invalid!("bare-name-unknown", "{field}: {remedy}", domain, name).at(field))
        }
    }
}
