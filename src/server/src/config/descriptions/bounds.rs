//! Finds values that parse but would not work as written. The console and `setting update` refuse them. The file and
//! `setting set` accept them with a warning in the log, because release 0.1.1 accepts them.

use std::ops::RangeInclusive;

use tracing::level_filters::LevelFilter;
use vesta_admin::settings::Setting;
use vesta_modules::manifest_of_key;
use vesta_notice::{Notice, notice};

/// The ranges of the server's own keys. Modules have theirs in their manifests.
const RANGES: &[(&str, RangeInclusive<i128>)] = &[
    ("authentication.password_length_min", 0..=1_024),
    ("authentication.web_password_length_min", 0..=1_024),
    // An export with more iterations could not be imported.
    ("authentication.scram_iterations", 10_000..=1_000_000),
];

fn range_of(key: &str) -> Option<&'static RangeInclusive<i128>> {
    let (ranges, key) = match manifest_of_key(key) {
        Some((manifest, own_key)) => (manifest.ranges, own_key),
        None => (RANGES, key),
    };
    ranges.iter().find(|(name, _)| *name == key).map(|(_, range)| range)
}

/// Logs each setting whose value the console would refuse.
pub(crate) fn warn_of_bad_values(settings: &[Setting]) {
    for Setting { key, value, .. } in settings {
        if let Err(cause) = check_value(key, value) {
            tracing::warn!(%key, %value, %cause, "a setting may not work as written; correct it");
        }
    }
}

/// Checks a value in its stored form. The configuration's parser reports a wrong type.
pub(crate) fn check_value(key: &str, text: &str) -> Result<(), Notice> {
    if let Some(range) = range_of(key)
        && let Ok(number) = text.trim().parse::<i128>()
        && !range.contains(&number)
    {
        let min = range.start();
        let max = range.end();
        return Err(notice!("setting-out-of-range", "the value must be between {min} and {max}", min, max));
    }
    if key == "telemetry.log" { check_log_level(text) } else { Ok(()) }
}

/// Refuses a mistyped log level, such as "warning". The log filter would read it as a module's name, and then drop the
/// lines of all other modules.
fn check_log_level(directives: &str) -> Result<(), Notice> {
    let mut words = directives.split(',').map(str::trim).filter(|it| !it.is_empty() && !it.contains('='));
    let has_level = words.clone().any(|it| it.parse::<LevelFilter>().is_ok());
    if has_level {
        return Ok(());
    }
    // The names of Vesta's own modules are no mistyped levels.
    let Some(value) = words.find(|word| !word.starts_with("vesta")) else { return Ok(()) };
    Err(notice!("setting-not-log-level", "{value:?} is not a log level; use error, warn, info, debug or trace", value))
}
