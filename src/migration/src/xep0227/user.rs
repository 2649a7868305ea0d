//! Imports one `<user/>`.

use std::collections::BTreeMap;

use vesta_engine::Timestamp;
use vesta_engine::message_store::{MessageEntry, StoredId};
use vesta_engine::roster::{RosterItem, Subscription};
use vesta_engine::store::{Change, Credentials, Verifier};
use vesta_modules::stored::{self, WholeNode};
use vesta_storage::import::Row;
use vesta_xmpp::payload::date_time::DateTime;
use vesta_xmpp::sasl::{Hash, decode_base64};
use vesta_xmpp::{BareJid, Element, Jid, PresenceType, Secret, StanzaType, ns};

use super::credentials::{self, SCRAM};
use super::reader::Reader;
use super::{ARCHIVE, OWN, PRIVACY, nodes, vcard4};
use crate::importer::{List, entry};
use crate::xml::{self, Reason};
use crate::{Importer, Result};

const ROLES: [&str; 4] = ["viewer", "user-manager", "operator", "administrator"];

/// Data collected from several children of `<user/>`. It is written when the element ends.
#[derive(Default)]
struct User {
    verifiers: BTreeMap<Hash, Verifier>,
    roster: BTreeMap<Jid, RosterItem>,
    vcard: Option<Element>,
    private: Option<Element>,
    nodes: BTreeMap<String, WholeNode>,
    privacy: Option<Element>,
    rows: Vec<Row>,
    is_from_vesta: bool,
}

pub(super) fn import(importer: &mut Importer, reader: &mut Reader, account: &BareJid, head: &Element) -> Result<()> {
    // Messages without a time must get the same ids again, even if the file has been repaired since.
    reader.modified = importer.created_before(account).unwrap_or(reader.modified);
    if !importer.create("accounts", account, account.as_str(), reader.modified)? {
        return reader.skip();
    }
    importer.host(account.domain());
    let mut user = User::default();
    while let Some(child) = reader.enter()? {
        match (child.namespace(), child.name()) {
            (_, "offline-messages") => messages(importer, reader, account, List::Offline)?,
            (ARCHIVE, "archive") => messages(importer, reader, account, List::Archive)?,
            (namespace, name) => {
                if let Err(reason) =
                    reader.whole()?.and_then(|element| user.add(importer, account, element, reader.modified))
                {
                    importer.report.skipped("elements", format_args!("{account} <{name} xmlns='{namespace}'>"), reason);
                }
            }
        }
    }
    user.write(importer, account, head.attribute("password").filter(|password| !password.is_empty()))
}

impl User {
    fn add(
        &mut self,
        importer: &mut Importer,
        account: &BareJid,
        element: Element,
        now: Timestamp,
    ) -> std::result::Result<(), Reason> {
        match (element.namespace(), element.name()) {
            (SCRAM, "scram-credentials") => self.verifiers.extend([credentials::read(&element)?]),
            (ns::ROSTER, "query") => {
                for item in element.children() {
                    if let Err(reason) = self.add_contact(item) {
                        importer.report.skipped(
                            "contacts",
                            format_args!("{account} {}", item.attribute("jid").unwrap_or_default()),
                            reason,
                        );
                    }
                }
            }
            (_, "presence") => {
                let request = xml::stanza(&element)?;
                let from =
                    request.from_bare().filter(|_| request.kind == StanzaType::Presence(PresenceType::Subscribe));
                let from = from.ok_or("not a subscription request with a sender")?;
                let request = request.with_from(from.clone()).with_to(account.clone());
                self.contact(from.into()).pending_in = Some(xml::serialize(&request).into());
            }
            (ns::VCARD, "vCard") => {
                xml::check(&element)?;
                self.vcard = Some(element);
            }
            (ns::PRIVATE, "query") => self.private = xml::check(&element).map(|()| Some(element))?,
            (PRIVACY, "query") => self.privacy = Some(element),
            (ns::PUBSUB | ns::PUBSUB_OWNER, "pubsub") => {
                nodes::read(&element, account, now, &mut self.nodes, &mut importer.report)
            }
            (OWN, "account") => self.add_state(&element)?,
            (OWN, "value") => {
                let key = element.attribute("key").ok_or("the value has no key")?.into();
                self.rows.push(Row::Change(Change::DataPut { key, value: stored_value(&element)?.into() }));
            }
            _ => return Err("unknown element".into()),
        }
        Ok(())
    }

