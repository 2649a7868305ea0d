//! External identity providers. Each implements the engine's [`Authenticator`](vesta_engine::login::Authenticator).
//!
//! | module | subject |
//! |---|---|
//! | [`ldap`] | LDAP and Active Directory: logins, and the listing of users and groups |
//! | [`oidc`] | OpenID Connect: access tokens, and the console's login |
//! | [`jwt`] | the tokens of an app's own back end |
//! | `token` | the code that `oidc` and `jwt` share |
//! | [`metrics`] | their metrics |

pub mod jwt;
pub mod ldap;
pub mod metrics;
pub mod oidc;
mod token;

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_notice::Notice;
use vesta_xmpp::jid::escape_local;
use vesta_xmpp::{BareJid, Jid};

/// The groups whose members have each role in the console. The roles apply to all domains if this is the first virtual
/// host, and otherwise only to this one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Roles {
    /// Groups whose members are administrators.
    pub administrator: Vec<String>,
    /// Groups whose members are operators.
    pub operator: Vec<String>,
    /// Groups whose members are user managers.
    pub user_manager: Vec<String>,
    /// Groups whose members are viewers.
    pub viewer: Vec<String>,
}

impl Roles {
    /// Each role's name with its groups, the highest first.
    pub fn groups_by_role(&self) -> [(&'static str, &[String]); 4] {
        [
            ("administrator", &self.administrator),
            ("operator", &self.operator),
            ("user-manager", &self.user_manager),
            ("viewer", &self.viewer),
        ]
    }
}

/// The results of a provider's connection test, one per step. The last step may have failed.
#[derive(Debug, Default)]
pub struct DiagnosticSteps(pub Vec<Result<String, String>>);

impl DiagnosticSteps {
    /// Records a step, and returns its value if it has succeeded.
    fn record<T>(&mut self, outcome: Result<T, String>, describe: impl FnOnce(&T) -> String) -> Option<T> {
        self.0.push(outcome.as_ref().map(describe).map_err(Clone::clone));
        outcome.ok()
    }

    fn add_info(&mut self, text: String) {
        self.0.push(Ok(text));
    }

    fn add_failure(&mut self, text: String) {
        self.0.push(Err(text));
    }
}

/// Fails with the first rule that is not satisfied. Each rule is whether it is satisfied, its configuration key, and a
/// text that continues a sentence beginning with that key.
fn check_rules(rules: &[(bool, &str, &str)]) -> Result<(), Notice> {
    for (is_satisfied, key, rule) in rules {
        if !is_satisfied {
            return Err(Notice::from(format!("{key} {rule}")).at(key));
        }
    }
    Ok(())
}

/// Sanitizes the text of a vCard field to one line of at most 256 valid XML characters.
fn sanitize_vcard_field(value: &str) -> String {
    value.trim().chars().filter(|it| !it.is_control() && !matches!(it, '\u{fffe}' | '\u{ffff}')).take(256).collect()
}

fn describe_profile(profile: &[(String, String)]) -> String {
    let fields: BTreeMap<_, _> = profile.iter().filter(|(_, value)| !value.is_empty()).cloned().collect();
    format!("the profile is {fields:?}")
}

/// Maps a provider's user name to an account. Only the letter case may differ: JID preparation would also map `ａdmin`,
/// which is another user at the provider, to `admin` (threat T29). Only a name that is no valid localpart is escaped
/// (XEP-0106), so one that the provider has escaped keeps its address.
fn account_from_username(name: &str, host: &str) -> Option<BareJid> {
    account_with_localpart(name, host).or_else(|| account_with_localpart(&escape_local(name), host))
}

/// The account `name@host`, unless JID preparation changes more of `name` than its letter case.
fn account_with_localpart(name: &str, host: &str) -> Option<BareJid> {
    let account = Jid::from_parts(Some(name), host, None).ok()?.as_bare()?;
    let is_only_lowercased = account.local()?.chars().eq(name.chars().flat_map(char::to_lowercase));
    // The Ohm, Kelvin and Angstrom signs have ordinary letters as their lower case, so they could imitate another name.
    let has_lookalike = name.contains(['\u{2126}', '\u{212a}', '\u{212b}']);
    if is_only_lowercased && !has_lookalike { Some(account) } else { None }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_user_name_differs_from_its_localpart_only_in_case() {
        let local =
            |name| super::account_from_username(name, "example.com").and_then(|it| it.local().map(str::to_owned));
        for (name, expected) in [
            ("ann", "ann"),
            ("a b", r"a\20b"),
            (r"a\20b", r"a\20b"),
            ("Ann.Müller", "ann.müller"),
            ("ИВАН", "иван"),
            ("太郎", "太郎"),
        ] {
            assert_eq!(local(name).as_deref(), Some(expected));
        }
        for name in ["\u{ff41}dmin", "\u{212a}im", "mu\u{308}ller", " ab", ""] {
            assert_eq!(local(name), None, "{name}");
        }
    }
}
