//! Writes accounts, and Vesta's services, as XEP-0227.

use std::io::Write;

use tokio::runtime::Handle;
use vesta_engine::message_store::{StoredMessage, StoredQuery, View};
use vesta_engine::roster::RosterItem;
use vesta_engine::service::REMOVE_WHEN_EMPTY_KEY;
use vesta_engine::shard_request::Scalar;
use vesta_engine::store::AccountRecord;
use vesta_engine::{Store, StoreError, audit};
use vesta_modules::stored;
use vesta_modules::xep0191_blocking::privacy::PrivacyLists;
use vesta_storage::SqlStore;
use vesta_storage::administration::access::SECOND_FACTOR_KEY;
use vesta_storage::administration::values::StoredItem;
use vesta_storage::import::UNFINISHED_IMPORT_KEY;
use vesta_xmpp::payload::date_time::DateTime;
use vesta_xmpp::sasl::{Hash, encode_base64};
use vesta_xmpp::{BareJid, Element, Envelope, ns};

use super::{NS_PIE, NS_PIE_MAM, NS_VESTA, credentials, node_export};
use crate::{Error, HostServices, Result, xml};

const PAGE_SIZE: u32 = 500;
/// The key of the value that lists an account's clients. The FAST tokens in it work only in this deployment.
const DEVICES_KEY: &str = "devices";

/// The intended consumer of an export, which determines how credentials are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
    /// A server that follows the specification.
    Standard,
    /// ejabberd 23.01, which expects SCRAM keys that are encoded twice.
    Ejabberd23,
    /// The account's own user, in a personal data export. Credentials are omitted.
    Personal,
}

/// Reads the database for an export. The server may keep running, so different accounts may be read at different times.
pub struct Exporter<'a> {
    /// The runtime of the store.
    pub runtime: &'a Handle,
    /// The database.
    pub store: &'a SqlStore,
    /// The intended consumer of the export.
    pub dialect: Dialect,
}

/// Writes an element's start tag, calls `content` to write its children, and writes its end tag.
fn write_enclosed(
    out: &mut dyn Write,
    element: Element,
    parent_namespace: &str,
    content: impl FnOnce(&mut dyn Write) -> Result<()>,
) -> Result<()> {
    let tag = element.to_bytes(parent_namespace);
    out.write_all(tag.strip_suffix(b"/>").unwrap_or(&tag))?;
    out.write_all(b">\n")?;
    content(out)?;
    Ok(writeln!(out, "</{}>", element.name())?)
}

pub(crate) fn write_line(out: &mut dyn Write, element: &Element, parent_namespace: &str) -> Result<()> {
    out.write_all(&element.to_bytes(parent_namespace))?;
    Ok(out.write_all(b"\n")?)
}

fn parse(owner: &BareJid, bytes: &[u8]) -> Result<Element> {
    Element::parse(bytes)
        .map_err(|error| StoreError::Broken(format!("stored XML of {owner} is corrupt: {error}")).into())
}

fn with_text_or_base64(element: Element, value: &[u8]) -> Element {
    match std::str::from_utf8(value) {
        Ok(text) if xml::sanitize(text) == text => element.with_text(text),
        _ => element.with("encoding", "base64").with_text(encode_base64(value)),
    }
}

fn value_element(key: &str, value: &[u8]) -> Element {
    with_text_or_base64(Element::new(NS_VESTA, "value").with("key", key), value)
}