    fn contact(&mut self, contact: Jid) -> &mut RosterItem {
        let (name, groups, subscription, pending_in) = Default::default();
        let unlisted = RosterItem {
            contact: contact.clone(),
            name,
            groups,
            subscription,
            pending_out: false,
            pending_in,
            approved: false,
            listed: false,
        };
        self.roster.entry(contact).or_insert(unlisted)
    }

    fn add_contact(&mut self, element: &Element) -> std::result::Result<(), Reason> {
        let text = |name| element.attribute(name).unwrap_or_default();
        let subscription = match text("subscription") {
            "" | "none" => Subscription::None,
            "to" => Subscription::To,
            "from" => Subscription::From,
            "both" => Subscription::Both,
            other => return Err(format!("unknown subscription {other:?}")),
        };
        let item = self.contact(xml::jid(text("jid"))?);
        (item.subscription, item.listed, item.approved) =
            (subscription, true, matches!(text("approved"), "true" | "1"));
        item.pending_out =
            text("ask") == "subscribe" && matches!(subscription, Subscription::None | Subscription::From);
        item.name = element.attribute("name").filter(|name| !name.is_empty()).map(xml::clean);
        for group in element.children().filter(|child| child.name() == "group").map(|it| xml::clean(&it.text())) {
            if !group.is_empty() && !item.groups.contains(&group) {
                item.groups.push(group);
            }
        }
        Ok(())
    }

    fn add_state(&mut self, element: &Element) -> std::result::Result<(), Reason> {
        let time = |name| element.attribute(name)?.parse().ok().map(Timestamp);
        self.is_from_vesta = true;
        let role = element.attribute("role").filter(|role| ROLES.contains(role));
        self.rows.extend(element.attribute("locked").map(|_| Row::Locked));
        self.rows.extend(time("created").map(Row::Created).into_iter().chain(time("seen").map(Row::Seen)));
        self.rows.extend(
            role.map(|role| Row::Role(role.into(), element.attribute("role-domain").unwrap_or_default().into())),
        );
        self.rows.extend(element.child(OWN, "properties").map(|it| Row::Properties(it.text())));
        for child in element.children().filter(|child| child.namespace() == SCRAM) {
            self.verifiers.extend([credentials::read(child)?]);
        }
        Ok(())
    }

    fn write(self, importer: &mut Importer, account: &BareJid, password: Option<&str>) -> Result<()> {
        self.rows.into_iter().try_for_each(|row| importer.add(account, row))?;
        let newer = self
            .nodes
            .get(vcard4::NODE)
            .filter(|_| !self.is_from_vesta)
            .and_then(|node| node.items.last()?.payload.as_ref())
            .map(vcard4::to_vcard_temp);
        importer.report.imported("vCards", (self.vcard.is_some() || newer.is_some()).into());
        importer.change(account, self.vcard.or(newer).map(|card| stored::element(stored::VCARD, &card)))?;
        self.roster.into_values().try_for_each(|item| importer.contact(account, item))?;
        if let Some(query) = &self.privacy {
            let default = query.child(PRIVACY, "default").and_then(|it| it.attribute("name"));
            for list in query.children().filter(|child| child.name() == "list") {
                importer.privacy_list(account, list, default.is_some() && list.attribute("name") == default)?;
            }
        }
        if let Some(private) = self.private.as_ref().filter(|query| query.children().next().is_some()) {
            importer.report.imported("private XML elements", private.children().count());
            importer.change(account, [stored::element(stored::PRIVATE, private)])?;
        }
        if !self.nodes.is_empty() {
            importer.personal_nodes(account, self.nodes.into_values().collect(), self.private.as_ref())?;
        }
        // Write the credentials last, so that nobody can log in to a partly imported account.
        match password {
            Some(password) => match ejabberd_keys(password) {
                Some(verifier) => {
                    importer.verifiers(account, Credentials { verifiers: [(Hash::Sha1, verifier)].into() })
                }
                None => importer.password(account, Secret::from(password)),
            },
            None if self.verifiers.is_empty() => {
                importer.report.changed(
                    "accounts",
                    account,
                    "no password in the input; it needs a new one, or an external provider",
                );
                Ok(())
            }
            None => importer.verifiers(account, Credentials { verifiers: self.verifiers }),
        }
    }
}

