//! Reads timestamps in the formats that exporters write.

use chrono::NaiveDateTime;
use vesta_engine::Timestamp;
use vesta_xmpp::payload::date_time::DateTime;

/// XEP-0091, which is in UTC unless a zone follows.
const LEGACY_FORMAT: &str = "%Y%m%dT%H:%M:%S%.f";
/// The formats that a time zone may follow.
const FORMATS: [&str; 11] = [
    "%Y-%m-%dT%H:%M:%S%.f",
    "%Y-%m-%d %H:%M:%S%.f", // SQL
    "%Y-%m-%dT%H:%M",       // java.time, at a full minute
    "%Y-%m-%d %H:%M",
    "%Y/%m/%d %H:%M:%S%.f",
    LEGACY_FORMAT,
    "%Y%m%dT%H%M%S%.f",
    "%b %d %H:%M:%S %Y",      // Java's Date.toString after `normalize`, and C's ctime
    "%d %b %Y %H:%M:%S",      // RFC 5322, and Java's Date.toGMTString
    "%b %d, %Y %I:%M:%S %p",  // Java's DateFormat in English
    "%b %d, %Y, %I:%M:%S %p", // the same since Java 9
];
const OFFSET_MINUTES_MAX: i64 = 18 * 60;
const WEEKDAYS: [&str; 7] = ["Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun"];

/// Offsets, with Java's names for them.
const ZONES: &[(&str, &str)] = &[
    ("-11:00", "SST NUT"),
    ("-10:00", "HST HAST TAHT CKT"),
    ("-09:00", "AKST HDT HADT"),
    ("-08:00", "PST AKDT"),
    ("-07:00", "MST PDT"),
    ("-06:00", "CST MDT GALT"),
    ("-05:00", "EST CDT COT PET ECT ACT"),
    ("-04:00", "AST EDT CLT BOT PYT VET AMT GYT"),
    ("-03:30", "NST"),
    ("-03:00", "ADT BRT ART UYT CLST PYST SRT GFT AMST"),
    ("-02:30", "NDT"),
    ("-02:00", "BRST UYST ARST FNT"),
    ("-01:00", "AZOT CVT"),
    ("+00:00", "Z UT UTC GMT WET AZOST"),
    ("+01:00", "CET MET MEZ BST WEST WAT"),
    ("+02:00", "CEST MEST MESZ EET SAST CAT WAST"),
    ("+03:00", "EEST MSK TRT EAT IDT FET"),
    ("+03:30", "IRST"),
    ("+04:00", "GST MSD AZT GET SAMT MUT RET SCT"),
    ("+04:30", "IRDT AFT"),
    ("+05:00", "PKT UZT YEKT TJT TMT MVT AZST AQTT ORAT"),
    ("+05:30", "IST"),
    ("+05:45", "NPT"),
    ("+06:00", "BDT BTT KGT OMST ALMT"),
    ("+06:30", "MMT"),
    ("+07:00", "ICT WIB KRAT NOVT HOVT"),
    ("+08:00", "HKT SGT MYT PHT AWST WITA IRKT ULAT BNT"),
    ("+09:00", "JST KST WIT YAKT TLT"),
    ("+09:30", "ACST"),
    ("+10:00", "AEST ChST VLAT PGT"),
    ("+10:30", "ACDT"),
    ("+11:00", "AEDT NCT SBT VUT MAGT SAKT"),
    ("+12:00", "NZST FJT PETT ANAT"),
    ("+13:00", "NZDT FJST TOT"),
];
/// The names that Java gives to several offsets since 2010, apart from single outliers such as Bougainville's `BST`.
const AMBIGUOUS_ZONES: &str = "CST CDT IST AST EST PST ACT AMT AMST PYT VET CAT WAT EET TRT \
                               MSK MSD SAMT YEKT OMST ALMT KRAT NOVT IRKT YAKT VLAT MAGT SAKT PETT ANAT";

