//! Imports users from a CSV file.
//!
//! | file | subject |
//! |---|---|
//! | `header`, `table` | the columns, and the rows that fit them |
//! | `artifacts` | text in place of a value, such as `#NAME?` |
//! | `password`, `state`, `user` | the meaning of one row |

mod artifacts;
mod header;
mod password;
mod state;
mod table;
mod user;

use std::collections::HashMap;

use vesta_engine::Store;
use vesta_engine::login::PasswordRules;
use vesta_modules::stored;
use vesta_xmpp::{Element, Secret, ns};

pub use self::user::{Target, User};
use crate::ItemKind;
pub use crate::delimited::FILE_BYTES_MAX;
use crate::locks::LockEnd;
use crate::rename::Renames;
use crate::{Importer, Notice, Report, Result};

/// Parses a CSV file. Bad rows go to the report.
///
/// # Errors
/// The file is ambiguous or has no header.
pub fn read(bytes: &[u8], target: &Target<'_>, report: &mut Report) -> Result<Vec<User>, Notice> {
    read_renamed(bytes, target, &Renames::default(), report)
}

/// Like `read`, but applies `renames` to the names. Of several rows for one account, the first counts.
fn read_renamed(
    bytes: &[u8],
    target: &Target<'_>,
    renames: &Renames,
    report: &mut Report,
) -> Result<Vec<User>, Notice> {
    let mut users: Vec<User> = Vec::new();
    let mut first_rows = HashMap::new();
    table::read(bytes, report, &mut |row| {
        let user = User::parse(row, target, renames)?;
        // For a new account, `index` is that of the next user, who is not in `users` yet.
        let (index, line) = *first_rows.entry(user.account.clone()).or_insert((users.len(), row.line));
        let Some(first) = users.get_mut(index) else {
            users.push(user);
            return Ok(());
        };
        // The duplicate row is skipped, but its lock applies to the account.
        if user.is_locked && !first.is_locked {
            first.is_locked = true;
            first.notes.extend(state::State::Closed.note());
        }
        Err(notice!("csv-user-duplicate", "the account is also in line {line}", line))
    })?;
    Ok(users)
}

/// Imports a file into the database. With `overwrite`, an existing account gets the new password and profile, and keeps
/// the rest.
pub fn import(
    importer: &mut Importer,
    bytes: &[u8],
    domain: &str,
    rules: &dyn Fn(&str) -> Option<PasswordRules>,
) -> Result<()> {
    let target = Target { domain, rules, now: importer.options.now };
    importer.plan_renames(|survey| {
        read_renamed(bytes, &target, survey, &mut Report::default())?;
        Ok(())
    })?;
    let mut report = importer.report.new_part();
    let users = read_renamed(bytes, &target, &importer.renames, &mut report)?;
    importer.report.merge(report);
    importer.progress.begin(users.len() as u64);
    users.iter().try_for_each(|user| import_user(importer, user))
}

/// Creates the user's account, or updates it if the import may overwrite accounts.
fn import_user(importer: &mut Importer, user: &User) -> Result<()> {
    importer.progress.advance(1);
    let account = &user.account;
    let label = user.report_label.english();
    let is_update = importer.options.overwrite && importer.exists(account);
    if is_update {
        update_existing(importer, user)?;
    } else if importer.create_account_or_entity(ItemKind::Accounts, account, label, importer.options.now)? {
        let old_vcard = None;
        importer.add_vcard(account, user.vcard(old_vcard))?;
    } else {
        return Ok(());
    }
    let is_new = !is_update;
    user.report_changes(is_new, &mut importer.report);
    if user.is_locked {
        importer.lock(account, LockEnd::Never)?;
    }
    if let Some(password) = user.password.as_deref() {
        importer.add_password(account, Secret::from(password))?;
    }
    Ok(())
}

/// Updates an existing account's vCard. If the row has a password or a lock, also revokes the account's tokens.
fn update_existing(importer: &mut Importer, user: &User) -> Result<()> {
    if importer.options.dry_run {
        return Ok(());
    }
    let Some(store) = importer.store.as_ref() else { return Ok(()) };
    Ok(importer.runtime.block_on(async {
        let old = store.data(&user.account, stored::VCARD_KEY).await?.and_then(|value| Element::parse(&value).ok());
        if let Some(card) = user.vcard(old) {
            store.put_value_unfenced(&user.account, stored::VCARD_KEY, Some(&card.to_bytes(ns::CLIENT))).await?;
        }
        if user.password.is_none() && !user.is_locked {
            return Ok(());
        }
        // Console sessions, API tokens and FAST tokens must not outlive the old password or a lock.
        store.revoke_derived_credentials(&user.account).await?;
        store.put_value_unfenced(&user.account, "devices", None).await
    })?)
}

#[cfg(test)]
mod tests;
