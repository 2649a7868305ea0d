//! Imports one `<user/>` of a XEP-0227 file. Messages are imported as they are read. All other data is collected in a
//! `PendingUser`, and written when the element ends.

use std::collections::{BTreeMap, HashSet};

use vesta_engine::Timestamp;
use vesta_engine::account_id::AccountId;
use vesta_engine::login::AccountAccess;
use vesta_engine::roster::{RosterItem, Subscription};
use vesta_engine::shard_request::Scalar;
use vesta_engine::store::Change;
use vesta_modules::stored::{self, NodeSnapshot};
use vesta_modules::xep0054_vcard::vcard4;
use vesta_storage::administration::access::LOCK_END_KEY;
use vesta_storage::import::Row;
use vesta_xmpp::sasl::decode_base64;
use vesta_xmpp::{BareJid, Element, Jid, PresenceType, Secret, StanzaType, ns};

use super::access::{Access, NS_EJABBERD_BAN};
use super::credentials::{self, NS_PIE_SCRAM};
use super::import::Import;
use super::messages::MessageList;
use super::reader::Reader;
use super::unknown::Shape;
use super::{NS_PIE_MAM, NS_VESTA, nodes, timestamps};
use crate::ItemKind;
use crate::importer::MessageCategory;
use crate::locks::LockEnd;
use crate::privacy::{self, NS_PRIVACY};
use crate::xml::{self, SkipReason};
use crate::{Importer, Report, Result};

const ROLES: [&str; 4] = ["viewer", "user-manager", "operator", "administrator"];
const PRIVATE_XML_BYTES_MAX: usize = 1 << 20;
const NS_TIGASE_PLAIN: &str = "tigase:xep-0227:sasl:0#plain";

/// A `Shape` lists the known parts of an element: its name, its attributes separated by spaces, and its children. Any
/// other part is reported as unknown.
const USER: Shape = Shape::container("user", "name password status disabled locked enabled created");
const SCRAM: Shape = Shape::new(
    "scram-credentials",
    "mechanism",
    &[
        Shape::text("iter-count"),
        Shape::text("salt"),
        Shape::text("stored-key"),
        Shape::text("server-key"),
        Shape::new("alternative", "stored-key server-key", &[]),
    ],
);
const CONTACT: Shape = Shape::new("item", "jid name subscription ask approved", &[Shape::text("group")]);
const PRIVACY_LIST: Shape = Shape::new("list", "name", &[Shape::container("item", "type value action order")]);

/// The children of `<user/>` with their namespaces, except for the lists of messages. `None` matches every namespace.
const CHILDREN: &[(Option<&str>, Shape)] = &[
    (Some(NS_PIE_SCRAM), SCRAM),
    (Some(NS_TIGASE_PLAIN), Shape::new("plain-credentials", "mechanism", &[Shape::text("password")])),
    (Some(ns::ROSTER), Shape::new("query", "ver version", &[CONTACT])),
    (None, Shape::opaque("presence")),
    (Some(ns::VCARD), Shape::opaque("vCard")),
    (Some(ns::PRIVATE), Shape::container("query", "")),
    (Some(NS_PRIVACY), Shape::new("query", "", &[Shape::opaque("default"), Shape::opaque("active"), PRIVACY_LIST])),
    (Some(ns::PUBSUB), nodes::PUBSUB),
    (Some(ns::PUBSUB_OWNER), nodes::PUBSUB),
    (
        Some(NS_VESTA),
        Shape::new("account", "id created seen locked role role-domain", &[Shape::text("properties"), SCRAM]),
    ),
    (Some(NS_VESTA), Shape::new("value", "key encoding", &[])),
];

fn shape_of(child: &Element) -> Option<&'static Shape> {
    let (_, shape) = CHILDREN.iter().find(|(namespace, shape)| {
        let namespace = namespace.unwrap_or(child.namespace());
        child.is(namespace, shape.name)
    })?;
    Some(shape)
}

/// Data collected from several children of `<user/>`. It is written when the element ends.
pub(super) struct PendingUser {
    pub(super) account: BareJid,
    pub(super) access: Access,
    /// The time for data that has none.
    default_time: Timestamp,
    roster: BTreeMap<Jid, RosterItem>,
    vcard: Option<Element>,
    private_xml: Vec<Element>,
    nodes: BTreeMap<String, NodeSnapshot>,
    /// The children of the privacy `<query/>`.
    privacy: Vec<Element>,
    rows: Vec<Row>,
    /// Whether Vesta's own element says that the account is locked.
    is_locked: bool,
    /// The end of that lock.
    lock_end: LockEnd,
    is_from_vesta: bool,
}

