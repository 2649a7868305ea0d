//! Finds the subjects of an audit entry: the actor's account, and the accounts in address-valued input fields. Free
//! text, such as a reason, is not searched.
//!
//! The subjects are stored with the entry, so that the erasure of an account can find its address and replace it with a
//! pseudonym.

use std::ops::Range;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use vesta_storage::audit::Entry;
use vesta_xmpp::BareJid;

use crate::command_registry::{CommandSet, Input};
use crate::error::Result;
use crate::state::Admin;

/// One place where an audit entry names an account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Subject {
    /// The prepared bare JID, or its pseudonym.
    pub(super) account: String,
    /// The input field, or `None` for the actor.
    pub(super) field: Option<String>,
    /// The position in the field, if that is a list.
    pub(super) item: usize,
    /// The byte range of the address within the text, including any resource.
    pub(super) bytes: Range<usize>,
}

/// The syntax in which an input field contains addresses.
#[derive(Clone, Copy)]
enum AddressSyntax {
    /// One address.
    Address,
    /// One address, or a user name at the command's domain.
    User,
    /// Values separated by commas or line breaks.
    List,
    /// Such a list after `KEY=`.
    AssignedList,
    /// One address after this character, as in `NAME=VALUE`.
    AfterSeparator(char),
    /// XML without text, with addresses in the attributes that [`find_in_request`] lists.
    XmlRequest,
}

/// How an input field contains addresses, if its declared type does not mark it as an address, or if no registered
/// command writes its audit entry.
fn untyped_field_syntax(command: &str, field: &str) -> Option<AddressSyntax> {
    Some(match (command.split('.').next()?, field) {
        (_, "account") | ("group", "accounts") | ("ldap", "user") | ("user", "new_name") | ("invite", "user_name") => {
            AddressSyntax::User
        }
        ("rule" | "plugin", "senders" | "recipients" | "notify") | ("service", "to") => AddressSyntax::Address,
        ("setting" | "property" | "room" | "pubsub", "value") => AddressSyntax::List,
        ("room" | "pubsub", "settings") | ("user" | "group", "properties") => AddressSyntax::AfterSeparator('='),
        ("setting", "set") => AddressSyntax::AssignedList,
        ("archive", "cursor") => AddressSyntax::AfterSeparator(' '),
        ("service", "request") => AddressSyntax::XmlRequest,
        _ => return None,
    })
}

fn field_syntax(command: &str, field: &str) -> Option<AddressSyntax> {
    let typed = CommandSet::get().command(command).ok().and_then(|command| command.input(field));
    match typed.map(|field| field.item_format()) {
        Some("account") => Some(AddressSyntax::User),
        // A room field also accepts an account, and a domain field is audited before validation, so either may hold an
        // account.
        Some("address" | "room" | "domain") => Some(AddressSyntax::Address),
        _ => untyped_field_syntax(command, field),
    }
}

/// The strings in a JSON value: the value itself, or the items of an array.
pub(super) fn strings_mut(value: &mut Value) -> Vec<&mut String> {
    match value {
        Value::String(text) => vec![text],
        Value::Array(items) => items.iter_mut().flat_map(strings_mut).collect(),
        _ => Vec::new(),
    }
}

/// Finds the accounts that an audit entry names in its actor and input. This also works for entries that were stored
/// without a list of subjects.
pub(super) fn find_subjects(entry: &Entry, default_domain: &str) -> Vec<Subject> {
    let mut subjects = Vec::new();
    if let Some((account, bytes)) = find_in_actor(&entry.actor) {
        subjects.push(Subject { account: account.to_string(), field: None, item: 0, bytes });
    }
    // An input that is not an object has no fields.
    let input: Input = serde_json::from_str(&entry.input).unwrap_or_default();
    // This domain completes bare user names.
    let entry_domain = if entry.domain.is_empty() { default_domain } else { &entry.domain };
    let domain = input.get("domain").and_then(Value::as_str).map_or(entry_domain, str::trim).to_owned();
    for (field, mut value) in input {
        let Some(syntax) = field_syntax(&entry.command, &field) else { continue };
        for (item, text) in strings_mut(&mut value).into_iter().enumerate() {
            for (account, bytes) in find_in_text(text, syntax, &domain) {
                subjects.push(Subject { account: account.to_string(), field: Some(field.clone()), item, bytes });
            }
        }
    }
    subjects
}

