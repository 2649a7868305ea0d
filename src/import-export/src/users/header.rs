//! Finds a user list's header, and decides what each column means.

use crate::ItemKind;
use crate::delimited::{Records, SEPARATORS, line_error};
use crate::{Notice, Report, is_among};

/// How many non-empty lines are searched for the header.
const HEADER_LINES_MAX: usize = 30;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Column {
    Account,
    Password,
    /// If filled, the source does not use the password column as plain text.
    PasswordEncoding,
    Domain,
    Name,
    GivenName,
    FamilyName,
    Email,
    Enabled,
    Disabled,
    Status,
    /// Active Directory's `userAccountControl` flags.
    AccountControl,
    Expiry,
    /// Tells users from a directory's groups, computers and contacts.
    ObjectClass,
}

/// The headings of each column, in lower case and without punctuation. If a file has several for one column, the
/// earlier row wins, and two from the same row are ambiguous.
const HEADINGS: &[(Column, &str)] = &[
    (Column::Account, "username user account jid login"),
    (Column::Account, "samaccountname prewindows2000logonname userlogonnameprewindows2000"),
    (Column::Account, "uid"),
    (Column::Account, "userprincipalname upn userlogonname benutzeranmeldename"),
    (Column::Account, "userid"),
    (Column::Account, "loginname logonname accountname benutzername usuario nombredeusuario nomdutilisateur"),
    (Column::Password, "password passwd pass verbatimpassword"),
    (Column::Password, "plainpassword initialpassword temporarypassword accountpassword passwordprofile pwd"),
    (Column::Password, "passwort kennwort contraseña motdepasse"),
    (Column::PasswordEncoding, "passwordhashfunction encryptedpassword"),
    (Column::Domain, "domain host"),
    (Column::Name, "displayname anzeigename"),
    (Column::Name, "fullname"),
    (Column::Name, "name"),
    (Column::GivenName, "firstname givenname"),
    (Column::FamilyName, "lastname familyname surname"),
    (Column::FamilyName, "sn"),
    (Column::Email, "email emailaddress"),
    (Column::Email, "mail"),
    (Column::Email, "primaryemail emailadresse"),
    (Column::Enabled, "enabled isenabled accountenabled active isactive aktiviert aktiv"),
    (Column::Disabled, "disabled isdisabled accountdisabled inactive deactivated deaktiviert suspended archived"),
    (
        Column::Disabled,
        "locked islocked lockedout nsaccountlock gesperrt blocked blockcredential blocksignin blocksigninyesno",
    ),
    (Column::Status, "status userstatus accountstatus newstatus"),
    (Column::AccountControl, "useraccountcontrol"),
    (Column::Expiry, "accountexpires"),
    (Column::Expiry, "accountexpirationdate"),
    (Column::ObjectClass, "objectclass"),
    (Column::ObjectClass, "type typ"),
];
/// Headings that only a directory's export has.
const DIRECTORY_HEADINGS: &str = "samaccountname prewindows2000logonname userprincipalname userlogonname orgunitpath";

pub(super) fn normalize(text: &str) -> String {
    text.to_lowercase().replace(|it: char| !it.is_alphanumeric(), "")
}

/// The row of `HEADINGS` that lists a normalized heading. A lower rank is preferred. `None` if the heading is unknown.
fn rank_of(key: &str) -> Option<usize> {
    HEADINGS.iter().position(|(_, list)| is_among(key, list))
}

pub(super) struct Heading {
    pub(super) text: String,
    /// The text in the form that [`HEADINGS`] uses.
    key: String,
    /// `None` if the column is ignored.
    pub(super) column: Option<Column>,
}

impl Heading {
    pub(super) fn new(text: &str) -> Self {
        let key = heading_key(text);
        let column = rank_of(&key).map(|rank| {
            let (column, _headings) = HEADINGS[rank];
            column
        });
        Self { text: text.into(), column, key }
    }

    /// Ignores and reports this heading, because `best` names the same column. Fails if both have the same rank.
    fn give_way_to(&mut self, best: &Self, report: &mut Report) -> Result<(), Notice> {
        if rank_of(&self.key) == rank_of(&best.key) {
            let first = &best.text;
            let second = &self.text;
            let reason = notice!(
                "csv-columns-ambiguous",
                "the columns {first:?} and {second:?} mean the same; keep one",
                first,
                second
            );
            return Err(reason);
        }
        let reason = notice!("csv-column-unused", "the column {column:?} is used instead", column = best.text.trim());
        report.record_skipped(ItemKind::Columns, self.text.trim(), reason);
        self.column = None;
        Ok(())
    }
}

/// Reduces a heading to the form that `HEADINGS` uses. Entra ID writes `User name [userPrincipalName] Required`, Google
/// `Password [Required]`, and Okta `user.login`.
fn heading_key(text: &str) -> String {
    let (label, rest) = text.trim().split_once('[').unwrap_or((text.trim(), ""));
    let attribute = normalize(rest.split(']').next().unwrap_or_default());
    // The question above this attribute is "Block sign in", so "Yes" means disabled.
    if attribute == "accountenabled" && !label.is_empty() {
        return "blocksignin".into();
    }
    if rank_of(&attribute).is_some() {
        return attribute;
    }
    match label.split_once('.') {
        Some(("user" | "profile", name)) if rank_of(&normalize(label)).is_none() => normalize(name),
        _ => normalize(label),
    }
}

pub(super) struct Header {
    pub(super) line: usize,
    pub(super) separator: char,
    pub(super) headings: Vec<Heading>,
}