/// Imports the `<user/>` that was just entered. Returns its account, unless that is skipped.
pub(super) fn import(
    import: &mut Import<'_>,
    reader: &mut Reader,
    host: &BareJid,
    start_element: &Element,
) -> Result<Option<BareJid>> {
    let name = start_element.attribute("name").unwrap_or_default();
    let Some(mut user) = PendingUser::create(import.importer, host, name, reader.modified_at)? else {
        reader.skip()?;
        return Ok(None);
    };
    let account = user.account.clone();
    import.check_shape(&account, start_element, &USER);
    user.access.read_attributes(start_element);
    if let Some((.., created)) = start_element.attributes().find(|(_, name, _)| *name == "created") {
        user.set_creation_time(import.importer, created);
    }
    let mut offline = MessageList::new(&account, MessageCategory::Offline, user.default_time);
    let mut archive = MessageList::new(&account, MessageCategory::Archive, user.default_time);
    import.files.visited_by_user = Some(HashSet::new());
    import.visit_children(reader, &mut |import, reader, child| match (child.namespace(), child.name()) {
        (_, "offline-messages") => offline.import(import, reader, child),
        (NS_PIE_MAM, "archive") => archive.import(import, reader, child),
        _ => user.read_child(import, reader, child),
    })?;
    import.files.visited_by_user = None;
    import.report_replaced_characters(reader, &account);
    user.write(import)?;
    Ok(Some(account))
}

impl PendingUser {
    /// Creates the account, or reports why it is skipped.
    pub(super) fn create(
        importer: &mut Importer,
        host: &BareJid,
        name: &str,
        file_time: Timestamp,
    ) -> Result<Option<Self>> {
        let account = match importer.renames.new_address(name, host.domain()) {
            Ok(account) => account,
            Err(reason) => {
                importer.report.record_skipped(ItemKind::Accounts, name, reason);
                return Ok(None);
            }
        };
        // Reuse the interrupted run's time, so that messages without a timestamp get the same ids even if the file was
        // edited since.
        let default_time = importer.previous_creation_time(&account).unwrap_or(file_time);
        let is_created =
            importer.create_account_or_entity(ItemKind::Accounts, &account, account.as_str(), default_time)?;
        if !is_created {
            return Ok(None);
        }
        importer.ensure_host(account.domain());
        Ok(Some(Self {
            account,
            access: Access { name: name.into(), ..Access::default() },
            default_time,
            roster: BTreeMap::new(),
            vcard: None,
            private_xml: Vec::new(),
            nodes: BTreeMap::new(),
            privacy: Vec::new(),
            rows: Vec::new(),
            is_locked: false,
            lock_end: LockEnd::Never,
            is_from_vesta: false,
        }))
    }

    pub(super) fn set_creation_time(&mut self, importer: &mut Importer, text: &str) {
        match timestamps::parse(text) {
            Some(time) => self.rows.push(Row::Created(time.at)),
            None => importer.report.record_changed(
                ItemKind::Accounts,
                &self.account,
                "its time of creation is unreadable; it has the file's",
            ),
        }
    }

    fn report_skipped(&self, report: &mut Report, element: &Element, reason: SkipReason) {
        let subject = format!("{} <{} xmlns='{}'>", self.account, element.name(), element.namespace());
        report.record_skipped("elements", subject, reason);
    }

    /// Reads the child of `<user/>` that was just entered, and collects its data.
    fn read_child(&mut self, import: &mut Import<'_>, reader: &mut Reader, start_element: &Element) -> Result<()> {
        let Some(shape) = shape_of(start_element) else {
            import.unknown.record_element(&mut import.importer.report, &self.account, start_element);
            return reader.skip();
        };
        // The lock holds even if the element's content is invalid.
        if start_element.is(NS_VESTA, "account") && start_element.attribute("locked").is_some() {
            self.is_locked = true;
        }
        if start_element.is(ns::PRIVATE, "query") {
            import.check_shape(&self.account, start_element, shape);
            return self.read_private_xml(&mut import.importer.report, reader);
        }
        match reader.read_element()? {
            Ok(element) => {
                import.check_shape(&self.account, &element, shape);
                self.add_element(import, element);
            }
            Err(reason) => self.report_skipped(&mut import.importer.report, start_element, reason),
        }
        Ok(())
    }

