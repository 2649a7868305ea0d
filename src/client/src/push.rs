//! Registration for push notifications (XEP-0357).

use vesta_xmpp::payload::data_form::{Field, Form, FormKind};
use vesta_xmpp::{Element, Jid, ns};

use crate::{Client, Error};

const NAMESPACE: &str = "urn:xmpp:push:0";

impl Client {
    /// Enables notifications to a push service's node. `options` are the fields that the service requires, such as
    /// `("secret", …)`.
    ///
    /// # Errors
    /// As [`Client::set`].
    pub async fn enable_push(&self, service: &Jid, node: &str, options: &[(&str, &str)]) -> Result<(), Error> {
        let mut enable = Element::new(NAMESPACE, "enable").with("jid", service.as_str()).with("node", node);
        if !options.is_empty() {
            let mut form = Form::of_type(FormKind::Submit, &format!("{}#publish-options", ns::PUBSUB));
            for (name, value) in options {
                form = form.with(Field::new(name, [*value]));
            }
            enable.push(form.to_element());
        }
        self.set(None, &enable).await.map(drop)
    }

    /// Disables push notifications to one node of a service, or to all its nodes if `node` is `None`.
    ///
    /// # Errors
    /// As [`Client::set`].
    pub async fn disable_push(&self, service: &Jid, node: Option<&str>) -> Result<(), Error> {
        self.set(None, &Element::new(NAMESPACE, "disable").with("jid", service.as_str()).with_optional("node", node))
            .await
            .map(drop)
    }
}
