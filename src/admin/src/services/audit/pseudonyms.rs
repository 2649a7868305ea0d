//! Replaces an erased account with a pseudonym in the audit entries that name it. Each entry keeps its actor, command
//! and target.
//!
//! A pseudonym is random. If it were derived from the account's name, even with a secret key, someone could find the
//! name by erasing guessed names and comparing their pseudonyms.
//!
//! An entry's *subjects* are the places where it names an account: its actor, who ran the command, or an address in an
//! input field. Each subject records the byte range of that address.

use std::ops::Range;

use serde_json::Value;
use vesta_storage::audit::Entry;
use vesta_xmpp::BareJid;

use super::annotations::Annotations;
use super::subjects::{self, Subject, strings_mut};
use super::uris;
use crate::command_registry::{Caller, Input};
use crate::error::Result;
use crate::state::Admin;
use crate::support::crypto::{digest, random_secret};
use crate::support::mentions::{self, PSEUDONYM_PREFIX};
use crate::types::now;

/// The placeholder for erased personal data other than the address.
const ERASED_PLACEHOLDER: &str = "(erased)";
/// The maximum number of attempts to rewrite a batch of audit entries when another command changes one of them
/// concurrently.
const REWRITE_ATTEMPTS_MAX: usize = 10;

/// The input fields that hold personal data, as (command, field that names the account, fields with that account's
/// data).
const PERSONAL_FIELDS: [(&str, &str, &[&str]); 9] = [
    ("user.update", "account", &["name", "email"]),
    ("user.add", "account", &["name", "email"]),
    ("user.set-profile", "account", &["name", "nickname", "email", "phone", "organisation", "title"]),
    ("user.set-recovery-email", "account", &["email"]),
    ("user.reset-link", "account", &["address"]),
    ("user.set-vcard", "account", &["vcard"]),
    ("user.set-properties", "account", &["properties"]),
    ("user.set-contact", "account", &["name", "groups"]),
    ("user.set-contact", "contact", &["name"]),
];

/// The audit entries that an account's erasure may change.
#[derive(Clone, Copy)]
pub(crate) struct ErasureScope<'a> {
    /// If set, only the entries of this domain.
    domain: Option<&'a str>,
    /// Whether entries in which the erased account is the actor are included.
    includes_actor: bool,
}

impl<'a> ErasureScope<'a> {
    /// The audit entries that `caller` may pseudonymize. A caller with an account must not pseudonymize an entry's
    /// actor, because the caller could be the erased administrator's second account.
    pub(crate) fn for_caller(caller: &'a Caller) -> Self {
        Self { domain: caller.grant.domain.as_deref(), includes_actor: caller.account.is_none() }
    }

    fn permits_rewrite(self, old: &Entry, new: &Entry) -> bool {
        self.domain.is_none_or(|domain| domain == old.domain) && (self.includes_actor || old.actor == new.actor)
    }
}

/// Pseudonymizes an account in the entries within `scope`. Returns how many entries outside the scope still name it.
pub(crate) async fn pseudonymize_account(admin: &Admin, account: &BareJid, scope: ErasureScope<'_>) -> Result<u64> {
    subjects::record_missing(admin).await?;
    let new_pseudonym = format!("{PSEUDONYM_PREFIX}{}@{}", &digest(random_secret()?)[..16], account.domain());
    // If an earlier erasure of this account is incomplete, the store returns its pseudonym instead of the new one.
    let pseudonym = admin.store.begin_erasure(account, &new_pseudonym, now()).await?;
    let erasure = Erasure { account, pseudonym: &pseudonym, default_domain: &admin.config.default_domain };
    let mut next = Some(0);
    let mut remaining = 0;
    while let Some(after) = next {
        let (skipped, next_batch) = pseudonymize_batch(admin, &erasure, scope, after).await?;
        remaining += skipped;
        next = next_batch;
    }
    // Finishing deletes the record of the account's pseudonym. While entries remain, a later erasure needs it.
    if remaining == 0 {
        admin.store.finish_erasure(account).await?;
    }
    Ok(remaining)
}