    /// Reads each element separately, so that an invalid one loses no others and hides no ban.
    fn read_private_xml(&mut self, report: &mut Report, reader: &mut Reader) -> Result<()> {
        let mut bytes: usize = self.private_xml.iter().map(|it| it.to_bytes("").len()).sum();
        while let Some(child) = reader.enter_child()? {
            // If the start tag is invalid, the report names the enclosing element instead.
            let child = child.unwrap_or_else(|_| Element::new(ns::PRIVATE, "query"));
            let element = reader.read_element()?.and_then(|it| xml::check_payload(&it).map(|()| it));
            let size = element.as_ref().map_or(0, |it| it.to_bytes("").len());
            match element {
                // ejabberd records a ban in private XML. Lifting the ban leaves an empty element.
                Ok(ban) if ban.namespace() == NS_EJABBERD_BAN && ban.children().next().is_none() => {}
                _ if child.namespace() == NS_EJABBERD_BAN => self.access.closure = Some("it was banned".into()),
                Ok(_) if bytes + size > PRIVATE_XML_BYTES_MAX => {
                    self.report_skipped(report, &child, "larger than 1 MiB".into())
                }
                Ok(element) => {
                    bytes += size;
                    self.private_xml.push(element);
                }
                Err(reason) => self.report_skipped(report, &child, reason),
            }
        }
        Ok(())
    }

    /// Adds a child of `<user/>`, or reports why it is skipped.
    pub(super) fn add_element(&mut self, import: &mut Import<'_>, element: Element) {
        if let Err(reason) = self.try_add_element(&mut import.importer.report, &element) {
            self.report_skipped(&mut import.importer.report, &element, reason);
        }
    }

    fn try_add_element(&mut self, report: &mut Report, element: &Element) -> Result<(), SkipReason> {
        match (element.namespace(), element.name()) {
            (NS_PIE_SCRAM, "scram-credentials") => self.access.verifiers.extend([credentials::from_element(element)?]),
            (NS_TIGASE_PLAIN, "plain-credentials") => self.access.password = Some(parse_tigase_password(element)?),
            (ns::ROSTER, "query") => self.add_roster(report, element),
            (_, "presence") => self.add_request(element)?,
            (ns::VCARD, "vCard") => {
                xml::check_payload(element)?;
                let earlier = self.vcard.replace(element.clone());
                if earlier.is_some() {
                    return Err("a later vCard replaces it".into());
                }
            }
            (NS_PRIVACY, "query") => self.privacy.extend(element.children().cloned()),
            (ns::PUBSUB | ns::PUBSUB_OWNER, "pubsub") => {
                nodes::read(element, &self.account, self.default_time, &mut self.nodes, report)
            }
            (NS_VESTA, "account") => self.add_account_element(report, element)?,
            (NS_VESTA, "value") if element.attribute("key") == Some(LOCK_END_KEY) => {
                let time = element.text().trim().parse().map_err(|_| "the end of the lock is unreadable")?;
                self.lock_end = LockEnd::At(Timestamp(time));
            }
            (NS_VESTA, "value") => {
                let key = element.attribute("key").ok_or("the value has no key")?;
                self.rows.push(Row::Change(stored::put_exported_value(key, parse_stored_value(element)?)));
            }
            _ => return Err("unknown element".into()),
        }
        Ok(())
    }

    fn add_roster(&mut self, report: &mut Report, query: &Element) {
        for item in query.children().filter(|child| child.name() == "item") {
            if let Err(reason) = self.add_contact(item) {
                let subject = format!("{} {}", self.account, item.attribute("jid").unwrap_or_default());
                report.record_skipped("contacts", subject, reason);
            }
        }
    }

    /// Adds a subscription request that awaits the user's answer.
    fn add_request(&mut self, presence: &Element) -> Result<(), SkipReason> {
        let request = xml::to_client_stanza(presence)?;
        let is_subscription_request = request.kind == StanzaType::Presence(PresenceType::Subscribe);
        let from = if is_subscription_request { request.sender_bare_jid() } else { None };
        let from = from.ok_or("not a subscription request with a sender")?;
        let request = request.with_from(from.clone()).with_to(self.account.clone());
        self.roster_entry(from.into()).pending_in = Some(xml::serialize(&request).into());
        Ok(())
    }

    fn roster_entry(&mut self, contact: Jid) -> &mut RosterItem {
        self.roster.entry(contact.clone()).or_insert_with(|| RosterItem::new(contact))
    }