/// Older versions of ejabberd write SCRAM keys as the password `scram:STORED,SERVER,SALT,ITERATIONS`.
fn ejabberd_keys(password: &str) -> Option<Verifier> {
    let [stored, server, salt, iterations] = password.strip_prefix("scram:")?.split(',').collect::<Vec<_>>()[..] else {
        return None;
    };
    credentials::verifier(Hash::Sha1, iterations, [salt, stored, server]).ok()
}

/// The bytes of a `<value/>` or `<item/>`.
pub(super) fn stored_value(element: &Element) -> std::result::Result<Vec<u8>, Reason> {
    match element.attribute("encoding") {
        Some(_) => decode_base64(element.text().trim()).map_err(|_| "invalid base64".into()),
        None => Ok(element.text().into()),
    }
}

/// Imports the children of `<offline-messages/>` or `<archive/>`.
pub(super) fn messages(importer: &mut Importer, reader: &mut Reader, owner: &BareJid, list: List) -> Result<()> {
    let kind = match list {
        List::Archive => "archived messages",
        List::Offline => "offline messages",
        List::RoomLog => "room messages",
    };
    let mut number = 0;
    while reader.enter()?.is_some() {
        number += 1;
        match reader.whole()?.and_then(|element| message(importer, owner, &element, list, number, reader.modified)) {
            Ok(entry) => {
                importer.report.imported(kind, 1);
                importer.change(owner, [Change::Log(entry)])?;
            }
            Err(reason) => importer.report.skipped(kind, format_args!("{owner} number {number}"), reason),
        }
        importer.progress.advance(reader.progress());
    }
    Ok(())
}

fn message(
    importer: &Importer,
    owner: &BareJid,
    element: &Element,
    list: List,
    number: u64,
    now: Timestamp,
) -> std::result::Result<MessageEntry, Reason> {
    let (holder, stanza, old_id) = match list {
        List::Offline => {
            let is_own =
                |it: &&Element| it.is(ns::STANZA_ID, "stanza-id") && it.attribute("by") == Some(owner.as_str());
            (element, element, element.children().find(is_own).and_then(|it| it.attribute("id")))
        }
        _ => {
            let forwarded = element.child(ns::FORWARD, "forwarded").ok_or("no <forwarded/>")?;
            (
                forwarded,
                forwarded.children().find(|it| it.name() == "message").ok_or("no <message/>")?,
                element.attribute("id"),
            )
        }
    };
    let stamp = holder.children().filter(|it| it.is(ns::DELAY, "delay")).last().and_then(|it| it.attribute("stamp"));
    let parse = |stamp| {
        DateTime::parse(stamp).and_then(|time| u64::try_from(time.0).ok()).map(Timestamp).ok_or("its time is invalid")
    };
    let at = stamp.map_or(Ok(now), parse)?;
    let new_id = importer.message_id(list, at, number)?;
    // Vesta's own ids are kept, which also joins an offline message with its copy in the archive.
    let own_id =
        old_id.and_then(|id| u64::from_str_radix(id, 16).ok()).map(StoredId).filter(|id| id.arrival_time() == at && at.0 > 0);
    let mut stanza = xml::stanza(stanza)?;
    if list == List::Offline {
        stanza.to.get_or_insert_with(|| owner.clone().into());
    }
    let peer = stanza.from.clone().filter(|_| list == List::RoomLog);
    let entry = entry(owner, own_id.unwrap_or(new_id), stanza, peer, list)?;
    Ok(MessageEntry { archived: entry.archived || own_id.is_some(), ..entry })
}
