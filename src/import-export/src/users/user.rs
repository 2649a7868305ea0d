//! Converts one row to a user.

use data_encoding::HEXLOWER_PERMISSIVE;
use vesta_engine::Timestamp;
use vesta_engine::login::PasswordRules;
use vesta_xmpp::jid::prepare_domain;
use vesta_xmpp::{BareJid, Element, Secret, ns};

use super::artifacts::Artifact;
use super::header::Column;
use super::password;
use super::state::{self, State};
use super::table::Row;
use crate::ItemKind;
use crate::delimited::line_label;
use crate::rename::{self, Renames};
use crate::{Notice, Outcome, Report, is_among, xml};

/// The codes that follow a backslash in an escaped localpart (XEP-0106).
const ESCAPE_CODES: &str = "20 22 26 27 2f 3a 3c 3e 40 5c";

/// The server that a file is read for.
pub struct Target<'a> {
    /// The domain of user names that have none.
    pub domain: &'a str,
    /// Returns the password rules of each domain that may have users.
    pub rules: &'a dyn Fn(&str) -> Option<PasswordRules>,
    /// The current time.
    pub now: Timestamp,
}

/// A valid user from one row of the CSV file.
#[derive(Debug)]
pub struct User {
    /// Identifies the row in the report.
    pub report_label: Notice,
    /// The account.
    pub account: BareJid,
    /// The password. A directory's export has none.
    pub password: Option<String>,
    /// The full name.
    pub name: Option<String>,
    /// The email address.
    pub email: Option<String>,
    /// Whether the account must be locked.
    pub is_locked: bool,
    /// How the account differs from its row.
    pub(super) notes: Vec<Notice>,
}

impl User {
    /// Converts a row. The error is the reason to skip the row.
    pub(super) fn parse(row: &Row<'_>, target: &Target<'_>, renames: &Renames) -> Result<Self, Notice> {
        state::check_is_user(row)?;
        let mut notes = Vec::new();
        let account = read_account(row, target, renames, &mut notes)?;
        let domain = account.domain();
        let rules = (target.rules)(domain)
            .ok_or_else(|| notice!("csv-domain-refused", "{domain} is not a domain with passwords here", domain))?;
        let password = password::read(row)?;
        if let Some(password) = password.as_deref() {
            let usable = rules.require_usable(&Secret::from(password));
            usable.map_err(|reason| reason.reworded(|it| format!("the password is refused: {it}")))?;
            if password != password.trim() {
                notes.push(notice!("csv-password-padded", "the spaces before or after the password are part of it"));
            }
        }
        let state = State::of(row, target.now);
        notes.extend(state.as_ref().and_then(State::note));
        if state.is_none() && password.is_none() && row.header.is_from_directory() {
            notes.push(notice!(
                "csv-state-missing",
                "not locked, because the file does not say which accounts are disabled"
            ));
        }
        let name = read_name(row, &mut notes);
        let email = read_profile_field(row, Column::Email, &mut notes);
        notes.dedup();
        let report_label = line_label(format_args!("{}: {account}", row.line));
        let is_locked = state.is_some_and(|it| it.is_locked());
        Ok(Self { report_label, account, password, name, email, is_locked, notes })
    }

    /// Reports how the new or updated account differs from its row, or from before.
    pub fn report_changes(&self, is_new: bool, report: &mut Report) {
        let change = match (is_new, &self.password) {
            (true, Some(_)) => None,
            (true, None) => Some(notice!(
                "csv-password-missing",
                "no password in the input; it needs a new one, or an external provider"
            )),
            (false, Some(_)) => Some(notice!("csv-user-updated", "got the new password and profile")),
            (false, None) => Some(notice!("csv-profile-updated", "got the new profile, and keeps its password")),
        };
        for reason in self.notes.iter().cloned().chain(change) {
            report.record(Outcome::Changed, ItemKind::Accounts, self.report_label.clone(), reason);
        }
    }

    /// A vCard with this user's name and email address.
    pub fn vcard(&self, old: Option<Element>) -> Option<Element> {
        let card = old.unwrap_or_else(|| Element::new(ns::VCARD, "vCard"));
        let replaces = true;
        (self.name.is_some() || self.email.is_some())
            .then(|| xml::with_profile(card, self.name.as_deref(), self.email.as_deref(), replaces))
    }
}

