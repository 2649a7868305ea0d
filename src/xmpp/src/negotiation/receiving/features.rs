//! Builds the stream features for each phase of negotiation (RFC 6120 §4.3.2).
//!
//! - plaintext: STARTTLS, required where SASL is only offered inside TLS; otherwise also SCRAM, never PLAIN
//! - inside TLS: SASL, SASL2 (XEP-0388), channel bindings (XEP-0440), registration (XEP-0077)
//! - authenticated: resource binding, the no-op session of RFC 3921, stream management (XEP-0198), client state
//!   (XEP-0352), the modules' features
//!
//! Each list of features includes the stream limits (XEP-0478) of its phase. Stream compression is never offered
//! (threat T4).

use super::Receiving;
use super::inline::UPGRADE_HASHES;
use super::policy::AuthMethod;
use crate::sasl::ChannelBindings;
use crate::sasl::login::upgrade_task_name;
use crate::{Element, client_state, ns, stream_management};

impl Receiving {
    /// Whether an unauthenticated stream may register an account.
    pub(super) fn offers_registration(&self) -> bool {
        self.offer.registration && (self.channel_bindings.is_some() || !self.offer.require_tls)
    }

    /// Appends the features of a stream before authentication.
    pub(super) fn write_unauthenticated_features(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(b"<stream:features>");
        if self.channel_bindings.is_none() && self.offer.starttls {
            let required = self.offer.require_tls.then(|| Element::new(ns::TLS, "required"));
            Element::new(ns::TLS, "starttls").with_children(required).write(out, ns::CLIENT);
        }
        let methods = self.offered_methods();
        if !methods.is_empty() {
            Element::new(ns::SASL, "mechanisms")
                .with_children(mechanism_elements(ns::SASL, &methods))
                .with_children(self.gssapi_hostname(&methods))
                .write(out, ns::CLIENT);
        }
        if self.offers_sasl2() {
            self.sasl2_feature(&methods).write(out, ns::CLIENT);
        }
        if let Some(bindings) = self.channel_bindings.as_ref().filter(|bindings| !bindings.is_empty()) {
            channel_binding_feature(bindings).write(out, ns::CLIENT);
        }
        if self.offers_registration() {
            Element::new(ns::REGISTER_FEATURE, "register").write(out, ns::CLIENT);
            if self.accepts_invitations() {
                Element::new(ns::REGISTER_TOKEN_FEATURE, "register").write(out, ns::CLIENT);
            }
        }
        let (unauthenticated_stanza_bytes, _) = self.offer.stanza_bytes;
        limits_feature(unauthenticated_stanza_bytes, None).write(out, ns::CLIENT);
        out.extend_from_slice(b"</stream:features>");
    }

    /// Tells Kerberos clients which host's ticket to request (XEP-0233).
    fn gssapi_hostname(&self, methods: &[AuthMethod]) -> Option<Element> {
        if !methods.contains(&AuthMethod::Gssapi) {
            return None;
        }
        let hostname = self.policy().gssapi_hostname.as_ref()?;
        Some(Element::new(ns::DOMAIN_BASED_NAME, "hostname").with_text(hostname))
    }

    /// Builds the SASL2 feature (XEP-0388): mechanisms, upgrade tasks, and the requests that a login may carry inline.
    fn sasl2_feature(&self, methods: &[AuthMethod]) -> Element {
        let mut feature = Element::new(ns::SASL2, "authentication")
            .with_children(mechanism_elements(ns::SASL2, methods))
            .with_children(self.gssapi_hostname(methods));
        if self.policy().scram {
            for hash in UPGRADE_HASHES {
                feature.push(Element::new(ns::SASL_UPGRADE, "upgrade").with_text(upgrade_task_name(hash)));
            }
        }
        let inline = Element::new(ns::SASL2, "inline")
            .with_child(stream_management::feature())
            .with_child(self.bind2_feature())
            .with_children(self.fast_feature());
        feature.with_child(inline)
    }

    /// Builds the Bind 2 feature (XEP-0386), which lists the features that a client can enable while it binds.
    fn bind2_feature(&self) -> Element {
        let host_features = self.policy().bind_features.iter().map(String::as_str);
        let mut inline = Element::new(ns::BIND2, "inline");
        for namespace in [ns::STREAM_MANAGEMENT, ns::CLIENT_STATE].into_iter().chain(host_features) {
            inline.push(Element::new(ns::BIND2, "feature").with("var", namespace));
        }
        Element::new(ns::BIND2, "bind").with_child(inline)
    }

    /// Builds the FAST feature (XEP-0484), unless no token mechanism is offered.
    fn fast_feature(&self) -> Option<Element> {
        let methods: Vec<_> = self.token_mechanisms().into_iter().map(AuthMethod::Token).collect();
        if methods.is_empty() {
            return None;
        }
        Some(Element::new(ns::FAST, "fast").with_children(mechanism_elements(ns::FAST, &methods)))
    }

    /// Appends the features of an authenticated stream, except those already negotiated inside a SASL2 login.
    pub(super) fn write_authenticated_features(&self, out: &mut Vec<u8>, is_bound: bool, is_managed: bool) {
        out.extend_from_slice(b"<stream:features>");
        if !is_bound {
            Element::new(ns::BIND, "bind").write(out, ns::CLIENT);
            Element::new(ns::SESSION, "session")
                .with_child(Element::new(ns::SESSION, "optional"))
                .write(out, ns::CLIENT);
        }
        let (_, authenticated_stanza_bytes) = self.offer.stanza_bytes;
        limits_feature(authenticated_stanza_bytes, self.offer.idle_seconds).write(out, ns::CLIENT);
        if !is_managed {
            stream_management::feature().write(out, ns::CLIENT);
        }
        client_state::feature().write(out, ns::CLIENT);
        out.extend_from_slice(&self.offer.features);
        out.extend_from_slice(self.host_offer().map_or(&[], |offer| &offer.features));
        out.extend_from_slice(b"</stream:features>");
    }
}

fn mechanism_elements(namespace: &str, methods: &[AuthMethod]) -> impl Iterator<Item = Element> {
    methods.iter().map(move |method| Element::new(namespace, "mechanism").with_text(method.name()))
}

/// Lists the connection's channel binding types (XEP-0440).
fn channel_binding_feature(bindings: &ChannelBindings) -> Element {
    let mut feature = Element::new(ns::SASL_CHANNEL_BINDING, "sasl-channel-binding");
    for kind in bindings.types() {
        feature.push(Element::new(ns::SASL_CHANNEL_BINDING, "channel-binding").with("type", kind.name()));
    }
    feature
}

/// Announces the stream's limits (XEP-0478).
fn limits_feature(stanza_bytes: usize, idle_seconds: Option<u32>) -> Element {
    let limit = |name, value: String| Element::new(ns::STREAM_LIMITS, name).with_text(value);
    Element::new(ns::STREAM_LIMITS, "limits")
        .with_child(limit("max-bytes", stanza_bytes.to_string()))
        .with_children(idle_seconds.map(|seconds| limit("idle-seconds", seconds.to_string())))
}
