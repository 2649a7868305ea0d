//! Makes remote users members of a members-only room for as long as they are in it, and remembers who is banned.

use std::collections::HashSet;

use vesta_client::Error;
use vesta_xmpp::stanza_error::Condition;
use vesta_xmpp::{BareJid, Element, IqType, Jid, StanzaError, ns};

use super::XmppHandle;
use super::outbox::is_temporary;
use crate::names;
use crate::recent::BoundedMap;

/// The affiliations of one room's remote users, as far as the bridge has seen them.
#[derive(Default)]
pub(super) struct Affiliations {
    /// Those whom the bridge has made members, and whose affiliation nobody has changed since.
    granted: HashSet<Jid>,
    is_banned: BoundedMap<Jid, bool>,
    has_checked_for_leftovers: bool,
}

impl Affiliations {
    /// Records the affiliation that the room has reported to a remote user.
    pub(super) fn update(&mut self, address: &Jid, affiliation: &str) {
        if affiliation != "member" {
            self.granted.remove(address);
        }
        self.is_banned.insert(address.clone(), affiliation == "outcast");
    }
}

impl XmppHandle {
    /// Whether the room has last removed or refused this remote user as banned.
    pub(crate) fn is_banned(&self, room: &BareJid, id: &str) -> bool {
        let Some(address) = self.address_of(id) else { return false };
        self.with_room(room, |it| it.affiliations.is_banned.get(&address) == Some(&true)).unwrap_or(false)
    }

    async fn set_affiliation(&self, room: &BareJid, address: &Jid, affiliation: &str) -> Result<(), Error> {
        let item = Element::new(ns::MUC_ADMIN, "item").with("affiliation", affiliation).with("jid", address.bare_str());
        let query = Element::new(ns::MUC_ADMIN, "query").with_child(item);
        self.request(IqType::Set, room.clone().into(), &query).await.map(drop)
    }

    /// The room's owner allows this by making the bridge an admin.
    pub(super) async fn grant_membership(&self, room: &BareJid, address: &Jid) -> Result<(), Error> {
        match self.set_affiliation(room, address, "member").await {
            Err(Error::Refused(error)) if matches!(error.condition, Condition::Forbidden | Condition::NotAllowed) => {
                let text = format!("the room is members-only; make {} an admin of it", self.own_jid.bare_str());
                return Err(StanzaError::new(Condition::RegistrationRequired).with_text(text).into());
            }
            outcome => outcome?,
        }
        self.with_room(room, |it| it.affiliations.granted.insert(address.clone())).map(drop)
    }

    /// Ends the membership that the bridge has given to a remote user who has just left.
    pub(super) async fn revoke_membership(&self, room: &BareJid, address: &Jid) -> Result<(), Error> {
        if !self.with_room(room, |it| it.affiliations.granted.contains(address))? {
            return Ok(());
        }
        // Revoking would lift a ban. The room reports one before it answers this.
        self.wait_for_room(room).await?;
        if self.with_room(room, |it| !it.is_joined_or_joining(address) && it.affiliations.granted.remove(address))? {
            self.set_affiliation(room, address, "none").await?;
        }
        Ok(())
    }

    /// Takes over the memberships that an earlier process has given, and ends those of absent users. This happens once,
    /// when the bridge has become a moderator.
    pub(super) async fn revoke_leftover_memberships(&self, room: &BareJid) -> Result<(), Error> {
        if !self.with_room(room, |it| it.is_moderator && !it.affiliations.has_checked_for_leftovers)? {
            return Ok(());
        }
        let members = match self.admitted_members(room).await {
            // A moderator who is no admin has given none.
            Err(error) if !is_temporary(&error) => Vec::new(),
            outcome => outcome?,
        };
        self.with_room(room, |it| it.affiliations.granted.extend(members.iter().cloned()))?;
        for address in &members {
            self.revoke_membership(room, address).await?;
        }
        self.with_room(room, |it| it.affiliations.has_checked_for_leftovers = true)
    }

    /// The remote users among the members of a members-only room. In another room, or with a reserved nickname, a
    /// membership is not from the bridge.
    async fn admitted_members(&self, room: &BareJid) -> Result<Vec<Jid>, Error> {
        let info = self.request(IqType::Get, room.clone().into(), &Element::new(ns::DISCO_INFO, "query")).await?;
        if !info.is_some_and(|info| info.children().any(|it| it.attribute("var") == Some("muc_membersonly"))) {
            return Ok(Vec::new());
        }
        let item = Element::new(ns::MUC_ADMIN, "item").with("affiliation", "member");
        let query = Element::new(ns::MUC_ADMIN, "query").with_child(item);
        let Some(list) = self.request(IqType::Get, room.clone().into(), &query).await? else { return Ok(Vec::new()) };
        let remote_user = |item: &Element| {
            let account = BareJid::parse(item.attribute("jid")?).ok()?;
            let is_admitted = account.domain() == self.own_jid.domain() && item.attribute("nick").is_none();
            if is_admitted { self.address_of(&names::unescape(account.local()?)) } else { None }
        };
        Ok(list.children().filter_map(remote_user).collect())
    }
}