/// Pseudonymizes one batch of the entries that follow the entry id `after`. Returns how many were out of scope, and the
/// `after` of the next batch, if there is one.
async fn pseudonymize_batch(
    admin: &Admin,
    erasure: &Erasure<'_>,
    scope: ErasureScope<'_>,
    after: u64,
) -> Result<(u64, Option<u64>)> {
    for _ in 0..REWRITE_ATTEMPTS_MAX {
        let (entries, next) = admin.store.audit_entries_about(Some(erasure.account), after).await?;
        let mut skipped = 0;
        let mut is_complete = true;
        for (id, old) in entries {
            let Some(new) = erasure.rewrite(&old) else { continue };
            if scope.permits_rewrite(&old, &new) {
                // The replacement fails if the entry has changed since it was read. The batch is then repeated.
                let is_replaced = admin.store.replace_audit_entry(id, &old, &new).await?;
                is_complete &= is_replaced;
            } else {
                skipped += 1;
            }
        }
        if is_complete {
            return Ok((skipped, next));
        }
    }
    Err(failure!(
        Conflict,
        "audit-log-busy",
        "other commands keep changing the account's audit entries; run the command again"
    ))
}

/// The replacement of one account by its pseudonym.
struct Erasure<'a> {
    account: &'a BareJid,
    pseudonym: &'a str,
    default_domain: &'a str,
}

impl Erasure<'_> {
    /// Returns the audit entry with the erased account replaced by its pseudonym. `None` if the entry does not name the
    /// account as its actor, in an address field or in a URI.
    fn rewrite(&self, old: &Entry) -> Option<Entry> {
        // The failure's notice may name the account, so only the subjects are kept.
        let mut subjects = match old.mentioned_accounts.as_deref().and_then(Annotations::from_stored) {
            Some(recorded) => recorded.subjects,
            None => subjects::find_subjects(old, self.default_domain),
        };
        let matching =
            Vec::from_iter((0..subjects.len()).filter(|index| subjects[*index].account == self.account.as_str()));
        if matching.is_empty() {
            return None;
        }
        let mut entry = old.clone();
        let mut input = serde_json::from_str::<Input>(&old.input).unwrap_or_default();
        for index in matching {
            let field = subjects[index].field.clone();
            let replaced = self.replace_subject(&mut entry.actor, &mut input, &mut subjects, index);
            if let Some(original_text) = replaced {
                replace_quoted(&mut entry.outcome, &original_text, self.pseudonym);
            }
            match field {
                Some(field) => erase_personal_fields(&mut entry, &mut input, &subjects, &field),
                // A subject without a field is the entry's actor.
                None => self.erase_token_names(&mut entry, &mut input, &mut subjects[index]),
            }
        }
        self.replace_in_uris(&mut entry.outcome, &mut input, &mut subjects);
        self.replace_other_mentions(&mut entry.outcome, &mut input, &subjects);
        if !input.is_empty() {
            entry.input = Value::Object(input).to_string();
        }
        Some(Entry { mentioned_accounts: Some(Annotations::new(subjects).to_stored()), ..entry })
    }

    /// Replaces the account's address in the URIs of an entry's input and outcome.
    fn replace_in_uris(&self, outcome: &mut String, input: &mut Input, subjects: &mut [Subject]) {
        for (field, value) in input.iter_mut() {
            for (item, text) in strings_mut(value).into_iter().enumerate() {
                for bytes in uris::ranges_of(text, self.account) {
                    let new_length = self.replace_address(text, bytes.clone());
                    shift_subjects(subjects, Some(field), item, bytes, new_length);
                }
            }
        }
        for bytes in uris::ranges_of(outcome, self.account) {
            self.replace_address(outcome, bytes);
        }
    }

    /// Replaces the bare or full JID at `bytes` with the pseudonym, and returns the length of the replacement.
    fn replace_address(&self, text: &mut String, bytes: Range<usize>) -> usize {
        let has_resource = text[bytes.clone()].contains('/');
        let new = if has_resource { format!("{}/{ERASED_PLACEHOLDER}", self.pseudonym) } else { self.pseudonym.into() };
        text.replace_range(bytes, &new);
        new.len()
    }

    /// Replaces the account's address in the free text of an entry's input, and in its outcome. If the address stayed
    /// there, it would reveal whom the pseudonym stands for.
    fn replace_other_mentions(&self, outcome: &mut String, input: &mut Input, subjects: &[Subject]) {
        for (field, value) in input.iter_mut() {
            for text in strings_without_subjects(field, value, subjects) {
                mentions::replace(text, self.account, self.pseudonym);
            }
        }
        mentions::replace(outcome, self.account, self.pseudonym);
        // The outcome is stored with escapes, so the address may also appear in its escaped form.
        let escaped = self.account.as_str().escape_debug().to_string();
        if escaped != self.account.as_str() {
            *outcome = outcome.replace(&escaped, self.pseudonym);
        }
    }

    /// Replaces the address that `subjects[index]` points to with the pseudonym, and returns the original text. `None`
    /// if release 0.1.1 already erased that text.
    fn replace_subject(
        &self,
        actor: &mut String,
        input: &mut Input,
        subjects: &mut [Subject],
        index: usize,
    ) -> Option<String> {
        subjects[index].account = self.pseudonym.into();
        let Subject { field, item, bytes, .. } = subjects[index].clone();
        let text = match &field {
            Some(field) => strings_mut(input.get_mut(field)?).into_iter().nth(item)?,
            None if actor.as_str() == ERASED_PLACEHOLDER => return None,
            None => actor,
        };
        let original_text = text.get(bytes.clone())?.to_owned();
        let new_length = self.replace_address(text, bytes.clone());
        shift_subjects(subjects, field.as_deref(), item, bytes, new_length);
        Some(original_text)
    }

    /// Erases a token's name from the entry if it contains the account's user name.
    fn erase_token_names(&self, entry: &mut Entry, input: &mut Input, actor: &mut Subject) {
        let has_user_name = |name: &str| self.account.local().is_some_and(|user| name.to_lowercase().contains(user));
        // The actor of a call with a token is `token "NAME" of ACCOUNT`.
        let before_account = entry.actor.get(..actor.bytes.start);
        let token_name = before_account.and_then(|it| it.strip_prefix("token ")?.strip_suffix(" of "));
        if token_name.is_some_and(has_user_name) {
            entry.actor = format!("token {ERASED_PLACEHOLDER:?} of {}", self.pseudonym);
            actor.bytes = entry.actor.len() - self.pseudonym.len()..entry.actor.len();
        }
        if entry.command == "token.create" && input.get("name").and_then(Value::as_str).is_some_and(has_user_name) {
            input.insert("name".into(), ERASED_PLACEHOLDER.into());
        }
    }
}

