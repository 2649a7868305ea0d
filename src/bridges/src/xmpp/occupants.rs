//! Knows who is behind each nickname in a room, apart from the bridge's own occupants. It does no I/O.

use std::collections::HashMap;

use vesta_xmpp::{Element, Jid, ns};

use super::post::Author;
use super::{NAMESPACE, new_id};

struct Occupant {
    /// The occupant id, if the room has them.
    occupant_id: Option<String>,
    /// The real address, if the room shows it to the bridge.
    account: Option<Jid>,
    /// Stays the same until the occupant leaves.
    stay_id: String,
}

#[derive(Default)]
pub(super) struct Occupants {
    by_nick: HashMap<String, Occupant>,
    /// Whether the room assigns occupant ids. Any other room passes on those that an occupant has forged. `None` until
    /// the room has said so.
    pub(super) has_ids: Option<bool>,
}

/// The room's `<item/>` in a presence.
pub(super) fn item_of(presence: &Element) -> Option<&Element> {
    presence.child(ns::MUC_USER, "x")?.child(ns::MUC_USER, "item")
}

fn occupant_id_of(stanza: &Element) -> Option<String> {
    stanza.child(ns::OCCUPANT_ID, "occupant-id")?.attribute("id").map(str::to_owned)
}

impl Occupants {
    pub(super) fn clear(&mut self) {
        self.by_nick.clear();
    }

    pub(super) fn contains(&self, nick: &str) -> bool {
        self.by_nick.contains_key(nick)
    }

    /// Records an available presence. Returns whether the occupant is new.
    pub(super) fn update(&mut self, nick: &str, presence: &Element) -> bool {
        let earlier = self.by_nick.remove(nick);
        let is_new = earlier.is_none();
        let account = item_of(presence).and_then(|item| Jid::parse(item.attribute("jid")?).ok());
        let stay_id = earlier.map_or_else(new_id, |it| it.stay_id);
        self.by_nick.insert(nick.into(), Occupant { occupant_id: occupant_id_of(presence), account, stay_id });
        is_new
    }

    /// Returns the person who has left.
    pub(super) fn remove(&mut self, nick: &str) -> Option<Author> {
        let occupant = self.by_nick.remove(nick)?;
        Some(self.identify(occupant.occupant_id.clone(), Some(&occupant)))
    }

    /// Returns the person who has changed the nickname.
    pub(super) fn rename(&mut self, old_nick: &str, new_nick: &str) -> Option<Author> {
        let occupant = self.by_nick.remove(old_nick)?;
        let author = self.identify(occupant.occupant_id.clone(), Some(&occupant));
        self.by_nick.insert(new_nick.into(), occupant);
        Some(author)
    }

    /// Each occupant's nickname and person.
    pub(super) fn list(&self) -> Vec<(String, Author)> {
        let identify = |occupant: &Occupant| self.identify(occupant.occupant_id.clone(), Some(occupant));
        self.by_nick.iter().map(|(nick, occupant)| (nick.clone(), identify(occupant))).collect()
    }

    pub(super) fn author_of(&self, nick: &str, message: &Element) -> Author {
        // A message from the history may be from an earlier holder of the nickname.
        let is_live = message.child(ns::DELAY, "delay").is_none();
        let occupant = if is_live { self.by_nick.get(nick) } else { None };
        self.identify(occupant_id_of(message), occupant)
    }

    fn identify(&self, occupant_id: Option<String>, occupant: Option<&Occupant>) -> Author {
        if let Some(id) = occupant_id
            && self.has_ids == Some(true)
        {
            return Author { id, is_occupant_id: true };
        }
        let id = match occupant {
            Some(Occupant { account: Some(account), .. }) => account.bare_str().to_owned(),
            Some(occupant) => occupant.stay_id.clone(),
            None => new_id(),
        };
        Author { id, is_occupant_id: false }
    }

    /// Whether `list` has the nickname, account or domain of a stanza's sender, or the bridge that has relayed it.
    pub(super) fn is_listed(&self, list: &[String], nick: &str, stanza: &Element) -> bool {
        let account = self.by_nick.get(nick).and_then(|it| it.account.as_ref());
        let bridge = stanza.child(NAMESPACE, "bridged").and_then(|it| it.attribute("by"));
        let names = [Some(nick), account.map(Jid::bare_str), account.map(Jid::domain), bridge];
        list.iter().any(|entry| names.iter().flatten().any(|name| name.eq_ignore_ascii_case(entry)))
    }
}

#[test]
fn next_holder_of_a_nickname_is_another_author_even_with_a_forged_occupant_id() {
    let stanza =
        Element::new(ns::CLIENT, "message").with_child(Element::new(ns::OCCUPANT_ID, "occupant-id").with("id", "1"));
    let mut occupants = Occupants { has_ids: Some(false), ..Occupants::default() };
    occupants.update("Ann", &stanza);
    let ann = occupants.author_of("Ann", &stanza).id;
    assert_eq!(occupants.rename("Ann", "Annie").unwrap().id, ann);
    occupants.update("Ann", &stanza);
    assert_ne!(occupants.author_of("Ann", &stanza).id, ann);
    assert_eq!(occupants.author_of("Annie", &stanza).id, ann);
    occupants.has_ids = Some(true);
    assert_eq!(occupants.author_of("Annie", &stanza).id, "1");
}
