//! Bookmarks of rooms (XEP-0402).

use futures_util::future::join_all;
use vesta_xmpp::payload::muc::join::Join;
use vesta_xmpp::{BareJid, Element};

use crate::extension::not_found_as_none;
use crate::pubsub::Item;
use crate::{Client, Error, Room};

/// The PEP node that holds the bookmarks, for use with [`Client::notifications`].
pub const NODE: &str = "urn:xmpp:bookmarks:1";
const PUBLISH_OPTIONS: [(&str, &str); 4] = [
    ("persist_items", "true"),
    ("max_items", "max"),
    ("send_last_published_item", "never"),
    ("access_model", "whitelist"),
];

/// A bookmarked room.
#[derive(Clone, Debug, PartialEq)]
pub struct Bookmark {
    /// The room.
    pub room: BareJid,
    /// A display name.
    pub name: Option<String>,
    /// Whether clients join the room when they log in.
    pub autojoin: bool,
    /// The nickname. Default: the account's localpart.
    pub nick: Option<String>,
    /// The room's password.
    pub password: Option<String>,
    /// Extension data from other clients, which must be preserved.
    pub extensions: Option<Element>,
}

impl Bookmark {
    /// Creates a bookmark with autojoin enabled.
    pub fn new(room: BareJid) -> Self {
        Self { room, name: None, autojoin: true, nick: None, password: None, extensions: None }
    }

    /// Parses an item of the bookmarks node.
    pub fn parse(item: &Item) -> Option<Self> {
        let conference = item.payload.as_ref().filter(|it| it.is(NODE, "conference"))?;
        let text_of = |name| conference.child(NODE, name).map(Element::text).filter(|it| !it.is_empty());
        let nick = text_of("nick");
        let password = text_of("password");
        let name = conference.attribute("name").map(Into::into);
        let autojoin = matches!(conference.attribute("autojoin"), Some("true" | "1"));
        Some(Self {
            room: BareJid::parse(&item.id).ok()?,
            name,
            autojoin,
            nick,
            password,
            extensions: conference.child(NODE, "extensions").cloned(),
        })
    }

    /// The payload of the bookmark's item.
    fn to_element(&self) -> Element {
        let nick = self.nick.as_ref().map(|nick| Element::new(NODE, "nick").with_text(nick));
        let password = self.password.as_ref().map(|password| Element::new(NODE, "password").with_text(password));
        Element::new(NODE, "conference")
            .with_optional("name", self.name.as_ref())
            .with("autojoin", self.autojoin.to_string())
            .with_children(nick)
            .with_children(password)
            .with_children(self.extensions.clone())
    }
}

impl Client {
    /// The account's bookmarks.
    ///
    /// # Errors
    /// As [`Client::get`].
    pub async fn bookmarks(&self) -> Result<Vec<Bookmark>, Error> {
        let items = not_found_as_none(self.personal_node(NODE).items(None).await)?.unwrap_or_default();
        Ok(items.iter().filter_map(Bookmark::parse).collect())
    }

    /// Adds or replaces a bookmark.
    ///
    /// # Errors
    /// As [`Client::set`].
    pub async fn set_bookmark(&self, bookmark: &Bookmark) -> Result<(), Error> {
        self.personal_node(NODE)
            .publish_configured(bookmark.room.as_str(), bookmark.to_element(), &PUBLISH_OPTIONS)
            .await
    }

    /// Removes a bookmark.
    ///
    /// # Errors
    /// As [`Client::set`].
    pub async fn remove_bookmark(&self, room: &BareJid) -> Result<(), Error> {
        self.personal_node(NODE).retract(room.as_str()).await
    }

    /// Joins the rooms that have autojoin, and returns each outcome. The client rejoins them after a lost session.
    ///
    /// # Errors
    /// The bookmarks cannot be read.
    pub async fn autojoin(&self) -> Result<Vec<(Bookmark, Result<Room, Error>)>, Error> {
        let own = self.own_jid()?;
        let joins = self.bookmarks().await?.into_iter().filter(|it| it.autojoin).map(async |bookmark| {
            let nick = bookmark.nick.as_deref().or(own.local()).unwrap_or(own.domain());
            let outcome =
                self.join(&bookmark.room, nick, Join { password: bookmark.password.clone(), ..Join::default() }).await;
            (bookmark, outcome)
        });
        Ok(join_all(joins).await)
    }
}