    fn add_contact(&mut self, element: &Element) -> Result<(), SkipReason> {
        let text = |name| element.attribute(name).unwrap_or_default();
        let subscription = match text("subscription") {
            "" => Default::default(),
            name => Scalar::from_text(Some(name)).ok_or_else(|| format!("unknown subscription {name:?}"))?,
        };
        let item = self.roster_entry(xml::parse_jid(text("jid"))?);
        if item.listed {
            return Err("duplicate entry in the input".into());
        }
        item.subscription = subscription;
        item.listed = true;
        item.approved = matches!(text("approved"), "true" | "1");
        item.pending_out =
            text("ask") == "subscribe" && matches!(subscription, Subscription::None | Subscription::From);
        item.name = element.attribute("name").filter(|name| !name.is_empty()).map(xml::sanitize);
        for group in element.children().filter(|child| child.name() == "group").map(|it| xml::sanitize(&it.text())) {
            if !group.is_empty() && !item.groups.contains(&group) {
                item.groups.push(group);
            }
        }
        Ok(())
    }

    /// Reads the `<account/>` element of Vesta's own export.
    fn add_account_element(&mut self, report: &mut Report, element: &Element) -> Result<(), SkipReason> {
        let time = |name| element.attribute(name)?.parse().ok().map(Timestamp);
        self.is_from_vesta = true;
        // An earlier release exports no id. Its rooms know the account by its name, so the name serves as the id.
        let id = element.attribute("id").filter(|id| !id.is_empty() && !id.contains(char::is_whitespace));
        self.rows.push(Row::ExportedId(AccountId::new(id.unwrap_or(self.account.as_str()))));
        let role = element.attribute("role").filter(|role| ROLES.contains(role));
        if role != element.attribute("role") {
            report.record_skipped("roles", &self.account, "unknown role");
        }
        if let Some(created_at) = time("created") {
            self.rows.push(Row::Created(created_at));
        }
        if let Some(seen_at) = time("seen") {
            self.rows.push(Row::Seen(seen_at));
        }
        if let Some(role) = role {
            let domain = element.attribute("role-domain").unwrap_or_default();
            self.rows.push(Row::Role(role.into(), domain.into()));
        }
        if let Some(properties) = element.child(NS_VESTA, "properties") {
            self.rows.push(Row::Properties(properties.text()));
        }
        for child in element.children().filter(|child| child.namespace() == NS_PIE_SCRAM) {
            self.access.verifiers.extend([credentials::from_element(child)?]);
        }
        Ok(())
    }

    /// Writes all collected data to the account.
    pub(super) fn write(mut self, import: &mut Import<'_>) -> Result<()> {
        for node in self.nodes.values_mut() {
            nodes::check_options(import, node);
        }
        let importer = &mut *import.importer;
        let account = &self.account;
        privacy::import(importer, account, &self.privacy)?;
        if self.is_locked {
            importer.lock(account, self.lock_end)?;
        }
        self.access.provider = external_provider(&self.rows);
        for row in self.rows {
            importer.add_row(account, row)?;
        }
        // In another server's export, a public vCard4 stands in for a missing vCard.
        let from_vcard4 = self
            .nodes
            .get(vcard4::NODE)
            .filter(|node| !self.is_from_vesta && nodes::is_public(node))
            .and_then(|node| node.items.last()?.payload.as_ref())
            .map(vcard4::to_vcard_temp);
        let vcard = self.vcard.or(from_vcard4);
        importer.report.record_imported("vCards", usize::from(vcard.is_some()));
        importer.add_vcard(account, vcard)?;
        for item in self.roster.into_values() {
            importer.add_contact(account, item)?;
        }
        let private = importer.add_private_xml(account, self.private_xml)?;
        if !self.nodes.is_empty() {
            importer.add_pep_nodes(account, self.nodes.into_values().collect(), private.as_ref())?;
        }
        // Write the credentials last, so that nobody can log in to a partly imported account.
        self.access.write(importer, account)
    }
}

/// The external provider that an account's stored values name as its owner.
fn external_provider(rows: &[Row]) -> Option<String> {
    let mut access = AccountAccess::default();
    for row in rows {
        if let Row::Change(Change::DataPut { key, value }) = row {
            access.provider_links.push((key.clone(), value.clone()));
        }
    }
    if access.is_external() { access.owning_provider().map(str::to_owned) } else { None }
}

fn parse_tigase_password(credentials: &Element) -> Result<Secret, SkipReason> {
    let encoded = credentials.child(NS_TIGASE_PLAIN, "password").map(Element::text).unwrap_or_default();
    let password = decode_base64(encoded.trim()).ok().filter(|bytes| !bytes.is_empty());
    Ok(Secret::new(password.ok_or("the password is empty or not base64")?))
}

/// The bytes of a `<value/>` or `<item/>`.
pub(super) fn parse_stored_value(element: &Element) -> Result<Vec<u8>, SkipReason> {
    match element.attribute("encoding") {
        Some(_) => decode_base64(element.text().trim()).map_err(|_| "invalid base64".into()),
        None => Ok(element.text().into()),
    }
}
