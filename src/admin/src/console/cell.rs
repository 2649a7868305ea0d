//! Formats one output value for display. The templates HTML-escape the result.

use serde_json::Value;

use super::url;
use crate::registry::{Field, Kind, text_of};

pub(super) struct Cell {
    pub(super) label: String,
    pub(super) text: String,
    pub(super) class: &'static str,
    pub(super) href: String,
}

pub(super) fn label(field: &Field) -> String {
    match field.name.as_str() {
        "latency_ms" => "Latency p99, ms".into(),
        _ => field.label().replace(" per second", "/s"),
    }
}

/// A number with at most two decimals, and commas between thousands.
pub(super) fn format_number(value: f64) -> String {
    let text = format!("{:.2}", value.abs());
    let (integer_part, fraction) = text.split_at(text.len() - 3);
    let groups: Vec<_> = integer_part.as_bytes().rchunks(3).rev().map(String::from_utf8_lossy).collect();
    format!(
        "{}{}{}",
        if value < 0.0 { "-" } else { "" },
        groups.join(","),
        fraction.trim_end_matches('0').trim_end_matches('.')
    )
}

fn badge_class(text: &str) -> &'static str {
    match text {
        "active" | "online" | "chat" | "ready" | "healthy" | "valid" | "done" | "connected" | "working"
        | "delivered" => "badge good",
        "away" | "xa" | "detached" | "leaving" | "changing" | "expiring" | "warn" | "started" | "file"
        | "connecting" => "badge caution",
        "locked" | "dnd" | "unreachable" | "not ready" | "degraded" | "expired" | "error" | "outcast" | "failing" => {
            "badge bad"
        }
        "database" | "inherited" | "administrator" | "owner" => "badge accent",
        _ if text.starts_with("failed") => "failed",
        _ => "badge",
    }
}

pub(super) fn cell(field: &Field, value: &Value) -> Cell {
    let (mut text, mut href) = (text_of(value), String::new());
    let class = match (field.format.as_str(), field.kind, field.name.as_str()) {
        (_, Kind::Number, _) if text.is_empty() => "number",
        _ if text.is_empty() => "",
        (format @ ("account" | "room" | "session"), ..) => {
            href = url(&format!("/{}", format.replace("account", "user")), [(format, &text)]);
            ""
        }
        ("date-time", ..) => {
            text = format!("{} UTC", text.get(..19).unwrap_or(&text).replace('T', " "));
            "time"
        }
        ("bytes", ..) => {
            text = bytesize::ByteSize(value.as_u64().unwrap_or(0)).to_string();
            "number"
        }
        ("secret", ..) => "secret",
        ("xml" | "json", ..) | (.., "key" | "id" | "command") => "code",
        (_, Kind::Number, _) => {
            text = format_number(value.as_f64().unwrap_or(0.0));
            "number"
        }
        (_, Kind::Flag, _) => {
            text = if value == true { "Yes" } else { "No" }.into();
            ""
        }
        (
            ..,
            "status" | "presence" | "source" | "level" | "outcome" | "role" | "affiliation" | "subscription"
            | "direction",
        ) => badge_class(&text),
        (.., "description") => "note",
        _ => "",
    };
    Cell { label: label(field), text, class, href }
}

#[cfg(test)]
mod tests {
    #[test]
    fn numbers_are_grouped_and_rounded() {
        assert_eq!(
            [0.0, 0.25, -5.0, 1000.5, 1234567.0].map(super::format_number),
            ["0", "0.25", "-5", "1,000.5", "1,234,567"]
        );
    }
}