impl Exporter<'_> {
    /// Writes the XML declaration and `<server-data/>`. `content` writes the hosts inside it.
    pub fn write_document(out: &mut dyn Write, content: impl FnOnce(&mut dyn Write) -> Result<()>) -> Result<()> {
        out.write_all(b"<?xml version='1.0' encoding='UTF-8'?>\n")?;
        write_enclosed(out, Element::new(NS_PIE, "server-data"), "", content)
    }

    /// Writes a document with one account.
    pub fn write_account(&self, out: &mut dyn Write, account: &BareJid) -> Result<()> {
        let host = Element::new(NS_PIE, "host").with("jid", account.domain());
        Self::write_document(out, |out| write_enclosed(out, host, NS_PIE, |out| self.write_user(out, account)))
    }

    /// Calls `each` with every account or service entity (such as a room) of a domain.
    pub fn for_each_account(&self, domain: &str, mut each: impl FnMut(&AccountRecord) -> Result<()>) -> Result<()> {
        let mut after = None;
        loop {
            let mut page = self.runtime.block_on(self.store.accounts(domain, after.as_ref(), PAGE_SIZE))?;
            page.iter().filter(|record| record.account.local().is_some()).try_for_each(&mut each)?;
            after = page.pop().map(|last| last.account);
            if after.is_none() {
                return Ok(());
            }
        }
    }

    /// Writes a host's accounts, and calls `done` after each.
    pub fn write_host(&self, out: &mut dyn Write, domain: &str, done: &dyn Fn()) -> Result<()> {
        let host = Element::new(NS_PIE, "host").with("jid", domain);
        write_enclosed(out, host, NS_PIE, |out| {
            self.for_each_account(domain, |record| {
                self.write_user(out, &record.account)?;
                done();
                Ok(())
            })
        })
    }

    /// Writes a host's persistent rooms, groups and pubsub nodes.
    pub fn write_services(&self, out: &mut dyn Write, domain: &str, host: &HostServices) -> Result<()> {
        let mut services = Vec::from_iter(host.muc_subdomains.iter().map(|subdomain| ("room", subdomain.as_str())));
        services.sort_unstable();
        services.extend([("group", vesta_modules::groups::SUBDOMAIN), ("node", &host.pubsub_subdomain)]);
        write_enclosed(out, Element::new(NS_VESTA, "services").with("jid", domain), NS_PIE, |out| {
            services.into_iter().try_for_each(|(kind, subdomain)| {
                let start_element = Element::new(NS_VESTA, "entity").with("kind", kind).with("service", subdomain);
                self.for_each_account(&format!("{subdomain}.{domain}"), |record| {
                    self.write_entity(out, start_element.clone(), record)
                })
            })
        })
    }

    fn properties_element(&self, owner: &BareJid) -> Result<Option<Element>> {
        let text = self.runtime.block_on(self.store.properties(owner))?;
        Ok(text.map(|text| Element::new(NS_VESTA, "properties").with_text(text)))
    }

    /// Writes a room, group or pubsub node with its values, items and archive.
    fn write_entity(&self, out: &mut dyn Write, start_element: Element, record: &AccountRecord) -> Result<()> {
        let AccountRecord { account, created_at } = record;
        let data = self.runtime.block_on(self.store.all_data(account))?;
        // A temporary entity, which ends when it is empty, is not exported.
        if data.iter().any(|(key, _)| key == REMOVE_WHEN_EMPTY_KEY) {
            return Ok(());
        }
        let entity = start_element.with_optional("name", account.local()).with("created", created_at.0.to_string());
        write_enclosed(out, entity, NS_VESTA, |out| {
            let values = data.iter().filter(|(key, _)| key != UNFINISHED_IMPORT_KEY);
            for element in values.map(|(key, value)| value_element(key, value)).chain(self.properties_element(account)?)
            {
                write_line(out, &element, NS_VESTA)?;
            }
            let items = self.runtime.block_on(self.store.all_items(account))?;
            for StoredItem { collection, key, position, value } in items {
                let item = Element::new(NS_VESTA, "item").with("collection", collection).with("key", key);
                write_line(out, &with_text_or_base64(item.with("position", position.to_string()), &value), NS_VESTA)?;
            }
            self.write_messages(out, account, View::Archived, NS_VESTA)
        })
    }

    /// Writes an account's `<user/>` element.
    fn write_user(&self, out: &mut dyn Write, account: &BareJid) -> Result<()> {
        let mut elements = self.account_elements(account)?;
        elements.extend(self.roster_elements(account)?);
        elements.extend(self.value_elements(account)?);
        let pep_nodes = self.runtime.block_on(stored::read_nodes(self.store, account))?;
        if !pep_nodes.is_empty() {
            elements.extend(node_export::to_elements(pep_nodes));
        }
        write_enclosed(out, Element::new(NS_PIE, "user").with_optional("name", account.local()), NS_PIE, |out| {
            for element in &elements {
                write_line(out, element, NS_PIE)?;
            }
            self.write_messages(out, account, View::Waiting, NS_PIE)?;
            self.write_messages(out, account, View::Archived, NS_PIE)
        })
    }

    /// Builds the roster, followed by the subscription requests that await an answer.
    fn roster_elements(&self, account: &BareJid) -> Result<Vec<Element>> {
        let mut elements = Vec::new();
        let mut roster = self.runtime.block_on(self.store.roster(account))?.items;
        roster.sort_by(|one, other| one.contact.cmp(&other.contact));
        if !roster.is_empty() {
            let items = roster.iter().filter(|item| item.listed).map(roster_item);
            elements.push(Element::new(ns::ROSTER, "query").with_children(items));
        }
        for request in roster.iter().filter_map(|item| item.pending_in.as_ref()) {
            elements.push(parse(account, request)?);
        }
        Ok(elements)
    }

    /// Builds the elements for the account's stored values, such as its privacy lists and its vCard.
    fn value_elements(&self, account: &BareJid) -> Result<Vec<Element>> {
        let mut elements = Vec::new();
        let mut values = self.runtime.block_on(self.store.all_data(account))?;
        let lists = PrivacyLists::take_from(&mut values)?;
        if !lists.by_name.is_empty() {
            elements.push(lists.to_element());
        }
        for (key, value) in values {
            match key.as_str() {
                stored::VCARD_KEY | stored::PRIVATE_XML_KEY => elements.push(parse(account, &value)?),
                DEVICES_KEY if self.dialect == Dialect::Personal => {
                    elements.push(without_tokens(&parse(account, &value)?))
                }
                DEVICES_KEY | SECOND_FACTOR_KEY | UNFINISHED_IMPORT_KEY => {}
                // `write_user` adds the PEP nodes, in XEP-0227's own format.
                key if key.split(':').next() == Some("pubsub") => {}
                key => elements.push(value_element(key, &value)),
            }
        }
        Ok(elements)
    }

    /// Builds the credentials and `<account/>`. A locked account's credentials go inside `<account/>`, so that other
    /// servers do not unlock it.
    fn account_elements(&self, account: &BareJid) -> Result<Vec<Element>> {
        let user = self.runtime.block_on(self.store.user(account))?;
        let user = user.ok_or_else(|| Error::Input(format!("there is no account {account}")))?;
        let is_locked = user.is_locked;
        let role = self.runtime.block_on(self.store.granted_role(account))?;
        let owner = self.runtime.block_on(self.store.name_owner(account))?;
        let state = Element::new(NS_VESTA, "account")
            .with_optional("id", owner.as_ref().map(|it| it.id.as_str()))
            .with("created", user.created_at.to_string())
            .with_optional("seen", user.last_seen_at.map(|time| time.to_string()))
            .with_optional("locked", is_locked.then_some("true"))
            .with_optional("role", role.as_ref().map(|it| &it.role))
            .with_optional("role-domain", role.as_ref().map(|it| &it.domain).filter(|domain| !domain.is_empty()))
            .with_children(self.properties_element(account)?);
        let credentials =
            if self.dialect == Dialect::Personal { Vec::new() } else { self.credential_elements(account)? };
        Ok(if is_locked {
            vec![state.with_children(credentials)]
        } else {
            credentials.into_iter().chain([state]).collect()
        })
    }

    /// Builds the account's `<scram-credentials/>` elements. SHA-1 comes first, because ejabberd reads only the first
    /// element.
    fn credential_elements(&self, account: &BareJid) -> Result<Vec<Element>> {
        // An account that a provider took over in release 0.1.1 still has its former verifiers.
        if self.runtime.block_on(self.store.access(account))?.is_some_and(|it| it.is_external()) {
            return Ok(Vec::new());
        }
        let mut elements = Vec::new();
        for hash in [Hash::Sha1, Hash::Sha256, Hash::Sha512] {
            let verifier = self.runtime.block_on(self.store.stored_verifier(account, hash))?;
            elements.extend(verifier.map(|it| credentials::to_element(hash, &it, self.dialect == Dialect::Ejabberd23)));
        }
        Ok(elements)
    }

    /// Writes the offline messages or the archive, page by page. Writes nothing if there are no messages.
    fn write_messages(&self, out: &mut dyn Write, owner: &BareJid, view: View, parent_namespace: &str) -> Result<()> {
        let mut query =
            StoredQuery { view, peer: None, after: None, before: None, ids: None, limit: PAGE_SIZE, backwards: false };
        let mut page = self.runtime.block_on(self.store.scan_messages(owner, &query))?;
        if page.is_empty() {
            return Ok(());
        }
        let list = if view == View::Waiting {
            Element::new(NS_PIE, "offline-messages")
        } else {
            Element::new(NS_PIE_MAM, "archive")
        };
        // Only Vesta reads the services' data, so their archives keep the audit data.
        let with_audit_data = parent_namespace == NS_VESTA;
        write_enclosed(out, list, parent_namespace, |out| {
            while let Some(last) = page.last() {
                query.after = Some(last.id);
                for message in &page {
                    let element = match view {
                        View::Waiting => offline_message(owner, message)?,
                        _ => Self::archive_result(owner, message, with_audit_data)?,
                    };
                    write_line(out, &element, "")?;
                }
                page = if page.len() < PAGE_SIZE as usize {
                    Vec::new()
                } else {
                    self.runtime.block_on(self.store.scan_messages(owner, &query))?
                };
            }
            Ok(())
        })
    }

    /// Wraps a stored message in an archive `<result/>` element (XEP-0313).
    pub(crate) fn archive_result(owner: &BareJid, message: &StoredMessage, with_audit_data: bool) -> Result<Element> {
        let mut stanza = parse(owner, &message.stanza)?;
        stanza.retain_children(|it| with_audit_data || it.namespace() != audit::NAMESPACE);
        let delay = Element::new(ns::DELAY, "delay")
            .with("stamp", DateTime::from_unix_ms(message.arrival_time().0).to_string());
        let forwarded = Element::new(ns::FORWARD, "forwarded").with_child(delay).with_child(stanza);
        Ok(Element::new(ns::ARCHIVE, "result").with("id", message.id.to_string()).with_child(forwarded))
    }
}

