//! XEP-0082: XMPP Date and Time Profiles (version 1.1.1), the profile DateTime of §3.2, and time zones of §3.1.
//!
//! Instants are milliseconds, so that no clock and no calendar crate is needed; the calendar is the proleptic Gregorian
//! one.

use std::fmt;

/// An instant: milliseconds since 1970-01-01T00:00:00Z, negative before.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct DateTime(pub i64);

const DAY_MS: i64 = 24 * HOUR_MS;
const HOUR_MS: i64 = 60 * MINUTE_MS;
const MINUTE_MS: i64 = 60 * SECOND_MS;
const SECOND_MS: i64 = 1000;
/// An era is 400 years, after which the calendar repeats.
const DAYS_PER_ERA: i64 = 146_097;
/// The days from 0000-03-01 to 1970-01-01.
const DAYS_BEFORE_UNIX_EPOCH: i64 = 719_468;
/// 9999-12-31T23:59:59.999Z: the last instant with a four-digit year.
const MAX_UNIX_MS: i64 = 253_402_300_799_999;
/// 0000-01-01T00:00:00Z.
const MIN_UNIX_MS: i64 = -62_167_219_200_000;

impl DateTime {
    /// Converts a Unix time in milliseconds.
    pub fn from_unix_ms(milliseconds: u64) -> Self {
        Self(i64::try_from(milliseconds).unwrap_or(MAX_UNIX_MS))
    }

    /// Reads `CCYY-MM-DDThh:mm:ss[.sss]TZD` and truncates it to milliseconds. Returns `None` if the text does not match
    /// the profile, or names a date or time that does not exist.
    pub fn parse(text: &str) -> Option<Self> {
        let (date, rest) = text.split_once('T')?;
        let zone_at = rest.find(['Z', '+', '-'])?;
        let (time, zone) = rest.split_at(zone_at);
        let utc = parse_date_ms(date)? + parse_time_ms(time)? - i64::from(parse_offset(zone)?) * MINUTE_MS;
        Some(Self(utc))
    }
}

impl fmt::Display for DateTime {
    /// Writes the instant in UTC, with milliseconds unless they are zero. Instants are clamped to the years 0 to 9999.
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let instant = self.0.clamp(MIN_UNIX_MS, MAX_UNIX_MS);
        let (year, month, day) = civil_from_days(instant.div_euclid(DAY_MS));
        let ms_of_day = instant.rem_euclid(DAY_MS);
        let hour = ms_of_day / HOUR_MS;
        let minute = ms_of_day / MINUTE_MS % 60;
        let second = ms_of_day / SECOND_MS % 60;
        let millisecond = ms_of_day % SECOND_MS;
        write!(formatter, "{year:04}-{month:02}-{day:02}T{hour:02}:{minute:02}:{second:02}")?;
        if millisecond != 0 {
            write!(formatter, ".{millisecond:03}")?;
        }
        formatter.write_str("Z")
    }
}

/// Reads a time zone definition, `Z`, `+hh:mm` or `-hh:mm`, as minutes east of UTC.
pub fn parse_offset(text: &str) -> Option<i16> {
    if text == "Z" {
        return Some(0);
    }
    let (sign, rest) = match text.as_bytes().first()? {
        b'+' => (1, &text[1..]),
        b'-' => (-1, &text[1..]),
        _ => return None,
    };
    let (hours, minutes) = rest.split_once(':')?;
    let hours = parse_digits(hours, 2)?;
    let minutes = parse_digits(minutes, 2)?;
    if hours > 14 || minutes >= 60 {
        return None;
    }
    Some(sign * (hours * 60 + minutes) as i16)
}

/// Writes minutes east of UTC as a time zone definition; 0 is `+00:00`.
pub fn format_offset(minutes: i16) -> String {
    let sign = if minutes < 0 { '-' } else { '+' };
    let minutes = minutes.unsigned_abs();
    format!("{sign}{:02}:{:02}", minutes / 60, minutes % 60)
}

/// `CCYY-MM-DD` as milliseconds since 1970.
fn parse_date_ms(text: &str) -> Option<i64> {
    let mut parts = text.splitn(3, '-');
    let year = parse_digits(parts.next()?, 4)?;
    let month = parse_digits(parts.next()?, 2)?;
    let day = parse_digits(parts.next()?, 2)?;
    let days = days_from_civil(year, month, day);
    // A date that does not exist, such as February 30, converts back to a different date.
    let exists = civil_from_days(days) == (year, month, day);
    exists.then_some(days * DAY_MS)
}

/// `hh:mm:ss[.s…]` as milliseconds of the day.
fn parse_time_ms(text: &str) -> Option<i64> {
    let (whole, fraction) = match text.split_once('.') {
        Some((whole, fraction)) => (whole, parse_fraction_ms(fraction)?),
        None => (text, 0),
    };
    let mut parts = whole.splitn(3, ':');
    let hour = parse_digits(parts.next()?, 2)?;
    let minute = parse_digits(parts.next()?, 2)?;
    let second = parse_digits(parts.next()?, 2)?;
    let exists = hour < 24 && minute < 60 && second < 60;
    exists.then_some(hour * HOUR_MS + minute * MINUTE_MS + second * SECOND_MS + fraction)
}

