//! Parses and formats durations and sizes with units, such as `30 s` and `256 KiB`.

use std::borrow::Cow;
use std::time::Duration;

use bytesize::ByteSize;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

/// A duration with a unit, in any letter case: `30s`, `5 minutes`, `1h30m`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Written", into = "String")]
pub struct Period(pub Duration);

/// A size in bytes, or with a binary or decimal unit: `262144`, `512Mi`, `512 MiB`, `1MB`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Written", into = "String")]
pub struct Size(pub u64);

/// The raw configuration value of a quantity. A value without a unit arrives as a number, not as a string.
#[derive(Deserialize)]
#[serde(untagged)]
enum Written {
    Text(String),
    Number(i64),
    Other(IgnoredAny),
}

impl From<Written> for String {
    fn from(written: Written) -> Self {
        match written {
            Written::Text(text) => text,
            Written::Number(number) => number.to_string(),
            // No unit parser accepts this word, so it ends up as the subject of the error message.
            Written::Other(_) => "this".into(),
        }
    }
}

/// The units for formatting, largest first, each with its size in milliseconds or bytes.
const DURATION_UNITS: &[(&str, u64)] = &[("d", 86_400_000), ("h", 3_600_000), ("min", 60_000), ("s", 1_000), ("ms", 1)];
const SIZE_UNITS: &[(&str, u64)] = &[("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10), ("B", 1)];

/// Formats `number` in the largest unit that divides it evenly. Zero gets the smallest unit.
fn format_with_unit(number: u64, units: &[(&str, u64)]) -> String {
    let (name, factor) = units
        .iter()
        .find(|(_, factor)| number > 0 && number.is_multiple_of(*factor))
        .unwrap_or(&units[units.len() - 1]);
    format!("{} {name}", number / factor)
}

impl Period {
    /// A period of `seconds` seconds.
    pub const fn from_secs(seconds: u64) -> Self {
        Self(Duration::from_secs(seconds))
    }
}

impl TryFrom<String> for Period {
    type Error = String;
    fn try_from(text: String) -> Result<Self, String> {
        // In lower case, so that `5M` means minutes and not months.
        let normalized = text.trim().to_lowercase().replace("milliseconds", "ms").replace(", ", " ");
        humantime::parse_duration(&normalized).map(Self).map_err(|error| {
            format!("{text:?} is not a duration with a unit, such as \"30s\", \"5 min\" or \"1h30m\": {error}")
        })
    }
}

impl TryFrom<Written> for Period {
    type Error = String;
    fn try_from(written: Written) -> Result<Self, String> {
        String::from(written).try_into()
    }
}

impl From<Period> for String {
    fn from(period: Period) -> String {
        format_with_unit(period.0.as_millis() as u64, DURATION_UNITS)
    }
}

impl TryFrom<String> for Size {
    type Error = String;
    fn try_from(text: String) -> Result<Self, String> {
        match text.trim().to_lowercase().replace("bytes", "b").parse::<ByteSize>() {
            // The parser returns `u64::MAX` on overflow.
            Ok(size) if size.as_u64() == u64::MAX => Err(format!("{text:?} is too large")),
            Ok(size) => Ok(Self(size.as_u64())),
            Err(_) => {
                Err(format!("{text:?} is not a number of bytes or a size with a unit, such as \"256 KiB\" or \"1 MB\""))
            }
        }
    }
}

impl TryFrom<Written> for Size {
    type Error = String;
    fn try_from(written: Written) -> Result<Self, String> {
        String::from(written).try_into()
    }
}

impl From<Size> for String {
    fn from(size: Size) -> String {
        format_with_unit(size.0, SIZE_UNITS)
    }
}

macro_rules! textual_schema {
    ($name:ident) => {
        impl JsonSchema for $name {
            fn schema_name() -> Cow<'static, str> {
                stringify!($name).into()
            }
            fn json_schema(_: &mut SchemaGenerator) -> Schema {
                json_schema!({ "type": "string", "x-quantity": stringify!($name) })
            }
            fn inline_schema() -> bool {
                true
            }
        }
    };
}

textual_schema!(Period);
textual_schema!(Size);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_and_sizes_are_read_and_written_with_units() {
        for (text, milliseconds) in [("250 ms", 250), ("30s", 30_000), ("5 min", 300_000), ("2 d", 172_800_000)] {
            let period = Period::try_from(text.to_owned()).expect("a period");
            assert_eq!(period.0, Duration::from_millis(milliseconds));
            assert_eq!(Period::try_from(String::from(period)), Ok(period));
        }
        assert_eq!(String::from(Size(256 * 1024)), "256 KiB");
        assert_eq!(String::from(Size(10_000)), "10000 B");
        assert_eq!(Size::try_from("10000 B".to_owned()), Ok(Size(10_000)));
    }

    #[test]
    fn common_spellings_are_accepted() {
        for (text, seconds) in [
            ("5m", 300),
            ("5M", 300),
            ("5 minutes", 300),
            ("1h30m", 5_400),
            ("1 h 30 min", 5_400),
            ("1.5h", 5_400),
            ("1 hour, 30 minutes", 5_400),
            ("2000 milliseconds", 2),
            ("0", 0),
        ] {
            assert_eq!(Period::try_from(text.to_owned()), Ok(Period::from_secs(seconds)), "{text}");
        }
        for (text, bytes) in [
            ("512Mi", 512 << 20),
            ("1MB", 1_000_000),
            ("64k", 64_000),
            ("1.5 GiB", 3 << 29),
            ("262144", 262_144),
            (" 100 bytes ", 100),
        ] {
            assert_eq!(Size::try_from(text.to_owned()), Ok(Size(bytes)), "{text}");
        }
    }

    #[test]
    fn a_duration_without_a_unit_and_a_size_out_of_range_are_refused() {
        let error = Period::try_from("30".to_owned()).expect_err("no unit");
        assert!(error.contains("with a unit"), "{error}");
        assert!(Size::try_from("99999999999999999999 GiB".to_owned()).is_err());
        assert!(Size::try_from("-1 B".to_owned()).is_err());
    }
}
