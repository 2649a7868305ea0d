//! Reads a row's password, and refuses text that only stands in its place.

use super::artifacts::Artifact;
use super::header::Column;
use super::table::Row;
use crate::Notice;

const QUOTATION_MARKS: [char; 10] = ['"', '\'', '“', '”', '„', '‘', '’', '‚', '«', '»'];

/// Returns `None` if the file is not expected to have the password.
pub(super) fn read(row: &Row<'_>) -> Result<Option<String>, Notice> {
    let header = row.header;
    if !header.has(Column::Password) {
        return Ok(None);
    }
    check_is_used_by_source(row)?;
    let Some(cell) = row.cell(Column::Password) else {
        if header.is_from_directory() {
            return Ok(None);
        }
        return Err(notice!("csv-password-empty", "the password is empty"));
    };
    let text = if header.is_padded() && !cell.is_quoted { cell.text.trim() } else { &cell.text };
    if header.has_heading("verbatimpassword") {
        return Ok(Some(text.into()));
    }
    match Artifact::find(text) {
        Some(Artifact::Mask) if header.is_from_directory() => Ok(None),
        Some(artifact) => {
            Err(notice!("csv-password-unusable", "the password cannot be used: {rest}", rest = artifact.reason()))
        }
        None if !cell.is_quoted && has_outer_quote(text.trim()) => Err(notice!(
            "csv-password-quoted",
            "the password has unpaired, single or typographic quotation marks; enclose it in straight double ones"
        )),
        None => Ok(Some(text.into())),
    }
}

/// Fails if the password column does not hold the user's own password: it holds a hash or a ciphertext, or the
/// well-known password of Openfire's initial account.
fn check_is_used_by_source(row: &Row<'_>) -> Result<(), Notice> {
    let value = |column| row.get(column).filter(|text| Artifact::find(text) != Some(Artifact::Null));
    let is_openfire = row.header.has_heading("plainpassword encryptedpassword");
    let is_encoded = value(Column::PasswordEncoding).is_some();
    if is_openfire && (is_encoded || value(Column::Password).is_none()) {
        Err(notice!(
            "csv-password-encrypted",
            "Openfire keeps this password encrypted or hashed; use `vesta import openfire`"
        ))
    } else if is_openfire && value(Column::Account) == Some("admin") && value(Column::Password) == Some("admin") {
        Err(notice!("csv-initial-account", "this is Openfire's initial account, whose password everybody knows"))
    } else if is_encoded {
        Err(notice!("csv-password-hashed", "the file has only a hash of the password; remove the password column"))
    } else {
        Ok(())
    }
}

/// Whether the text is enclosed in quotation marks of any kind, or ends with an unpaired straight one.
fn has_outer_quote(text: &str) -> bool {
    (text.starts_with(QUOTATION_MARKS) && text.ends_with(QUOTATION_MARKS))
        || (text.ends_with('"') && text.matches('"').count() % 2 == 1)
}