fn offline_message(owner: &BareJid, message: &StoredMessage) -> Result<Element> {
    let corrupt = |error| StoreError::Broken(format!("a stored message of {owner} is corrupt: {error}"));
    let mut stanza = Envelope::read_standalone(&message.stanza).map_err(corrupt)?;
    stanza.remove_children(|namespace, _| namespace == audit::NAMESPACE).map_err(corrupt)?;
    if message.archived {
        stanza.append(
            &Element::new(ns::STANZA_ID, "stanza-id").with("by", owner.as_str()).with("id", message.id.to_string()),
        );
    }
    message.id.add_delay_stamp(&mut stanza, owner, None);
    parse(owner, &xml::serialize(&stanza))
}

fn roster_item(item: &RosterItem) -> Element {
    Element::new(ns::ROSTER, "item")
        .with("jid", item.contact.as_str())
        .with_optional("name", item.name.as_ref())
        .with_optional("subscription", item.subscription.to_text())
        .with_optional("ask", item.pending_out.then_some("subscribe"))
        .with_optional("approved", item.approved.then_some("true"))
        .with_children(item.groups.iter().map(|group| Element::new(ns::ROSTER, "group").with_text(group)))
}

/// Copies only the attributes of each client, which leaves out the client's tokens.
fn without_tokens(devices: &Element) -> Element {
    let device = |it: &Element| {
        it.attributes().fold(Element::new(NS_VESTA, "client"), |copy, (_, name, value)| copy.with(name, value))
    };
    Element::new(NS_VESTA, "clients").with_children(devices.children().map(device))
}
