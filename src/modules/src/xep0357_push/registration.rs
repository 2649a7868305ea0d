//! A push registration and its stored form.

use vesta_engine::hooks::Context;
use vesta_engine::login::{CredentialGeneration, SessionLogin};
use vesta_engine::push::{Device, Platform};
use vesta_engine::{Session, StoreError, Timestamp};
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{Element, Envelope, Jid, StanzaError, ns};

use crate::entity::{attribute_or_empty, hash_name, jid_attribute};
use crate::xep0492_notification_settings::ClientType;

const REQUEST_BYTES_MAX: usize = 4_096;

pub(super) fn check_request_size(request: &Envelope) -> Result<(), StanzaError> {
    if request.content_size() > REQUEST_BYTES_MAX {
        return Err(
            StanzaError::new(Condition::PolicyViolation).with_text("The push registration is larger than 4 KiB.")
        );
    }
    Ok(())
}

/// An app server's address and node.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Target {
    pub(super) service: Jid,
    pub(super) node: Option<String>,
}

impl Target {
    pub(super) fn parse(element: &Element) -> Result<Self, StanzaError> {
        Ok(Self { service: jid_attribute(element, "jid")?, node: element.attribute("node").map(str::to_owned) })
    }
}

/// A client's request to have notifications sent to an app server.
#[derive(Clone, PartialEq)]
pub(super) struct Registration {
    pub(super) target: Target,
    pub(super) resource: String,
    /// The id of the registering device, or empty without SASL2. Registrations stored by release 0.1.1 have neither
    /// this field nor `generation`.
    pub(super) device: Option<String>,
    pub(super) generation: Option<CredentialGeneration>,
    /// The publish options for a third-party app server, which usually hold a secret.
    pub(super) publish_options: Option<Element>,
    /// The number of permanent errors since the app server last accepted a notification.
    pub(super) consecutive_errors: u32,
    /// Set if the target is the built-in app server.
    pub(super) native: Option<Box<NativeDevice>>,
}

/// A device of the built-in app server.
#[derive(Clone, PartialEq)]
pub(super) struct NativeDevice {
    pub(super) address: Device,
    /// The app's own id for the installation, which outlasts a change of the token.
    pub(super) installation: Option<String>,
    /// The secret that the registration command has returned. `None` after a registration in one step.
    pub(super) secret: Option<String>,
    pub(super) is_enabled: bool,
    /// Whether messages wake the app without an alert.
    pub(super) is_silent: bool,
    pub(super) registered_at: Timestamp,
    /// A browser's other tabs: the sessions that registered the device earlier and were still open.
    pub(super) other_resources: Vec<String>,
}

impl Registration {
    /// A registration by the client at `from`, bound to its device and to the account's current credential generation.
    pub(super) async fn new(context: &mut Context<'_>, target: Target, from: &Jid) -> Result<Self, StoreError> {
        let resource = from.resource().unwrap_or_default().to_owned();
        let session = context
            .session
            .cloned()
            .or_else(|| context.sessions().into_iter().find(|it| it.jid.resource() == resource));
        let device = Some(session.as_ref().map_or("", |it| SessionLogin::from_session(it).device).to_owned());
        let generation = context.access().await?.map(|access| access.generation);
        Ok(Self { target, resource, device, generation, publish_options: None, consecutive_errors: 0, native: None })
    }

    pub(super) fn is_enabled(&self) -> bool {
        self.native.as_ref().is_none_or(|native| native.is_enabled)
    }

    pub(super) fn platform(&self) -> Option<Platform> {
        self.native.as_ref().map(|native| native.address.platform)
    }

    pub(super) fn client_type(&self) -> ClientType {
        if self.platform() == Some(Platform::WebPush) { ClientType::Web } else { ClientType::Phone }
    }

    pub(super) fn token(&self) -> Option<&str> {
        self.native.as_ref().map(|native| native.address.token.as_str())
    }

