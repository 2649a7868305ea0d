//! The type of a configuration value that names an account.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_xmpp::BareJid;

/// Somebody's address, as `juliet@example.com`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "String", into = "String")]
#[schemars(with = "String")]
pub struct Account(pub BareJid);

impl TryFrom<String> for Account {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let account = BareJid::parse(&text).ok().filter(|jid| jid.local().is_some());
        account.map(Self).ok_or_else(|| format!("{text:?} is not an account: write it as \"juliet@example.com\""))
    }
}

impl From<Account> for String {
    fn from(account: Account) -> Self {
        account.0.to_string()
    }
}
