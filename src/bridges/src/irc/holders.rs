//! Remembers who holds each nickname's id. A room's occupant ids and affiliations follow the id, so whoever takes the
//! nickname later must get another one. It does no I/O.

use super::line::Line;
use crate::recent::BoundedMap;

/// What the server says about the sender of a line.
#[derive(Clone)]
pub(super) struct Person {
    /// The `user@host`.
    pub(super) mask: String,
    /// The services account, if the person is logged in.
    account: Option<String>,
}

impl Person {
    /// `None` for a line from the server.
    pub(super) fn sender_of(line: &Line) -> Option<Self> {
        if line.mask.is_empty() { None } else { Some(Self { mask: line.mask.clone(), account: line.account.clone() }) }
    }

    /// The account, or else the mask. No account has the `@` of a mask.
    fn identity(&self) -> String {
        self.account.as_ref().unwrap_or(&self.mask).to_ascii_lowercase()
    }
}

/// The id of a nickname's holder. It does not depend on the server's case mapping, because affiliations refer to it.
pub(super) fn id_of_nick(nick: &str) -> String {
    nick.to_ascii_lowercase()
}

#[derive(Default)]
pub(super) struct Holders {
    holder_by_id: BoundedMap<String, Person>,
}

impl Holders {
    /// The id of `person` under a nickname. The nickname's own id goes to the first person who is seen with it, and
    /// always to the account of the same name. Anybody else gets `nick!account` or `nick!user@host`.
    pub(super) fn claim(&mut self, nick: &str, person: &Person) -> String {
        let id = id_of_nick(nick);
        let identity = person.identity();
        let is_holder = self.holder_by_id.get(&id).is_none_or(|holder| match holder.account {
            Some(_) => holder.identity() == identity,
            None => holder.mask == person.mask,
        });
        if !is_holder && identity != id {
            return format!("{id}!{identity}");
        }
        self.update(nick, person);
        id
    }

    /// Records the present mask and account of a nickname's holder.
    pub(super) fn update(&mut self, nick: &str, holder: &Person) {
        self.holder_by_id.insert(id_of_nick(nick), holder.clone());
    }
}

#[test]
fn nickname_keeps_its_id_only_for_its_holder() {
    let mut holders = Holders::default();
    for (nick, mask, account, id) in [
        ("Ann", "a@home", None, "ann"),
        ("ANN", "m@cafe", None, "ann!m@cafe"),
        ("Ann", "m@cafe", Some("Mal"), "ann!mal"),
        // She logs in, and is then known by her account alone.
        ("Ann", "a@home", Some("annie"), "ann"),
        ("Ann", "a@phone", Some("Annie"), "ann"),
        ("Ann", "a@phone", None, "ann!a@phone"),
        // Somebody is seen with a registered nickname before its owner.
        ("Bob", "m@cafe", None, "bob"),
        ("Bob", "b@home", Some("Bob"), "bob"),
        ("Bob", "m@cafe", None, "bob!m@cafe"),
    ] {
        let person = Person { mask: mask.into(), account: account.map(Into::into) };
        assert_eq!(holders.claim(nick, &person), id);
    }
}
