//! Administrators' requests to an account or a host, and their XML. They arrive as
//! [`AdminCommand::Ask`](crate::engine::AdminCommand).

use vesta_requests::{Child, Children, Each, Encoded, ShardRequest, Text, Whole, encoded, scalar, shard_requests};
use vesta_xmpp::{BareJid, Element, Jid, Secret};

use super::revocation::RevocationCause;
pub use crate::data::identity::NAMESPACE;
use crate::data::identity::{DirectoryLookup, Identity};
use crate::data::rename::{Rename, RenameStep};
use crate::data::roster::Subscription;
use crate::data::time::Timestamp;

shard_requests! {
    pub enum AccountRequest in NAMESPACE;
    /// Processes a client's `get` as if the account's owner had sent it. Only an [`IqHandler`](crate::hooks::IqHandler)
    /// returns a result.
    get GetAsOwner = "as-owner" { query: Element = Child } -> Element;
    /// Processes a client's `set` as if the account's owner had sent it.
    set SetAsOwner = "as-owner" { query: Element = Child } -> ();
    /// Sets the subscription state of a roster item, on this side only.
    set SetSubscription = "subscription" { contact: Jid = "jid", subscription: Subscription = "value" } -> ();
    /// Sends a message from the host. Bare JIDs get it durably, and full JIDs by fan-out.
    set SendMessage = "message" { body: Body = Child, to: Vec<Jid> = Each("to", Text) } -> ();
    /// Changes the account's provider. The password is empty unless that is `internal`.
    set SetProvider = "set-provider" { provider: String = "provider", password: Secret = Text } -> ();
    /// Ends the access of a user whom the provider no longer admits.
    set Disable = "disable" { provider: String = "provider" } -> ();
    /// Lists the devices, and counts the sessions.
    get ListDevices = "devices" {} -> DeviceList;
    /// Revokes one device.
    set RevokeDevice = "revoke" { id: String = "id" } -> ();
    /// Ends all sessions and tokens, after the caller has raised the generation. Release 0.1.1 names no cause, and
    /// means a lock.
    set Revoke = "revoke" { cause: Option<RevocationCause> = "cause" } -> ();
    /// Raises the generation, and ends all sessions and tokens.
    set RevokeTokens = "revoke-tokens" {} -> ();
    /// Reports why a login with that provider's token would not simply succeed, and changes nothing.
    get CheckLogin = "check-login" { provider: String = "provider", issued_at: Option<Timestamp> = "issued" } -> Option<LoginCheck>;
    /// Completes the account's removal, if one is pending.
    set FinishRemoval = "finish-removal" {} -> ();
    /// Revokes the [grants](super::grants) to a removed account. Entities accept it too.
    set Forget = "forget" { grantee: BareJid = "jid" } -> ();
    /// Runs a step of a rename. Entities accept it too. `holder` is an address whose domain is not served.
    set RunRenameStep = "rename" { step: StepOf = Whole, holder: Option<BareJid> = "holder" } -> Option<Busy>;
    /// Sends the response to a [deferred](crate::hooks::DeferredIq) request.
    set Respond = "respond" { response: Element = Child } -> ();
}

encoded! {
    pub in NAMESPACE;
    /// A message's text.
    Body = "body" { text: String = Text }
    /// The account still has sessions or pending writes.
    Busy = "busy" {}
    /// An account's devices, and the number of its sessions.
    DeviceList = "devices" { sessions: Option<usize> = "sessions", devices: Vec<DeviceSummary> = Children }
    /// A device without its tokens.
    DeviceSummary = "device" {
        id: String = "id", software: String = "software", name: String = "name", provider: String = "provider",
        first_seen: Timestamp = "first", last_seen: Timestamp = "last", connected: bool = "connected", has_token: bool = "token",
    }
}

/// The name of each subscription state, in the order of the enum's variants.
const SUBSCRIPTIONS: [(Subscription, &str); 4] = [
    (Subscription::None, "none"),
    (Subscription::To, "to"),
    (Subscription::From, "from"),
    (Subscription::Both, "both"),
];

// Each `scalar!` gives two functions: one writes the value as text, and the other parses that text.
scalar!(Subscription: |it| SUBSCRIPTIONS[*it as usize].1.into(), |text| Some(SUBSCRIPTIONS.iter().find(|it| it.1 == text)?.0));
// An unknown cause counts as a lock.
scalar!(RevocationCause: |it| it.name().into(), |text| Self::from_name(text).or(Some(Self::Lock)));
scalar!(Timestamp: |time| time.0.to_string(), |text| text.parse().ok().map(Self));

/// Creates or updates the account of an external identity.
pub struct Provision<'a>(pub &'a Identity, pub Option<&'a DirectoryLookup>);

impl ShardRequest for Provision<'_> {
    type Response = ();

    fn to_iq(&self) -> (bool, Element) {
        let Self(identity, lookup) = self;
        let mut request = identity.to_request();
        if let Some(lookup) = lookup {
            request = lookup.add_to(request);
        }
        let is_set = true;
        (is_set, request)
    }
}

impl Provision<'_> {
    pub(super) fn decode(account: &BareJid, payload: &Element) -> Option<(Identity, Option<DirectoryLookup>)> {
        if payload.name() != "provision" {
            return None;
        }
        Some((Identity::from_request(account.clone(), payload), DirectoryLookup::from_request(payload)))
    }
}

/// The response to [`CheckLogin`].
pub enum LoginCheck {
    /// The token is revoked.
    Revoked,
    /// The account refuses the provider for this reason.
    Foreign(String),
    /// The login would delete the account's password.
    Takeover,
}

impl Encoded for LoginCheck {
    fn encode(&self) -> Element {
        match self {
            Self::Revoked => Element::new(NAMESPACE, "revoked"),
            Self::Foreign(reason) => Element::new(NAMESPACE, "foreign").with_text(reason),
            Self::Takeover => Element::new(NAMESPACE, "takeover"),
        }
    }

    fn decode(element: &Element) -> Option<Self> {
        match element.name() {
            "revoked" => Some(Self::Revoked),
            "foreign" => Some(Self::Foreign(element.text())),
            "takeover" => Some(Self::Takeover),
            _ => None,
        }
    }
}

impl Rename {
    /// The request for one step.
    pub fn step(&self, step: RenameStep) -> RunRenameStep {
        RunRenameStep { step: StepOf(self.clone(), step), holder: None }
    }
}

/// A rename, and one of its steps.
pub struct StepOf(pub Rename, pub RenameStep);

impl Encoded for StepOf {
    fn encode(&self) -> Element {
        let Self(rename, step) = self;
        rename.request(*step)
    }

    fn decode(element: &Element) -> Option<Self> {
        Rename::parse_request(element).map(|(rename, step)| Self(rename, step))
    }
}

/// Whether the engine handles the request itself, even if it is addressed to a service entity, such as a room.
pub(crate) fn is_engine_request(request: &Element) -> bool {
    request.is(NAMESPACE, "forget") || request.is(NAMESPACE, "rename")
}