/// Moves the later addresses in one text of the entry, after its range `replaced` has got another length.
fn shift_subjects(
    subjects: &mut [Subject],
    field: Option<&str>,
    item: usize,
    replaced: Range<usize>,
    new_length: usize,
) {
    let shift = |offset: usize| if offset >= replaced.end { offset - replaced.len() + new_length } else { offset };
    for subject in subjects.iter_mut().filter(|subject| subject.field.as_deref() == field && subject.item == item) {
        subject.bytes = shift(subject.bytes.start)..shift(subject.bytes.end);
    }
}

/// Erases the personal data of the account named in `subject_field`. Field names and property keys are kept.
fn erase_personal_fields(entry: &mut Entry, input: &mut Input, subjects: &[Subject], subject_field: &str) {
    let rows =
        PERSONAL_FIELDS.iter().filter(|(command, subject, _)| *command == entry.command && *subject == subject_field);
    for field in rows.flat_map(|(.., fields)| *fields) {
        let Some(value) = input.get_mut(*field) else { continue };
        for text in strings_without_subjects(field, value, subjects) {
            replace_quoted(&mut entry.outcome, text, ERASED_PLACEHOLDER);
            // A property is `KEY=VALUE`.
            let kept_length = if *field == "properties" { text.find('=').map_or(0, |index| index + 1) } else { 0 };
            text.replace_range(kept_length.., ERASED_PLACEHOLDER);
        }
    }
}

/// The strings of an input field, except those that contain the address of one of the audit entry's subjects (the
/// accounts that it names).
fn strings_without_subjects<'v>(field: &str, value: &'v mut Value, subjects: &[Subject]) -> Vec<&'v mut String> {
    let in_field = subjects.iter().filter(|subject| subject.field.as_deref() == Some(field));
    let taken = std::collections::BTreeSet::from_iter(in_field.map(|subject| subject.item));
    strings_mut(value).into_iter().enumerate().filter(|(item, _)| !taken.contains(item)).map(|(_, text)| text).collect()
}

/// Replaces a quoted value in an audit entry's error text. The stored text was escaped a second time, so the search
/// text is too.
fn replace_quoted(outcome: &mut String, value: &str, replacement: &str) {
    let quoted = |text: &str| format!("{text:?}").escape_debug().to_string();
    *outcome = outcome.replace(&quoted(value), &quoted(replacement));
}
