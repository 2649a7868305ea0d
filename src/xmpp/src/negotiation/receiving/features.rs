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

    fn sasl2_feature(&self, methods: &[AuthMethod]) -> Element {
        let policy = self.policy();
        let features = [ns::STREAM_MANAGEMENT, ns::CLIENT_STATE]
            .into_iter()
            .chain(policy.bind_features.iter().map(String::as_str));
        let features = features.map(|name| Element::new(ns::BIND2, "feature").with("var", name));
        let bind =
            Element::new(ns::BIND2, "bind").with_child(Element::new(ns::BIND2, "inline").with_children(features));
        let tokens: Vec<_> = self.token_mechanisms().into_iter().map(AuthMethod::Token).collect();
        let fast = (!tokens.is_empty())
            .then(|| Element::new(ns::FAST, "fast").with_children(mechanism_elements(ns::FAST, &tokens)));
        let upgrades = if policy.scram { UPGRADE_HASHES.to_vec() } else { Vec::new() };
        let upgrades = upgrades.into_iter();
        Element::new(ns::SASL2, "authentication")
            .with_children(mechanism_elements(ns::SASL2, methods))
            .with_children(self.gssapi_hostname(methods))
            .with_children(
                upgrades.map(|hash| Element::new(ns::SASL_UPGRADE, "upgrade").with_text(upgrade_task_name(hash))),
            )
            .with_child(
                Element::new(ns::SASL2, "inline")
                    .with_child(stream_management::feature())
                    .with_child(bind)
                    .with_children(fast),
            )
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

fn channel_binding_feature(bindings: &ChannelBindings) -> Element {
    let kind = |name| Element::new(ns::SASL_CHANNEL_BINDING, "channel-binding").with("type", name);
    let children = bindings.types().map(|it| kind(it.name()));
    Element::new(ns::SASL_CHANNEL_BINDING, "sasl-channel-binding").with_children(children)
}

fn limits_feature(stanza_bytes: usize, idle_seconds: Option<u32>) -> Element {
    let limit = |name, value: String| Element::new(ns::STREAM_LIMITS, name).with_text(value);
    Element::new(ns::STREAM_LIMITS, "limits")
        .with_child(limit("max-bytes", stanza_bytes.to_string()))
        .with_children(idle_seconds.map(|seconds| limit("idle-seconds", seconds.to_string())))
}