/// Stores the subjects of the entries that were written without them, so that the index of subjects covers the whole
/// log.
pub(super) async fn record_missing(admin: &Admin) -> Result<()> {
    let mut next = Some(0);
    while let Some(after) = next {
        // Without an account, the store returns the entries that have no recorded subjects.
        let (entries, next_batch) = admin.store.audit_entries_about(None, after).await?;
        next = next_batch;
        let domain = &admin.config.default_domain;
        let subjects =
            Vec::from_iter(entries.iter().map(|(id, it)| (*id, json!(find_subjects(it, domain)).to_string())));
        admin.store.record_audit_subjects(&subjects).await?;
    }
    Ok(())
}

/// An account, and the byte range where the text names it.
type AddressMatch = (BareJid, Range<usize>);

/// Finds the account in an audit entry's actor, which is `ACCOUNT`, `token "NAME" of ACCOUNT`, or a name without an
/// account. `NAME` can be any text.
fn find_in_actor(actor: &str) -> Option<AddressMatch> {
    let start = if actor.starts_with("token \"") {
        let closing_quote = actor.rfind('"').filter(|quote| actor[*quote..].starts_with("\" of "))?;
        closing_quote + "\" of ".len()
    } else {
        0
    };
    parse_address(actor, start..actor.len(), None)
}

fn find_in_text(text: &str, syntax: AddressSyntax, domain: &str) -> Vec<AddressMatch> {
    match syntax {
        AddressSyntax::Address => Vec::from_iter(parse_address(text, 0..text.len(), None)),
        AddressSyntax::User => Vec::from_iter(parse_address(text, 0..text.len(), Some(domain))),
        AddressSyntax::AfterSeparator(separator) => Vec::from_iter(
            text.find(separator).and_then(|at| parse_address(text, at + separator.len_utf8()..text.len(), None)),
        ),
        AddressSyntax::XmlRequest => find_in_request(text, domain),
        AddressSyntax::List => find_in_list(text, 0),
        AddressSyntax::AssignedList => {
            let start_of_list = text.find('=').map_or(0, |at| at + 1);
            find_in_list(text, start_of_list)
        }
    }
}

/// Finds the addresses among the values that follow the byte offset `start`, separated by commas or line breaks.
fn find_in_list(text: &str, mut start: usize) -> Vec<AddressMatch> {
    let values = text[start..].split([',', '\n']);
    let mut found = Vec::new();
    for value in values {
        let end = start + value.len();
        found.extend(parse_address(text, start..end, None));
        start = end + 1;
    }
    found
}

/// Finds the addresses in the attributes of serialized XML. It scans for quoted values instead of parsing, because the
/// caller needs their byte ranges.
fn find_in_request(xml: &str, domain: &str) -> Vec<AddressMatch> {
    let mut found = Vec::new();
    let mut position = 0;
    while let Some(open) = xml[position..].find(['\'', '"']).map(|offset| position + offset)
        && let Some(close) = xml[open + 1..].find(&xml[open..=open]).map(|offset| open + 1 + offset)
    {
        // `open` and `close` are the offsets of the quotes around an attribute's value.
        let name_and_equals_sign = xml[position..open].rsplit(' ').next();
        match name_and_equals_sign {
            Some("jid=" | "creator=" | "by=" | "from=" | "to=") => {
                found.extend(parse_address(xml, open + 1..close, None))
            }
            Some("username=") => found.extend(parse_address(xml, open + 1..close, Some(domain))),
            _ => {}
        }
        position = close + 1;
    }
    found
}

/// Parses the range `part` of `text` as an account. If `domain` is given, a bare user name is accepted too.
fn parse_address(text: &str, part: Range<usize>, domain: Option<&str>) -> Option<AddressMatch> {
    let address_text = text[part.clone()].trim();
    let start = part.end - text[part].trim_start().len();
    let bare = address_text.split('/').next()?;
    let parsed = match domain {
        Some(domain) if !bare.contains('@') => BareJid::parse(&format!("{bare}@{domain}")),
        _ => BareJid::parse(bare),
    };
    // A domain alone is not an account.
    let account = parsed.ok().filter(|account| account.local().is_some())?;
    Some((account, start..start + address_text.len()))
}