    /// The device id that the client sent when it logged in with SASL2.
    fn login_device(&self) -> Option<&str> {
        self.device.as_deref().filter(|id| !id.is_empty())
    }

    /// Whether the session runs on the registered device.
    pub(super) fn belongs_to(&self, session: &Session) -> bool {
        let resource = session.jid.resource();
        self.resource == resource
            || self.login_device().is_some_and(|id| id == SessionLogin::from_session(session).device)
            || self.native.iter().flat_map(|native| &native.other_resources).any(|it| it == resource)
    }

    /// Whether two native devices are one installation of an app. `None` if they have no ids to compare.
    pub(super) fn is_same_installation(&self, other: &Self) -> Option<bool> {
        let (Some(ours), Some(theirs)) = (&self.native, &other.native) else { return Some(false) };
        if ours.address.app != theirs.address.app {
            return Some(false);
        }
        if let (Some(our_id), Some(their_id)) = (&ours.installation, &theirs.installation) {
            return Some(our_id == their_id);
        }
        Some(self.login_device()? == other.login_device()?)
    }

    /// Identifies a native device's token without revealing it. The hash covers a browser's secret too, so that an
    /// account that knows only the endpoint cannot take the device over.
    pub(super) fn token_hash(&self) -> Option<String> {
        let Device { platform, token, auth, .. } = &self.native.as_ref()?.address;
        Some(hash_name(&format!("{} {token}{auth}", platform.name())))
    }

    pub(super) fn parse_stored(element: &Element) -> Option<Self> {
        Some(Self {
            target: Target::parse(element).ok()?,
            resource: attribute_or_empty(element, "resource"),
            device: element.attribute("device").map(str::to_owned),
            generation: CredentialGeneration::parse(element.attribute("generation")),
            publish_options: element.child(ns::DATA_FORMS, "x").cloned(),
            consecutive_errors: element.attribute("errors").and_then(|count| count.parse().ok()).unwrap_or(0),
            native: element.child(element.namespace(), "native").and_then(NativeDevice::parse_stored).map(Box::new),
        })
    }

    pub(super) fn to_element(&self) -> Element {
        Element::new("", "registration")
            .with("jid", self.target.service.as_str())
            .with_optional("node", self.target.node.as_ref())
            .with("resource", &self.resource)
            .with_optional("device", self.device.as_ref())
            .with_optional("generation", self.generation.map(|it| it.0.to_string()))
            .with_optional("errors", (self.consecutive_errors > 0).then(|| self.consecutive_errors.to_string()))
            .with_children(self.publish_options.clone())
            .with_children(self.native.as_deref().map(NativeDevice::to_element))
    }
}

impl NativeDevice {
    fn parse_stored(element: &Element) -> Option<Self> {
        let [app, token, p256dh, auth] = ["app", "token", "p256dh", "auth"].map(|it| attribute_or_empty(element, it));
        let platform = Platform::from_name(element.attribute("platform")?)?;
        Some(Self {
            address: Device { app, platform, token, p256dh, auth },
            installation: element.attribute("installation").map(str::to_owned),
            secret: element.attribute("secret").map(str::to_owned),
            is_enabled: element.attribute("enabled").is_some(),
            is_silent: element.attribute("silent").is_some(),
            registered_at: Timestamp(element.attribute("registered")?.parse().ok()?),
            other_resources: element.children().map(Element::text).collect(),
        })
    }

    fn to_element(&self) -> Element {
        let Device { app, platform, token, p256dh, auth } = &self.address;
        Element::new("", "native")
            .with("app", app)
            .with("platform", platform.name())
            .with("token", token)
            .with("p256dh", p256dh)
            .with("auth", auth)
            .with_optional("installation", self.installation.as_ref())
            .with_optional("secret", self.secret.as_ref())
            .with_optional("enabled", self.is_enabled.then_some("true"))
            .with_optional("silent", self.is_silent.then_some("true"))
            .with("registered", self.registered_at.0.to_string())
            .with_children(self.other_resources.iter().map(|it| Element::new("", "resource").with_text(it)))
    }
}