impl Header {
    /// Finds the header among the file's first lines, and reports the columns that are not used.
    pub(super) fn find(text: &str, report: &mut Report) -> Result<Self, Notice> {
        let lines = (1..).zip(text.lines()).filter(|(_, line)| line.contains(char::is_alphanumeric));
        let lines = Vec::from_iter(lines.take(HEADER_LINES_MAX));
        let (first_line, _) = *lines.first().ok_or_else(|| notice!("csv-empty", "the file is empty"))?;
        if let Some(remedy) = other_format(text) {
            return Err(remedy);
        }
        // A candidate is a line that, with one of the separators, has a heading for the account.
        let candidates =
            || lines.iter().flat_map(|(line, _)| SEPARATORS.map(|it| Self::parse(*line, text, it))).flatten();
        let is_name_list = lines.iter().all(|(_, line)| !line.contains(SEPARATORS));
        // The best evidence is a password column or a directory's heading, then a second known column. A plain list of
        // names has neither, so its header must be the first line.
        let found = candidates()
            .find(|it| it.has(Column::Password) || it.is_from_directory())
            .or_else(|| candidates().find(|it| it.known_column_count() > 1))
            .or_else(|| candidates().find(|it| is_name_list && it.line == first_line));
        let mut header = found.ok_or_else(|| {
            let reason = notice!(
                "csv-header-missing",
                "expected a header with the columns \"username\" and \"password\" here or in the next lines"
            );
            line_error(first_line, reason)
        })?;
        header.choose_columns(report)?;
        Ok(header)
    }

    fn known_column_count(&self) -> usize {
        self.headings.iter().filter(|it| it.column.is_some()).count()
    }

    /// Reads the record that starts on a line of the file. Returns `None` unless a heading names the account.
    fn parse(line: usize, file: &str, separator: char) -> Option<Self> {
        let text = file.splitn(line, '\n').last()?;
        let record = Records::new(text, separator, line).next()?.ok().filter(|it| !it.has_stray_quote)?;
        let uses_other_separator = record.cells.len() == 1 && text.lines().next()?.contains(SEPARATORS);
        if uses_other_separator {
            return None;
        }
        let header = Self { line, separator, headings: record.cells.iter().map(|it| Heading::new(&it.text)).collect() };
        header.position(Column::Account).is_some().then_some(header)
    }

    /// Keeps the best heading for each column, and reports the others.
    fn choose_columns(&mut self, report: &mut Report) -> Result<(), Notice> {
        for heading in self.headings.iter().filter(|it| it.column.is_none() && !it.text.trim().is_empty()) {
            report.record_skipped(ItemKind::Columns, heading.text.trim(), notice!("csv-column-unknown", "unknown"));
        }
        let mut ranked = Vec::from_iter(self.headings.iter_mut().filter(|it| {
            // Each of these columns can close an account, so all of them count.
            !matches!(it.column, None | Some(Column::Enabled | Column::Disabled | Column::Status))
        }));
        ranked.sort_by_cached_key(|it| rank_of(&it.key));
        for rivals in ranked.chunk_by_mut(|one, other| one.column == other.column) {
            let [best, others @ ..] = rivals else { continue };
            for other in others {
                other.give_way_to(best, report).map_err(|reason| line_error(self.line, reason))?;
            }
        }
        Ok(())
    }

    /// The index of the cell that holds `column` in each row.
    pub(super) fn position(&self, column: Column) -> Option<usize> {
        let find = |column| self.headings.iter().position(|it| it.column == Some(column));
        match find(column) {
            // Google Workspace names its accounts by their email addresses.
            None if column == Column::Account && self.has_email_as_account() => find(Column::Email),
            found => found,
        }
    }

    fn has_email_as_account(&self) -> bool {
        self.headings.iter().any(|it| it.key == "primaryemail" || it.text.trim() == "Email Address [Required]")
    }

    pub(super) fn has(&self, column: Column) -> bool {
        self.position(column).is_some()
    }

    /// Whether one of the normalized headings in `list` is present.
    pub(super) fn has_heading(&self, list: &str) -> bool {
        self.headings.iter().any(|it| is_among(&it.key, list))
    }

    pub(super) fn is_from_directory(&self) -> bool {
        self.has_heading(DIRECTORY_HEADINGS) || self.has_email_as_account()
    }

    /// Whether the file has spaces around its separators.
    pub(super) fn is_padded(&self) -> bool {
        self.headings.iter().any(|it| it.column == Some(Column::Password) && it.text != it.text.trim())
            || self.headings.iter().skip(1).all(|it| it.text.starts_with(' '))
    }
}

/// Recognizes the text formats that users have in place of a user list, and returns the remedy.
fn other_format(text: &str) -> Option<Notice> {
    let is_preamble = |line: &str| line.is_empty() || line.starts_with('#') || line.starts_with("version:");
    let first = text.lines().map(str::trim).find(|line| !is_preamble(line))?;
    if first.starts_with("dn:") {
        let remedy = "export CSV with `csvde -f users.csv -r objectCategory=user`, or connect the directory by LDAP";
        Some(notice!("csv-is-ldif", "this is an LDIF file; {remedy}"))
    } else if first.starts_with('<') && !first.contains(SEPARATORS) {
        let remedy = "save a spreadsheet as CSV, or read a server's export with `vesta import xep0227`";
        Some(notice!("csv-is-xml", "this is XML or HTML; {remedy}"))
    } else if first == "[" || first.trim_start_matches(['[', ' ']).starts_with('{') {
        let remedy = "convert it to CSV with a header, for example with the filter @csv of jq";
        Some(notice!("csv-is-json", "this is JSON; {remedy}"))
    } else if normalize(first) == "nametypedescription" {
        let remedy = "add the column \"Pre-Windows 2000 Logon Name\" to the view, and export it again";
        Some(notice!("csv-logon-names-missing", "this list has no logon names; {remedy}"))
    } else {
        None
    }
}
