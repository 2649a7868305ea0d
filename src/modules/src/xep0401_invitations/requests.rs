//! The requests to a host's invitation service, and their XML encoding.

use vesta_engine::shard_request::{Children, Encoded, Place, Text, Whole};
use vesta_notice::Notice;
use vesta_xmpp::{BareJid, Element};

use crate::entity::Flag;

const NAMESPACE: &str = "urn:vesta:invitations";

vesta_engine::shard_requests! {
    pub(super) enum ServiceRequest in NAMESPACE;
    /// `not_after` is the expiry of the administrator's API token.
    set Create = "create" { terms: Terms = Inline, not_after: Option<u64> = "not-after" } -> Creation;
    set List = "list" {} -> InvitationList;
    /// Removes an account's invitations.
    set Forget = "forget" { creator: BareJid = "creator" } -> ();
}

vesta_engine::shard_requests! {
    pub(super) enum TokenRequest in NAMESPACE;
    /// Succeeds unless the invitation is claimed.
    set Show = "show" { id: String = "id" } -> Invitation;
    /// Succeeds if the invitation can register an account.
    set Check = "check" { id: String = "id" } -> ();
    /// Reserves the invitation for a user name.
    set Claim = "claim" { id: String = "id", username: String = "username" } -> Invitation;
    /// Undoes a claim.
    set Release = "release" { id: String = "id", username: String = "username" } -> ();
    set Revoke = "revoke" { id: String = "id" } -> ();
    /// Uses up the invitation, if it makes `by` the creator's contact.
    set Accept = "accept" { id: String = "id", creator: BareJid = "creator", by: BareJid = "by" } -> ();
}

vesta_engine::encoded! {
    pub(crate) in NAMESPACE;
    /// Who invites, and to what. An administrator is an `issuer` instead of a `creator`. That invitation ends with the
    /// issuer's credential `generation`, and with the token whose hash is `api_token`. With `assigns_name`, it can
    /// register `username` even if a setting lists that name.
    #[derive(Default)]
    Terms = "terms" {
        creator: Option<BareJid> = "creator",
        api_token: Option<String> = "api-token",
        issuer: Option<BareJid> = "issuer",
        generation: Option<u64> = "generation",
        adds_contact: bool = Flag("contact"),
        allows_account: bool = Flag("account"),
        links_to_registration: bool = Flag("register"),
        username: Option<String> = "username",
        assigns_name: bool = Flag("assigned"),
    }
    /// Also the stored form. `claimed` is a user name, and empty once the claim is released.
    Invitation = "invitation" {
        id: String = "id", expires: String = "expires", terms: Terms = Inline, claimed: Option<String> = "claimed",
    }
    InvitationList = "list" { invitations: Vec<Invitation> = Children }
    Issued = "invitation" { invitation: Invitation = Whole, uri: String = "uri", url: Option<String> = "url" }
    /// Earlier releases send and read only the text.
    Refused = "refused" { text: String = Text, notice: Option<String> = "notice" }
}

impl Terms {
    /// The user who becomes the recipient's contact.
    pub(super) fn contact(&self) -> Option<&BareJid> {
        if self.adds_contact { self.creator.as_ref() } else { None }
    }
}

/// The response to [`Create`].
pub(super) struct Creation(pub(super) Result<Issued, Notice>);

impl Encoded for Creation {
    fn encode(&self) -> Element {
        match &self.0 {
            Ok(issued) => issued.encode(),
            Err(notice) => Refused { text: notice.to_string(), notice: Some(notice.to_json()) }.encode(),
        }
    }

    fn decode(element: &Element) -> Option<Self> {
        let Some(Refused { text, notice }) = Refused::decode(element) else {
            return Some(Self(Ok(Issued::decode(element)?)));
        };
        let notice = notice.and_then(|json| Notice::from_json(json.as_bytes()));
        Some(Self(Err(notice.unwrap_or(text.into()))))
    }
}

/// The terms are attributes of the enclosing element.
struct Inline;

fn copy_attributes(from: &Element, to: Element) -> Element {
    from.attributes().fold(to, |to, (_, name, value)| to.with(name, value))
}

impl Place<Terms> for Inline {
    fn write(self, terms: &Terms, element: Element) -> Element {
        copy_attributes(&terms.encode(), element)
    }

    fn read(self, element: &Element) -> Option<Terms> {
        Terms::decode(&copy_attributes(element, Terms::default().encode()))
    }
}