/// The row's account, after renaming. The domain of a sign-in name (`CORP\ann`, `ann@corp.example`) is replaced, and
/// `notes` gets a line about that.
fn read_account(
    row: &Row<'_>,
    target: &Target<'_>,
    renames: &Renames,
    notes: &mut Vec<Notice>,
) -> Result<BareJid, Notice> {
    let text = decode_hex(row.get(Column::Account).ok_or_else(|| notice!("csv-name-empty", "the user name is empty"))?);
    if let Some(artifact) = Artifact::find_in_name(&text) {
        return Err(notice!("csv-name-unusable", "the user name is refused: {rest}", rest = artifact.reason()));
    }
    let default_domain = row.get(Column::Domain).unwrap_or(target.domain);
    let (mut name, mut domain) = text.rsplit_once('@').unwrap_or((&text, default_domain));
    let is_served = prepare_domain(domain).is_ok_and(|it| (target.rules)(&it).is_some());
    // The map of renames may have the whole sign-in name, such as `CORP\ann` or `ann@corp.example`.
    let is_address = is_served && text.contains('@');
    if !is_address && let Some(new_name) = renames.name(&text, default_domain) {
        return rename::address(&new_name, default_domain);
    }
    let replaced = |old: &str, new: &str| {
        notice!("csv-domain-replaced", "the sign-in domain {old} is replaced by {new}", old, new)
    };
    if !is_served && domain != default_domain && has_sign_in_names(row) {
        notes.push(replaced(domain, default_domain));
        domain = default_domain;
    }
    // A backslash ends a Windows domain, unless it starts an escape sequence (XEP-0106).
    if let Some((windows_domain, rest)) = name.split_once('\\')
        && !rest.get(..2).is_some_and(|code| is_among(code, ESCAPE_CODES))
    {
        notes.push(replaced(windows_domain, domain));
        name = rest;
    }
    renames.new_address(name, domain)
}

/// Whether `name@domain` is a name at an identity provider, and not an XMPP address.
fn has_sign_in_names(row: &Row<'_>) -> bool {
    let header = row.header;
    let is_okta = header.has_heading("login") && header.has_heading("firstname");
    !header.has_heading("jid") && (header.is_from_directory() || is_okta || !header.has(Column::Password))
}

/// The user's full name, or else the given name and the family name.
fn read_name(row: &Row<'_>, notes: &mut Vec<Notice>) -> Option<String> {
    read_profile_field(row, Column::Name, notes).or_else(|| {
        let parts = [Column::GivenName, Column::FamilyName].map(|column| read_profile_field(row, column, notes));
        parts.into_iter().flatten().reduce(|given, family| format!("{given} {family}"))
    })
}

/// Reads a name or an email address as one clean line. `notes` gets a line if the value is changed or left out.
fn read_profile_field(row: &Row<'_>, column: Column, notes: &mut Vec<Notice>) -> Option<String> {
    let text = decode_hex(row.get(column)?);
    let text = Vec::from_iter(text.lines().map(str::trim).filter(|it| !it.is_empty())).join(" ");
    if let Some(artifact) = Artifact::find_in_name(&text) {
        notes.push(notice!(
            "csv-profile-unusable",
            "a name or email address is left out: {rest}",
            rest = artifact.reason()
        ));
        return None;
    }
    let clean = xml::sanitize(&text);
    if clean != text {
        notes.push(notice!("csv-profile-sanitized", "control characters in the name or email address are replaced"));
    }
    Some(clean)
}

/// Decodes `X'5a6fc3ab'`, which csvde writes for text that is not ASCII.
fn decode_hex(text: &str) -> String {
    let digits = text.strip_prefix("X'").and_then(|rest| rest.strip_suffix('\''));
    let bytes = digits.and_then(|digits| HEXLOWER_PERMISSIVE.decode(digits.as_bytes()).ok());
    bytes.and_then(|bytes| String::from_utf8(bytes).ok()).unwrap_or_else(|| text.into())
}