/// The digits after the decimal point as milliseconds: padded with zeros to three digits, or cut off after them.
fn parse_fraction_ms(text: &str) -> Option<i64> {
    if text.is_empty() || !text.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let padded_digits = text.bytes().chain(*b"00");
    let mut milliseconds = 0;
    for digit in padded_digits.take(3) {
        milliseconds = milliseconds * 10 + i64::from(digit - b'0');
    }
    Some(milliseconds)
}

/// Exactly `count` ASCII digits as a number.
fn parse_digits(text: &str, count: usize) -> Option<i64> {
    let is_valid = text.len() == count && text.bytes().all(|byte| byte.is_ascii_digit());
    if is_valid { text.parse().ok() } else { None }
}

/// Days since 1970-01-01, by Howard Hinnant's algorithm of this name. Years are counted from March, so that the leap
/// day ends them.
fn days_from_civil(year: i64, month: i64, day: i64) -> i64 {
    let year = if month <= 2 { year - 1 } else { year };
    let era = year.div_euclid(400);
    let year_of_era = year.rem_euclid(400);
    let month_from_march = (month + 9) % 12;
    // From March on, every five months have 153 days.
    let day_of_year = (153 * month_from_march + 2) / 5 + day - 1;
    let day_of_era = year_of_era * 365 + year_of_era / 4 - year_of_era / 100 + day_of_year;
    era * DAYS_PER_ERA + day_of_era - DAYS_BEFORE_UNIX_EPOCH
}

/// Year, month and day of a day counted from 1970-01-01: the inverse of [`days_from_civil`].
fn civil_from_days(days: i64) -> (i64, i64, i64) {
    let days = days + DAYS_BEFORE_UNIX_EPOCH;
    let era = days.div_euclid(DAYS_PER_ERA);
    let day_of_era = days.rem_euclid(DAYS_PER_ERA);
    // Subtract the leap days, so that every year has 365 days. One follows every 4 years (1,460 days), except every 100
    // years (36,524 days), and one more ends the era (after 146,096 days).
    let year_of_era = (day_of_era - day_of_era / 1460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let month_from_march = (5 * day_of_year + 2) / 153;
    let day = day_of_year - (153 * month_from_march + 2) / 5 + 1;
    let month = if month_from_march < 10 { month_from_march + 3 } else { month_from_march - 9 };
    let year = era * 400 + year_of_era + i64::from(month <= 2);
    (year, month, day)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_timestamps_are_formatted_and_parsed() {
        for (milliseconds, text) in [
            (0, "1970-01-01T00:00:00Z"),
            (951_782_400_000, "2000-02-29T00:00:00Z"),
            (1_031_699_305_000, "2002-09-10T23:08:25Z"),
            (1_767_225_599_999, "2025-12-31T23:59:59.999Z"),
            (-1_000, "1969-12-31T23:59:59Z"),
            (MAX_UNIX_MS, "9999-12-31T23:59:59.999Z"),
            (MIN_UNIX_MS, "0000-01-01T00:00:00Z"),
        ] {
            assert_eq!(DateTime(milliseconds).to_string(), text);
            assert_eq!(DateTime::parse(text), Some(DateTime(milliseconds)), "{text}");
        }
    }

    #[test]
    fn civil_date_conversion_round_trips_for_years_0_to_9999() {
        for days in (MIN_UNIX_MS / DAY_MS)..=(MAX_UNIX_MS / DAY_MS) {
            let (year, month, day) = civil_from_days(days);
            assert_eq!(days_from_civil(year, month, day), days);
        }
    }

    #[test]
    fn zones_and_fractions_are_taken_into_account() {
        // The two representations of one instant in XEP-0082 §3.2.
        assert_eq!(DateTime::parse("1969-07-21T02:56:15Z"), DateTime::parse("1969-07-20T21:56:15-05:00"));
        assert_eq!(DateTime::parse("1970-01-01T00:00:00.1234567Z"), Some(DateTime(123)));
        assert_eq!(DateTime::parse("1970-01-01T00:00:00.5Z"), Some(DateTime(500)));
    }

    #[test]
    fn text_outside_the_xep_0082_datetime_profile_is_rejected() {
        for text in [
            "",
            "T",
            "2002-09-10",
            "2002-09-10T23:08:25",
            "2002-09-10 23:08:25Z",
            "2001-02-29T00:00:00Z",
            "2002-13-01T00:00:00Z",
            "2002-00-01T00:00:00Z",
            "2002-09-10T24:00:00Z",
            "2002-09-10T23:60:00Z",
            "2002-09-10T23:08:25.Z",
            "2002-09-10T23:08:25.xZ",
            "2002-9-10T23:08:25Z",
            "+002-09-10T23:08:25Z",
            "2002-09-10T23:08:25+1:00",
            "2002-09-10T23:08:25+15:00",
            "2002-09-10T23:08:25Zé",
        ] {
            assert_eq!(DateTime::parse(text), None, "{text}");
        }
    }

    #[test]
    fn time_zone_offsets_round_trip() {
        for minutes in [0, 60, -360, 345, -570, 840] {
            assert_eq!(parse_offset(&format_offset(minutes)), Some(minutes));
        }
        assert_eq!(format_offset(-570), "-09:30");
    }
}
