//! Imports users from a CSV file.

mod table;

use std::collections::HashMap;

use vesta_engine::Store;
use vesta_engine::login::PasswordRules;
use vesta_modules::stored;
use vesta_xmpp::{BareJid, Element, Jid, Secret, ns};

pub use self::table::FILE_BYTES_MAX;
use self::table::{Column, Row};
use crate::{Importer, Report, Result, xml};

/// A valid user from one row of the CSV file.
#[derive(Debug)]
pub struct User {
    /// Identifies the row in the report.
    pub report_label: String,
    /// The account.
    pub account: BareJid,
    /// The password.
    pub password: String,
    /// The full name.
    pub name: Option<String>,
    /// The email address.
    pub email: Option<String>,
}

impl User {
    /// A vCard with this user's name and email address.
    pub fn vcard(&self, old: Option<Element>) -> Option<Element> {
        let card = old.unwrap_or_else(|| Element::new(ns::VCARD, "vCard"));
        (self.name.is_some() || self.email.is_some())
            .then(|| xml::with_profile(card, self.name.as_deref(), self.email.as_deref(), true))
    }
}

/// Parses a CSV file. `domain` applies to user names without a domain. `rules` returns the password rules of each domain that may have
/// users. Bad rows go to the report.
///
/// # Errors
/// The file is ambiguous or has no header.
pub fn read(
    bytes: &[u8],
    domain: &str,
    rules: &dyn Fn(&str) -> Option<PasswordRules>,
    report: &mut Report,
) -> Result<Vec<User>> {
    let (mut users, mut first_line_by_account) = (Vec::new(), HashMap::new());
    table::read(bytes, report, &mut |row| {
        let user = parse_user(row, domain)?;
        let rules = rules(user.account.domain())
            .ok_or_else(|| format!("{} is not a domain with passwords here", user.account.domain()))?;
        rules
            .check_usable(&Secret::from(user.password.as_str()))
            .map_err(|reason| format!("the password is refused: {reason}"))?;
        match *first_line_by_account.entry(user.account.clone()).or_insert(row.line) {
            line if line == row.line => users.push(user),
            line => return Err(format!("the account is also in line {line}")),
        }
        Ok(())
    })?;
    Ok(users)
}

fn parse_user(row: &Row, default_domain: &str) -> std::result::Result<User, String> {
    let name = row.get(Column::Account).ok_or("the user name is empty")?;
    let domain = row.get(Column::Domain).unwrap_or(default_domain);
    let account = if name.contains('@') {
        BareJid::parse(name)
    } else {
        Jid::from_parts(Some(name), domain, None).map(|jid| jid.to_bare())
    };
    let account = account.map_err(|error| format!("invalid address: {error}"))?;
    let parts =
        Vec::from_iter([Column::GivenName, Column::FamilyName].into_iter().filter_map(|column| row.get(column)));
    let name = row
        .get(Column::Name)
        .map(xml::sanitize)
        .or_else(|| (!parts.is_empty()).then(|| xml::sanitize(&parts.join(" "))));
    let password = row.get(Column::Password).ok_or("the password is empty")?.to_owned();
    Ok(User {
        report_label: format!("line {}: {account}", row.line),
        account,
        password,
        name,
        email: row.get(Column::Email).map(xml::sanitize),
    })
}

/// Imports a file into the database. With `overwrite`, an existing account gets the new password and profile, and keeps the rest.
pub fn import(
    importer: &mut Importer,
    bytes: &[u8],
    domain: &str,
    rules: &dyn Fn(&str) -> Option<PasswordRules>,
) -> Result<()> {
    let mut report = Report::default();
    let users = read(bytes, domain, rules, &mut report)?;
    importer.report.merge(report);
    importer.progress.begin(users.len() as u64);
    for user in users {
        importer.progress.advance(1);
        if importer.options.overwrite && importer.exists(&user.account) {
            update_existing(importer, &user)?;
        } else if importer.create_account_or_entity(
            "accounts",
            &user.account,
            &user.report_label,
            importer.options.now,
        )? {
            importer.add_changes(
                &user.account,
                user.vcard(None).map(|card| stored::put_element(stored::VCARD_KEY, &card)),
            )?;
        } else {
            continue;
        }
        importer.add_password(&user.account, Secret::from(user.password.as_str()))?;
    }
    Ok(())
}

fn update_existing(importer: &mut Importer, user: &User) -> Result<()> {
    importer.report.record_changed("accounts", &user.report_label, "got the new password and profile");
    let Some(store) = importer.store.as_ref().filter(|_| !importer.options.dry_run) else { return Ok(()) };
    Ok(importer.runtime.block_on(async {
        let old = store.data(&user.account, stored::VCARD_KEY).await?.and_then(|value| Element::parse(&value).ok());
        if let Some(card) = user.vcard(old) {
            store.put_value_unfenced(&user.account, stored::VCARD_KEY, Some(&card.to_bytes(ns::CLIENT))).await?;
        }
        // Revoke the FAST tokens, which must not outlive the old password.
        store.put_value_unfenced(&user.account, "devices", None).await
    })?)
}

#[cfg(test)]
mod tests;