/// A time that was read from the input.
pub(super) struct Reading {
    pub(super) at: Timestamp,
    /// The time zone that had to be assumed, as a reason for the report.
    pub(super) assumption: Option<String>,
}

/// Returns `None` for an unknown format, and for a time before 1970.
pub(super) fn parse(text: &str) -> Option<Reading> {
    let text = text.trim();
    if let Some(unix_ms) = DateTime::parse(text).map(|it| it.0).or_else(|| parse_unix_time(text)) {
        return Some(Reading { at: Timestamp(unix_ms.try_into().ok()?), assumption: None });
    }
    let text = normalize(text);
    FORMATS.into_iter().find_map(|format| parse_with_format(&text, format))
}

/// Reads a local time in `format`, and the time zone that follows it.
fn parse_with_format(text: &str, format: &str) -> Option<Reading> {
    let (local, zone) = NaiveDateTime::parse_and_remainder(text, format).ok()?;
    let is_implicit_utc = zone.is_empty() && format == LEGACY_FORMAT;
    let (offset, assumption) = resolve_zone(if is_implicit_utc { "Z" } else { zone.trim() });
    let offset_ms = parse_offset_minutes(offset)? * 60_000;
    let unix_ms = local.and_utc().timestamp_millis() - offset_ms;
    Some(Reading { at: Timestamp(unix_ms.try_into().ok()?), assumption })
}

/// Reads seconds, milliseconds or microseconds since 1970 as milliseconds. Their magnitude tells them apart.
fn parse_unix_time(text: &str) -> Option<i64> {
    let number: f64 = text.parse().ok()?;
    let plausible_ms = 1e11..1e13;
    [number * 1e3, number, number / 1e3].into_iter().find(|it| plausible_ms.contains(it)).map(|it| it.round() as i64)
}

/// Removes the weekday and a comment such as `[Europe/Paris]`, and moves a zone that precedes the year to the end.
fn normalize(text: &str) -> String {
    let text = text.split(['[', '(']).next().unwrap_or(text);
    let mut words = Vec::from_iter(text.split_whitespace().filter(|it| !WEEKDAYS.contains(&it.trim_end_matches(','))));
    if let [_month, _day, time, zone, year] = &mut words[..]
        && time.contains(':')
        && year.bytes().all(|it| it.is_ascii_digit())
    {
        std::mem::swap(zone, year);
    }
    words.join(" ")
}

/// A zone's offset, and the assumption behind it, if any.
fn resolve_zone(zone: &str) -> (&str, Option<String>) {
    let is_in = |names: &str| crate::is_among(zone, names);
    let assume = |offset: &str, problem: &str| {
        Some(format!(
            "the time zone {zone} is {problem}, and is read as GMT{offset}; to correct that, write the offset in the file"
        ))
    };
    let looks_like_name = zone.len() <= 6 && zone.bytes().all(|it| it.is_ascii_alphabetic());
    match ZONES.iter().find(|(_, names)| is_in(names)) {
        Some((offset, _)) if is_in(AMBIGUOUS_ZONES) => (offset, assume(offset, "ambiguous")),
        Some((offset, _)) => (offset, None),
        None if zone.is_empty() => ("+00:00", Some("its time has no time zone, and is read as UTC".into())),
        None if looks_like_name => ("+00:00", assume("+00:00", "unknown")),
        // The zone is itself an offset, as in `GMT+2`.
        None => (zone.trim_start_matches("GMT").trim_start_matches("UTC"), None),
    }
}

/// Reads `+h`, `+hh`, `+hhmm` or `+hh:mm`.
fn parse_offset_minutes(offset: &str) -> Option<i64> {
    let digits = offset.strip_prefix(['+', '-'])?.replace(':', "");
    let number = i64::from(digits.parse::<u16>().ok()?);
    let minutes = if digits.len() <= 2 { number * 60 } else { number / 100 * 60 + number % 100 };
    (minutes <= OFFSET_MINUTES_MAX).then_some(if offset.starts_with('-') { -minutes } else { minutes })
}
