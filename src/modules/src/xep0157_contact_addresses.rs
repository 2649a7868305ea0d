//! XEP-0157: Contact Addresses for XMPP Services (version 1.1.1).
//!
//! Publishes the contact addresses for abuse, security and other topics as a form (XEP-0128) in the server's
//! disco#info. The form is omitted if no address is configured.

use std::sync::Arc;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::hooks::Hooks;
use vesta_engine::module::{Module, Spec, Status};
use vesta_xmpp::ns;
use vesta_xmpp::payload::data_form::{Field, FieldKind, Form, FormKind};

use crate::manifest::{Manifest, SettingsPlace};

pub(crate) const MANIFEST: Manifest =
    Manifest::new(&[SettingsPlace { prefix: "", topic: "information", section: "contact-addresses", rank: 1 }])
        .with_granting_keys(&["abuse", "admin", "feedback", "sales", "security", "status", "support"]);

/// The XEP that this module implements.
pub const SPEC: Spec = Spec {
    number: 157,
    title: "Contact Addresses for XMPP Services",
    version: "1.1.1",
    status: Status::Complete,
    since: "0.1.0",
    note: "",
};

/// Key `contact_addresses`. Each list holds URIs: `mailto:abuse@example.com`, `xmpp:admin@example.com`, `https://…`.
/// All are empty by default, and an empty list is not published.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// Enables the module.
    pub enabled: bool,
    /// URIs for abuse reports, such as `mailto:abuse@example.com`.
    pub abuse: Vec<String>,
    /// URIs of the service's administrators.
    pub admin: Vec<String>,
    /// URIs for feedback.
    pub feedback: Vec<String>,
    /// URIs for sales enquiries.
    pub sales: Vec<String>,
    /// URIs for security reports.
    pub security: Vec<String>,
    /// URIs of status pages.
    pub status: Vec<String>,
    /// URIs for user support.
    pub support: Vec<String>,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            enabled: true,
            abuse: Vec::new(),
            admin: Vec::new(),
            feedback: Vec::new(),
            sales: Vec::new(),
            security: Vec::new(),
            status: Vec::new(),
            support: Vec::new(),
        }
    }
}

impl Config {
    /// The fields of §3 that have at least one address.
    fn fields(&self) -> Vec<Field> {
        [
            ("abuse-addresses", &self.abuse),
            ("admin-addresses", &self.admin),
            ("feedback-addresses", &self.feedback),
            ("sales-addresses", &self.sales),
            ("security-addresses", &self.security),
            ("status-addresses", &self.status),
            ("support-addresses", &self.support),
        ]
        .into_iter()
        .filter(|(_, addresses)| !addresses.is_empty())
        .map(|(name, addresses)| Field { kind: Some(FieldKind::ListMulti), ..Field::new(name, addresses.clone()) })
        .collect()
    }
}

/// The contact addresses module.
pub struct ContactAddresses {
    fields: Vec<Field>,
}

impl ContactAddresses {
    /// Creates the module from its configuration.
    pub fn new(config: &Config) -> Self {
        Self { fields: config.fields() }
    }
}

impl Module for ContactAddresses {
    fn name(&self) -> &'static str {
        "contact_addresses"
    }

    fn specs(&self) -> &'static [Spec] {
        &[SPEC]
    }

    fn register(self: Arc<Self>, hooks: &mut Hooks) {
        if self.fields.is_empty() {
            return;
        }
        let mut form = Form::of_type(FormKind::Result, ns::SERVER_INFO_FORM);
        form.fields.extend(self.fields.iter().cloned());
        hooks.server.form(form.to_element());
    }
}

#[cfg(test)]
mod tests {
    use vesta_engine::testing::World;

    use super::*;
    use crate::xep0030_disco::ServiceDiscovery;

    const DISCO_REQUEST: &str =
        "<iq type='get' id='d1' to='example.com'><query xmlns='http://jabber.org/protocol/disco#info'/></iq>";

    fn disco_result(form: &str) -> String {
        format!(
            "<iq type='result' id='d1' from='example.com'><query xmlns='http://jabber.org/protocol/disco#info'>\
             <identity category='server' type='im' name='Vesta'/>\
             <feature var='http://jabber.org/protocol/disco#info'/>\
             <feature var='http://jabber.org/protocol/disco#items'/>{form}</query></iq>"
        )
    }

    fn assert_disco_info(config: &Config, expected: &str) {
        let world = World::new(vec![Arc::new(ServiceDiscovery), Arc::new(ContactAddresses::new(config))]);
        let romeo = world.connect_available("romeo@example.net/orchard");
        romeo.sends(DISCO_REQUEST);
        romeo.receives(expected);
    }

    /// §2: disco#info has the configured addresses in a form next to the features.
    #[test]
    fn contact_addresses_appear_in_server_disco_info() {
        let config = Config {
            abuse: vec!["mailto:abuse@example.com".into(), "xmpp:abuse@example.com".into()],
            security: vec!["https://example.com/security".into()],
            ..Config::default()
        };
        assert_disco_info(
            &config,
            &disco_result(
                "<x xmlns='jabber:x:data' type='result'>\
                 <field var='FORM_TYPE' type='hidden'><value>http://jabber.org/network/serverinfo</value></field>\
                 <field var='abuse-addresses' type='list-multi'>\
                 <value>mailto:abuse@example.com</value><value>xmpp:abuse@example.com</value></field>\
                 <field var='security-addresses' type='list-multi'>\
                 <value>https://example.com/security</value></field></x>",
            ),
        );
    }

    #[test]
    fn without_addresses_there_is_no_form() {
        assert_disco_info(&Config::default(), &disco_result(""));
    }
}
