//! The defaults that suit each directory product.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Attributes, Config};

/// A directory product.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Preset {
    /// Any server with the standard schemas.
    #[default]
    Generic,
    /// Active Directory or Samba.
    #[serde(rename = "active-directory")]
    ActiveDirectory,
    /// OpenLDAP.
    OpenLdap,
    /// FreeIPA.
    FreeIpa,
    /// LLDAP.
    Lldap,
}

impl Preset {
    /// The default configuration for this product.
    fn defaults(self) -> Config {
        let generic = Config::default();
        match self {
            Self::Generic => generic,
            // Computers have the classes `person` and `user` too.
            Self::ActiveDirectory => Config {
                user_filter: "(&(objectCategory=person)(objectClass=user))".into(),
                username_attribute: "sAMAccountName".into(),
                group_filter: "(objectClass=group)".into(),
                ..generic
            },
            Self::OpenLdap => {
                Config { user_filter: "(|(objectClass=person)(objectClass=posixAccount))".into(), ..generic }
            }
            // Host groups, permissions and each user's private group have the standard group classes too.
            Self::FreeIpa => Config { group_filter: "(objectClass=ipaUserGroup)".into(), ..generic },
            Self::Lldap => Config {
                group_filter: "(objectClass=groupOfUniqueNames)".into(),
                vcard: Attributes { phone: vec![], organisation: vec![], title: vec![], ..Attributes::default() },
                ..generic
            },
        }
    }

    /// Whether to request a built-in attribute. LLDAP logs a warning per entry for each attribute that it lacks.
    pub(super) fn has_attribute(self, name: &str) -> bool {
        self != Self::Lldap || ["pwdChangedTime", "cn", "uniqueMember"].contains(&name)
    }
}

impl Config {
    /// Gives the preset's values to the keys that the operator has not set. `is_set` gets a key such as `vcard.phone`.
    pub fn apply_preset(&mut self, is_set: impl Fn(&str) -> bool) {
        let preset = self.preset.defaults();
        let generic = Self::default();
        // Replaces a field that still has its generic default, unless the operator has set it to that value.
        macro_rules! apply {
            ($($field:ident).+) => {
                if self.$($field).+ == generic.$($field).+ && !is_set(&[$(stringify!($field)),+].join(".")) {
                    self.$($field).+ = preset.$($field).+;
                }
            };
        }
        apply!(user_filter);
        apply!(username_attribute);
        apply!(group_filter);
        apply!(vcard.phone);
        apply!(vcard.organisation);
        apply!(vcard.title);
    }
}
