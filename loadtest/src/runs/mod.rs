//! Reads the results that scenarios write, one JSON object per run and line. Every field except `scenario` is optional,
//! so that results from other versions and other programs can be read too.
//!
//! | file | subject |
//! |---|---|
//! | `figure` | the titles, ordering and number formats of figures |
//! | `spread` | the median, minimum and maximum of several runs |
//! | `series` | groups of comparable runs |

pub mod figure;
mod series;
mod spread;

use std::path::PathBuf;

use serde_json::{Map, Value};

use crate::error::Error;

pub use series::{RunGroup, Series, group_runs};
pub use spread::MedianAndRange;

/// The metadata fields of a run, which are neither parameters nor figures.
const METADATA_FIELDS: [&str; 7] = ["scenario", "label", "server", "started", "command", "machine", "version"];

/// The numeric fields that are a scenario's inputs rather than its results. Text fields (`security`, `mechanism`) are
/// always inputs.
const PARAMETER_FIELDS: [&str; 18] = [
    "pairs",
    "window",
    "rate",
    "message_bytes",
    "bytes",
    "rooms",
    "occupants",
    "speakers",
    "nodes",
    "subscribers",
    "online",
    "messages_each",
    "sessions",
    "users",
    "contacts",
    "at_once",
    "archived_messages",
    "page_messages",
];

/// One run of a scenario.
#[derive(Clone, Debug, PartialEq)]
pub struct Run {
    fields: Map<String, Value>,
}

/// Reads the runs of several files, in order.
///
/// # Errors
/// A file cannot be read, a line is not a valid run, or all files are empty.
pub fn read_runs(paths: &[PathBuf]) -> Result<Vec<Run>, Error> {
    let mut runs = Vec::new();
    for path in paths {
        let text = std::fs::read_to_string(path).map_err(Error::file(path))?;
        runs.extend(parse_runs(&text).map_err(|reason| Error::Usage(format!("{}: {reason}", path.display())))?);
    }
    if runs.is_empty() {
        return Err(Error::Usage("the input contains no runs".into()));
    }
    Ok(runs)
}

/// Parses one run per line, skipping blank lines.
fn parse_runs(text: &str) -> Result<Vec<Run>, String> {
    let mut runs = Vec::new();
    for (index, line) in text.lines().enumerate() {
        if line.trim().is_empty() {
            continue;
        }
        let run = Run::parse(line).map_err(|reason| format!("line {}: {reason}", index + 1))?;
        runs.push(run);
    }
    Ok(runs)
}

impl Run {
    fn parse(line: &str) -> Result<Self, String> {
        let fields: Map<String, Value> = serde_json::from_str(line).map_err(|error| error.to_string())?;
        match fields.get("scenario") {
            Some(Value::String(_)) => Ok(Self { fields }),
            _ => Err("the scenario field is missing".into()),
        }
    }

    /// The name of the run's scenario.
    pub fn scenario(&self) -> &str {
        self.fields.get("scenario").and_then(Value::as_str).unwrap_or_default()
    }

    /// The run's label: the server under test, or a name that the user chose.
    pub fn label(&self) -> &str {
        self.fields.get("label").and_then(Value::as_str).unwrap_or("unnamed")
    }

    /// A field as text: a string unchanged, an object as its names and values. `None` if the field is missing or null.
    pub fn text_field(&self, name: &str) -> Option<String> {
        match self.fields.get(name)? {
            Value::Null => None,
            Value::String(text) => Some(text.clone()),
            Value::Object(parts) => {
                let parts = parts.iter().map(|(name, value)| figure::format_with_title(name, value));
                Some(parts.collect::<Vec<_>>().join(", "))
            }
            other => Some(other.to_string()),
        }
    }

    /// A numeric field.
    pub fn number_field(&self, name: &str) -> Option<f64> {
        self.fields.get(name).and_then(Value::as_f64)
    }

    /// The names of the measured figures, in the order in which they were reported.
    pub fn figure_names(&self) -> impl Iterator<Item = &str> {
        let found = self.fields.iter().filter(|(name, value)| value.is_number() && !is_parameter(name));
        found.map(|(name, _)| name.as_str())
    }

    /// The scenario's parameters as text. Runs with the same scenario and parameters are comparable.
    pub fn parameters_text(&self) -> String {
        let mut parameters = Vec::new();
        for (name, value) in &self.fields {
            let is_metadata = METADATA_FIELDS.contains(&name.as_str());
            let is_input = value.is_string() || value.is_boolean() || (value.is_number() && is_parameter(name));
            if is_input && !is_metadata {
                parameters.push(figure::format_with_title(name, value));
            }
        }
        parameters.join(", ")
    }

    /// A field that is a list of number pairs. Other elements are skipped.
    pub fn number_pairs(&self, name: &str) -> Vec<(f64, f64)> {
        let pair = |value: &Value| Some((value.get(0)?.as_f64()?, value.get(1)?.as_f64()?));
        let Some(Value::Array(elements)) = self.fields.get(name) else { return Vec::new() };
        elements.iter().filter_map(pair).collect()
    }
}

fn is_parameter(name: &str) -> bool {
    PARAMETER_FIELDS.contains(&name)
}

#[cfg(test)]
pub mod tests {
    use super::*;

    /// Parses runs from lines of JSON.
    pub fn runs(lines: &[&str]) -> Vec<Run> {
        parse_runs(&lines.join("\n")).expect("well-formed lines")
    }

    #[test]
    fn run_line_is_split_into_parameters_and_metrics() {
        let line = r#"{"scenario":"chat","label":"vesta","version":"0.1","pairs":100,"security":"clear","p99_ms":1.5}"#;
        let run = &runs(&[line])[0];
        assert_eq!((run.scenario(), run.label()), ("chat", "vesta"));
        assert_eq!(run.parameters_text(), "pairs 100, security clear");
        assert_eq!(run.figure_names().collect::<Vec<_>>(), ["p99_ms"]);
        assert_eq!(run.number_field("p99_ms"), Some(1.5));
    }

    #[test]
    fn every_field_but_the_scenario_may_be_missing_or_mistyped() {
        let machine = r#""machine":{"cores":2,"kernel":"6"}"#;
        let line = format!(r#"{{"scenario":"idle",{machine},"timeline":[[0,5],"x",[1]],"command":null}}"#);
        let run = &runs(&["", &line])[0];
        assert_eq!(run.label(), "unnamed");
        assert_eq!(run.text_field("machine").as_deref(), Some("cores 2, kernel 6"));
        assert_eq!(run.text_field("command"), None);
        assert_eq!(run.number_pairs("timeline"), [(0.0, 5.0)]);
        assert!(run.number_pairs("latency_histogram").is_empty() && run.parameters_text().is_empty());
    }

    #[test]
    fn invalid_run_is_rejected_with_its_line_number() {
        assert!(parse_runs("{\"scenario\":\"idle\"}\n\n[1]").expect_err("a list").starts_with("line 3: "));
        assert_eq!(
            parse_runs(r#"{"label":"vesta"}"#).expect_err("no scenario"),
            "line 1: the scenario field is missing"
        );
    }
}
