//! Finds the subjects of an audit entry: the actor's account, the accounts in address-valued input fields, and those in
//! any field's URIs. Other free text, such as a reason, is not searched.
//!
//! The subjects are stored with the entry, so that the erasure of an account can find its address and replace it with a
//! pseudonym.

use std::collections::BTreeSet;
use std::ops::Range;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use vesta_storage::audit::Entry;
use vesta_xmpp::BareJid;

use super::annotations::Annotations;
use super::uris;
use crate::command_registry::{CommandSet, Input};
use crate::error::Result;
use crate::state::Admin;

/// The name of the backfill whose step is [`record_uri_subjects`].
pub(crate) const URI_BACKFILL: &str = "audit-uris";
/// The field of a subject that stands for all URIs with an account. No input has this field, and an erasure searches
/// the URIs again.
const ANY_URI: &str = "";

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
    subjects.extend(find_uri_subjects(input.clone()));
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

/// One subject for each account in the input's URIs.
fn find_uri_subjects(mut input: Input) -> Vec<Subject> {
    let mut accounts = BTreeSet::new();
    for text in input.values_mut().flat_map(strings_mut) {
        accounts.extend(uris::find(text).into_iter().map(|(account, _)| account.to_string()));
    }
    accounts.into_iter().map(|account| Subject { account, field: Some(ANY_URI.into()), item: 0, bytes: 0..0 }).collect()
}

/// Adds the subjects in URIs to one batch of entries, because a release before protocol version 11 did not record them.
/// `position` is the id before the batch, or empty. Returns that of the next batch, if there is one.
pub(crate) async fn record_uri_subjects(admin: &Admin, position: &str) -> Result<Option<String>> {
    let entries = admin.store.audit_entries_after(position.parse().unwrap_or(0)).await?;
    for (id, old) in &entries {
        let Some(mut annotations) = old.mentioned_accounts.as_deref().and_then(Annotations::from_stored) else {
            continue;
        };
        let mut missing = find_uri_subjects(serde_json::from_str(&old.input).unwrap_or_default());
        missing.retain(|subject| !annotations.subjects.contains(subject));
        if missing.is_empty() {
            continue;
        }
        annotations.subjects.extend(missing);
        let new = Entry { mentioned_accounts: Some(annotations.to_stored()), ..old.clone() };
        let is_replaced = admin.store.replace_audit_entry(*id, old, &new).await?;
        if !is_replaced {
            // The entry has changed since it was read, so the next batch starts with it.
            return Ok(Some(id.saturating_sub(1).to_string()));
        }
    }
    Ok(entries.last().map(|(id, _)| id.to_string()))
}

/// Stores the subjects of the entries that were written without them, so that the index of subjects covers the whole
/// log.
pub(super) async fn record_missing(admin: &Admin) -> Result<()> {
    let mut backfill = admin.store.backfill_position(URI_BACKFILL).await?;
    while let Some(position) = backfill {
        backfill = record_uri_subjects(admin, &position).await?;
    }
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
