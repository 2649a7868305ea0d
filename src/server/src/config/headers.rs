//! Configured headers for requests to external servers. Their values are secrets, so they never appear in errors, logs
//! or the printed configuration.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tonic::metadata::{AsciiMetadataKey, AsciiMetadataValue, MetadataMap};

/// Headers of gRPC requests.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(try_from = "BTreeMap<String, toml::Value>", into = "BTreeMap<String, String>")]
pub struct Headers(Vec<(AsciiMetadataKey, AsciiMetadataValue)>);

impl Headers {
    /// Returns these headers plus those in `text`, which has one `name=value` or `name: value` per line.
    pub(super) fn with_lines(&self, text: &str) -> Result<Self, String> {
        let mut entries = BTreeMap::new();
        for (number, line) in (1..).zip(text.lines()).filter(|(_, line)| !line.trim().is_empty()) {
            let invalid = || format!("line {number} is not a header in the form name=value");
            let (name, value) = line.split_once(['=', ':']).ok_or_else(invalid)?;
            // Check the name here: `try_from` would quote it in its error, and in a malformed line the "name" may be
            // part of a secret.
            name.trim().parse::<AsciiMetadataKey>().map_err(|_| invalid())?;
            entries.insert(name.trim().to_owned(), toml::Value::from(value.trim()));
        }
        let Self(added) = Self::try_from(entries)?;
        let mut all = self.0.clone();
        all.extend(added);
        Ok(Self(all))
    }

    /// Parses `name=value,name=value` with percent-encoded values, as in `OTEL_EXPORTER_OTLP_HEADERS`.
    pub fn from_variable(text: &str) -> Option<Self> {
        let mut entries = BTreeMap::new();
        for pair in text.split(',').filter(|pair| !pair.trim().is_empty()) {
            let (name, encoded) = pair.split_once('=')?;
            let value = percent_encoding::percent_decode_str(encoded.trim()).decode_utf8().ok()?;
            entries.insert(name.trim().to_owned(), toml::Value::from(&*value));
        }
        Self::try_from(entries).ok()
    }

    /// Adds the headers to a request's metadata.
    pub fn add_to(&self, metadata: &mut MetadataMap) {
        for (name, value) in &self.0 {
            metadata.insert(name.clone(), value.clone());
        }
    }

    #[cfg(test)]
    pub(super) fn to_metadata(&self) -> MetadataMap {
        let mut metadata = MetadataMap::new();
        self.add_to(&mut metadata);
        metadata
    }
}

impl TryFrom<BTreeMap<String, toml::Value>> for Headers {
    type Error = String;

    fn try_from(entries: BTreeMap<String, toml::Value>) -> Result<Self, String> {
        let mut headers = Vec::new();
        for (name, configured) in entries {
            let key = name.parse::<AsciiMetadataKey>().map_err(|_| format!("{name:?} is not a valid header name"))?;
            let Some(Ok(mut value)) = configured.as_str().map(AsciiMetadataValue::try_from) else {
                return Err(format!("the value of the header {name:?} must be one line of text"));
            };
            value.set_sensitive(true);
            headers.push((key, value));
        }
        Ok(Self(headers))
    }
}

impl From<Headers> for BTreeMap<String, String> {
    /// Keeps the names and redacts the values.
    fn from(headers: Headers) -> Self {
        headers.0.iter().map(|(name, _)| (name.to_string(), "…".to_owned())).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_headers(text: &str) -> Result<Headers, String> {
        toml::from_str(text).map_err(|error: toml::de::Error| error.message().to_owned())
    }

    #[test]
    fn header_values_are_redacted_except_in_the_export_request() {
        let headers = parse_headers("x-api-key = 's3cret'").expect("valid");
        let metadata = headers.to_metadata();
        assert_eq!(metadata.get("x-api-key").map(AsciiMetadataValue::as_bytes), Some(&b"s3cret"[..]));
        let written = serde_json::to_string(&headers).expect("plain data");
        assert_eq!(written, r#"{"x-api-key":"…"}"#);
        for shown in [format!("{headers:?}"), format!("{metadata:?}"), written] {
            assert!(!shown.contains("s3cret"), "{shown}");
        }
    }

    #[test]
    fn invalid_header_error_shows_the_name_but_not_the_value() {
        for (input, expected) in
            [("'x y' = 's3cret'", "x y"), ("key = \"s3cret\\n\"", "\"key\""), ("key = 53", "\"key\"")]
        {
            let error = parse_headers(input).expect_err(input);
            assert!(error.contains(expected) && !error.contains("s3c") && !error.contains("53"), "{error}");
        }
    }

    #[test]
    fn file_adds_headers_and_its_errors_show_only_the_line_number() {
        let headers =
            parse_headers("a = '1'").unwrap().with_lines("a=2\r\n\nAuthorization: Basic czM=\n").unwrap().to_metadata();
        assert_eq!(
            ["a", "authorization"].map(|name| headers.get(name).unwrap().to_str().unwrap()),
            ["2", "Basic czM="]
        );
        assert_eq!(
            Headers::default().with_lines("a=1\nBearer s3cret=="),
            Err("line 2 is not a header in the form name=value".into())
        );
    }
}
