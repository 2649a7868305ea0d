//! External identity providers. Each implements the engine's [`Authenticator`](vesta_engine::login::Authenticator).
//!
//! | module | subject |
//! |---|---|
//! | [`ldap`] | LDAP and Active Directory: logins, and the listing of users and groups |
//! | [`oidc`] | OpenID Connect: access tokens, and the console's login |
//! | [`metrics`] | their metrics |

pub mod ldap;
pub mod metrics;
pub mod oidc;

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The groups whose members have each role in the console. The roles apply to all domains if this is the first virtual host, and
/// otherwise only to this one.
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
    pub fn by_rank(&self) -> [(&'static str, &[String]); 4] {
        [
            ("administrator", &self.administrator),
            ("operator", &self.operator),
            ("user-manager", &self.user_manager),
            ("viewer", &self.viewer),
        ]
    }
}

/// The steps of a test so far. The last one may have failed.
#[derive(Debug, Default)]
pub struct Steps(pub Vec<Result<String, String>>);

impl Steps {
    /// Records a step, and returns its value if it has succeeded.
    fn record<T>(&mut self, outcome: Result<T, String>, describe: impl FnOnce(&T) -> String) -> Option<T> {
        self.0.push(outcome.as_ref().map(describe).map_err(Clone::clone));
        outcome.ok()
    }

    fn note(&mut self, text: String) {
        self.0.push(Ok(text));
    }
}

/// The text of a vCard field: one line that XML can hold, of at most 256 characters.
fn field_text(value: &str) -> String {
    value.trim().chars().filter(|it| !it.is_control() && !matches!(it, '\u{fffe}' | '\u{ffff}')).take(256).collect()
}

fn describe_profile(profile: &[(String, String)]) -> String {
    let fields: BTreeMap<_, _> = profile.iter().filter(|(_, value)| !value.is_empty()).cloned().collect();
    format!("the profile is {fields:?}")
}
