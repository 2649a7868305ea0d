//! Decides whether a row is a user, and whether the source lets that user log in.

use chrono::{Datelike, NaiveDate, NaiveTime};
use vesta_engine::Timestamp;

use super::header::{Column, Heading, normalize};
use super::table::Row;
use crate::{Notice, is_among};

const YES: &str = "true t yes y 1 x on wahr ja vrai oui verdadero sí si vero waar verdadeiro sim истина да";
const NO: &str = "false f no n 0 off falsch nein faux non falso onwaar nee não ложь нет";
const OPEN_STATES: &str = "active enabled aktiv aktiviert actif activo recovery passwordreset passwordexpired";
const CLOSED_STATES: &str = "inactive disabled suspended archived deactivated deprovisioned staged provisioned \
                             pendinguseraction locked lockedout blocked deleted expired";
const OTHER_OBJECTS: &str = "computer contact kontakt group sicherheitsgruppe verteilergruppe organizational \
                             organizationalunit container builtindomain domaindns foreignsecurityprincipal";

/// The flags ACCOUNTDISABLE and LOCKOUT of `userAccountControl`.
const CLOSED_FLAGS: u32 = 0x2 | 0x10;
/// The flags of trust, workstation and server accounts.
const MACHINE_FLAGS: u32 = 0x800 | 0x1000 | 0x2000;
/// `accountExpires` counts in units of 100 ns from the year 1601.
const TICKS_PER_MS: f64 = 10_000.0;
const MS_FROM_1601_TO_1970: f64 = 11_644_473_600_000.0;
/// "Never" is 0 or `i64::MAX`, which a spreadsheet rounds.
const NEVER_TICKS_MIN: f64 = 9e18;
/// PowerShell writes `AccountExpirationDate` in the format of the computer's region.
const DATE_FORMATS: [&str; 6] = ["%m/%d/%Y", "%d/%m/%Y", "%d.%m.%Y", "%d-%m-%Y", "%Y-%m-%d", "%Y/%m/%d"];

/// An account's state at the source. Of several, the greatest applies.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum State {
    Open,
    ExpiresLater,
    /// The column with this heading has an unknown value.
    Unknown(String),
    Closed,
}

impl State {
    /// `None` if the file has no column for the state.
    pub(super) fn of(row: &Row<'_>, now: Timestamp) -> Option<Self> {
        row.values().filter_map(|(heading, value)| Self::of_cell(heading, value, now)).max()
    }

    /// The state that one cell gives. `None` if its column is not about the state.
    fn of_cell(heading: &Heading, value: &str, now: Timestamp) -> Option<Self> {
        let state = match heading.column? {
            // An empty `Enabled` is unknown: Get-ADUser writes it when it may not read the attribute.
            Column::Disabled | Column::Status | Column::Expiry if value.is_empty() => Some(Self::Open),
            Column::Enabled | Column::Status => Self::from_word(value, YES, NO),
            Column::Disabled => Self::from_word(value, NO, YES),
            Column::AccountControl => {
                parse_flags(value).map(|flags| if flags & CLOSED_FLAGS == 0 { Self::Open } else { Self::Closed })
            }
            Column::Expiry => Self::from_expiry(value, now).or_else(|| Self::from_expiry_date(value, now)),
            _ => return None,
        };
        Some(state.unwrap_or_else(|| Self::Unknown(heading.text.trim().into())))
    }

    /// Reads a truth value or the name of a state. `open` and `closed` list the truth values that mean each state.
    fn from_word(value: &str, open: &str, closed: &str) -> Option<Self> {
        let word = normalize(value);
        if is_among(&word, open) || is_among(&word, OPEN_STATES) {
            return Some(Self::Open);
        }
        (is_among(&word, closed) || is_among(&word, CLOSED_STATES)).then_some(Self::Closed)
    }

    /// Reads Active Directory's `accountExpires`. `None` if the value is not a number.
    fn from_expiry(value: &str, now: Timestamp) -> Option<Self> {
        let ticks: f64 = value.replace(',', ".").parse().ok()?;
        let now_ms = now.0 as f64;
        let expiry_ms = ticks / TICKS_PER_MS - MS_FROM_1601_TO_1970;
        let never_expires = ticks == 0.0 || ticks >= NEVER_TICKS_MIN;
        Some(if never_expires {
            Self::Open
        } else if expiry_ms > now_ms {
            Self::ExpiresLater
        } else {
            Self::Closed
        })
    }

    /// Reads a date in every known format. `None` if no format fits, or if the state depends on the order of day and
    /// month.
    fn from_expiry_date(value: &str, now: Timestamp) -> Option<Self> {
        let text = value.split([' ', 'T']).next()?;
        let dates = DATE_FORMATS.iter().filter_map(|format| NaiveDate::parse_from_str(text, format).ok());
        // Other years have two digits, or belong to another calendar.
        let mut states = dates.filter(|date| (1970..2500).contains(&date.year())).map(|date| {
            let start_ms = date.and_time(NaiveTime::MIN).and_utc().timestamp_millis();
            if start_ms > now.0 as i64 { Self::ExpiresLater } else { Self::Closed }
        });
        let first = states.next()?;
        states.all(|state| state == first).then_some(first)
    }

    pub(super) fn is_locked(&self) -> bool {
        matches!(self, Self::Unknown(_) | Self::Closed)
    }

    /// The report's line for an account in this state.
    pub(super) fn note(&self) -> Option<Notice> {
        match self {
            Self::Open => None,
            Self::ExpiresLater => {
                Some(notice!("csv-expiry-dropped", "the account no longer expires; lock it at that time"))
            }
            Self::Unknown(column) => Some(notice!(
                "csv-state-unknown",
                "locked, because the value in the column {column:?} is not understood; unlock it if it is in use",
                column
            )),
            Self::Closed => Some(notice!("csv-user-disabled", "locked, because it is disabled or expired in the file")),
        }
    }
}

fn parse_flags(value: &str) -> Option<u32> {
    value.strip_prefix("0x").map_or_else(|| value.parse(), |digits| u32::from_str_radix(digits, 16)).ok()
}

/// Fails for the other objects in a directory's export.
pub(super) fn check_is_user(row: &Row<'_>) -> Result<(), Notice> {
    let name = row.get(Column::Account).unwrap_or_default().to_lowercase();
    let class = row.get(Column::ObjectClass).unwrap_or_default().to_lowercase();
    let flags = row.get(Column::AccountControl).and_then(parse_flags).unwrap_or_default();
    let is_other_object = class.split([' ', ';']).any(|word| is_among(word, OTHER_OBJECTS));
    let is_service = flags & MACHINE_FLAGS != 0 || name.ends_with('$') || name == "krbtgt";
    if (is_other_object || is_service) && (row.header.is_from_directory() || row.header.has_heading("objectclass")) {
        Err(notice!("csv-row-not-user", "not a user, but a computer, group or other object of the directory"))
    } else if name.contains("#ext#@") {
        Err(notice!("csv-row-guest", "a guest from another organization"))
    } else if row.header.has_heading("passwordprofile") && name == "chris@contoso.com" {
        Err(notice!("csv-row-example", "the template's example row"))
    } else {
        Ok(())
    }
}
