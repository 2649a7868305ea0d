//! Imports the own format of Openfire's User Import Export plug-in, and reports what the plug-in leaves out of both its
//! formats.

use vesta_xmpp::{BareJid, Element, ns};

use super::import::Import;
use super::reader::Reader;
use super::unknown::Shape;
use super::user::PendingUser;
use crate::ItemKind;
use crate::{Result, input_error, xml};

/// The plug-in does not name itself, but no other known exporter begins an XEP-0227 file in this way.
const XEP0227_START: &str = "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n\n<server-data xmlns=\"urn:xmpp:pie:0\">";
const OMISSIONS: &str = "Openfire's plug-in exports no lockouts, privacy lists, groups or rooms; lock the accounts again with \
                         `vesta ctl user lock`, or use `vesta import openfire`";

/// The `askstatus` of a contact that the user has asked for a subscription.
const ASK_STATUS_SUBSCRIBE: &str = "0";
/// The `recvstatus` of a contact that has asked the user for a subscription.
const RECEIVE_STATUS_SUBSCRIBE: &str = "1";

const ITEM: Shape = Shape::new("Item", "jid name askstatus recvstatus substatus", &[Shape::text("Group")]);
const USER: Shape = Shape::new(
    "User",
    "",
    &[
        Shape::text("Username"),
        Shape::text("Password"),
        Shape::text("Email"),
        Shape::text("Name"),
        Shape::text("CreationDate"),
        Shape::text("ModifiedDate"),
        Shape::new("Roster", "", &[ITEM]),
    ],
);

/// If the plug-in has written this XEP-0227 file, reports what it has left out. Must be called before anything is read
/// from the file.
pub(super) fn report_limits_of_xep0227(import: &mut Import<'_>, reader: &mut Reader) -> Result<()> {
    if reader.starts_with(XEP0227_START)? || reader.starts_with(&XEP0227_START.replace('\n', "\r\n"))? {
        let joined = "Openfire's plug-in joins the names of a contact's roster groups into one; `vesta import openfire` keeps them apart";
        for reason in [OMISSIONS, joined] {
            import.importer.report.record_changed("files", reader.path.display(), reason);
        }
    }
    Ok(())
}

/// Imports the users in `<Openfire/>`, which was just entered.
pub(super) fn import(import: &mut Import<'_>, reader: &mut Reader, root: &Element, domain: Option<&str>) -> Result<()> {
    let file = reader.path.display().to_string();
    let hosts = &import.importer.options.hosts;
    let only_host = if hosts.len() == 1 { hosts.keys().next().map(String::as_str) } else { None };
    let host = domain.or(only_host).and_then(|it| BareJid::parse(it).ok()).filter(|it| it.local().is_none());
    let host =
        host.ok_or_else(|| input_error(&reader.path, "the file names no domain; name Openfire's with --domain"))?;
    if domain.is_none() {
        let reason = format!("the file names no domain, so its users are at {host}; --domain names another");
        import.importer.report.record_changed("files", &file, reason);
    }
    import.importer.report.record_changed("files", &file, OMISSIONS);
    import.check_shape(&file, root, &Shape::container("Openfire", ""));
    import.visit_children(reader, &mut |import, reader, child| {
        if child.name() != "User" {
            return import.skip_unknown(reader, child);
        }
        match reader.read_element()? {
            Ok(user) => import_user(import, reader, &host, &user)?,
            Err(reason) => import.importer.report.record_skipped(ItemKind::Accounts, reader.error("<User>"), reason),
        }
        Ok(())
    })
}

fn children<'a>(parent: &'a Element, name: &'a str) -> impl Iterator<Item = &'a Element> {
    parent.children().filter(move |child| child.name() == name)
}

fn import_user(import: &mut Import<'_>, reader: &mut Reader, host: &BareJid, element: &Element) -> Result<()> {
    let field = |name| children(element, name).next().map(Element::text).filter(|text| !text.trim().is_empty());
    let name = field("Username").unwrap_or_default();
    let Some(mut user) = PendingUser::create(import.importer, host, name.trim(), reader.modified_at)? else {
        return Ok(());
    };
    import.check_shape(&user.account, element, &USER);
    import.report_replaced_characters(reader, &user.account);
    user.access.password_field = field("Password");
    // Openfire's initial administrator has the time 0.
    if let Some(created) = field("CreationDate").filter(|it| it != "0") {
        user.set_creation_time(import.importer, &created);
    }
    let replaces = true;
    let card = xml::with_profile(
        Element::new(ns::VCARD, "vCard"),
        field("Name").as_deref(),
        field("Email").as_deref(),
        replaces,
    );
    if card.children().next().is_some() {
        user.add_element(import, card);
    }
    for item in children(element, "Roster").flat_map(|roster| children(roster, "Item")) {
        for converted in convert_item(item) {
            user.add_element(import, converted);
        }
    }
    user.write(import)
}

/// Converts an `<Item/>` to XEP-0227's roster and subscription request.
fn convert_item(item: &Element) -> Vec<Element> {
    let text = |name| item.attribute(name).unwrap_or_default();
    let subscription = match text("substatus") {
        "0" | "" => "none",
        "1" => "to",
        "2" => "from",
        "3" => "both",
        other => other,
    };
    let has_asked = text("askstatus") == ASK_STATUS_SUBSCRIBE;
    let contact = Element::new(ns::ROSTER, "item")
        .with("jid", text("jid"))
        .with("name", text("name"))
        .with("subscription", subscription)
        .with_optional("ask", has_asked.then_some("subscribe"))
        .with_children(children(item, "Group").map(|group| Element::new(ns::ROSTER, "group").with_text(group.text())));
    let is_unedited = !has_asked && text("name").is_empty() && contact.nodes().is_empty();
    let roster = Element::new(ns::ROSTER, "query").with_child(contact);
    let request = Element::new(ns::CLIENT, "presence").with("type", "subscribe").with("from", text("jid"));
    // An item that only holds a request from the contact is not listed in the roster.
    match (text("recvstatus"), subscription) {
        (RECEIVE_STATUS_SUBSCRIBE, "none") if is_unedited => vec![request],
        (RECEIVE_STATUS_SUBSCRIBE, "none" | "to") => vec![roster, request],
        _ => vec![roster],
    }
}
