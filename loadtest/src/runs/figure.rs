//! The titles, ordering and number formats of figures.

use serde_json::Value;

/// The server's CPU time, which is the figure that varies least between machines.
pub const SERVER_CPU_FIGURE: &str = "server_cpu_seconds_per_100_000";

/// The headline figures, each with its short title for a narrow table.
const HEADLINE_FIGURES: [(&str, &str); 18] = [
    (SERVER_CPU_FIGURE, "CPU s per 100,000"),
    ("own_cpu_seconds_per_100_000", "of the load"),
    ("server_context_switches_per_event", "switches each"),
    ("p50_ms", "p50 ms"),
    ("p99_ms", "p99 ms"),
    ("p99_9_ms", "p99.9 ms"),
    ("acknowledged_p50_ms", "p50 ms acknowledged"),
    ("acknowledged_p99_ms", "p99 ms acknowledged"),
    ("start_p50_ms", "p50 ms at the start"),
    ("middle_p50_ms", "p50 ms in the middle"),
    ("end_p50_ms", "p50 ms at the end"),
    ("message_p50_ms", "p50 ms of messages"),
    ("message_p99_ms", "p99 ms of messages"),
    ("join_cpu_ms", "CPU ms per join"),
    ("statements_per_event", "SQL statements each"),
    ("bytes_per_session", "bytes per session"),
    ("idle_cpu_percent", "idle CPU %"),
    ("lost", "lost"),
];

/// The figures that are shown only if non-zero: failures and bytes written.
const FIGURES_SHOWN_IF_NONZERO: [&str; 10] = [
    "disk_written_bytes_per_event",
    "doubled",
    "overtaken",
    "disordered",
    "refused",
    "unsent",
    "unacknowledged",
    "not_resumed",
    "sessions_lost",
    "contacts_unseen",
];

/// Whether a figure belongs in a scenario's first table. The other figures are details.
pub fn is_headline(name: &str) -> bool {
    let is_listed = HEADLINE_FIGURES.iter().any(|(known, _)| *known == name);
    let is_resource_usage = ["own_", "server_", "idle_"].iter().any(|prefix| name.starts_with(prefix));
    let is_throughput = name.ends_with("_per_second") && !is_resource_usage;
    is_listed || is_throughput
}

/// Whether a figure also belongs in the first table when it is non-zero.
pub fn is_shown_if_nonzero(name: &str) -> bool {
    FIGURES_SHOWN_IF_NONZERO.contains(&name)
}

/// Formats a figure's title and value. Memory is shown in GiB.
pub fn format_with_title(name: &str, value: &Value) -> String {
    const GIB: f64 = (1 << 30) as f64;
    match (name, value) {
        (_, Value::String(text)) => format!("{} {text}", title(name)),
        ("memory_bytes", value) => format!("memory {} GiB", format(value.as_f64().unwrap_or_default() / GIB)),
        (_, other) => format!("{} {other}", title(name)),
    }
}

/// The human-readable title of a figure.
pub fn title(name: &str) -> String {
    match HEADLINE_FIGURES.iter().find(|(known, _)| *known == name) {
        Some((_, title)) => (*title).to_owned(),
        None => name.replace("100_000", "100,000").replace('_', " "),
    }
}

/// Formats a value with three significant digits and thousands separators: `19,700`, `8.5`, `0.07`.
pub fn format(value: f64) -> String {
    let decimals = match value.abs() {
        0.0..1.0 => 3,
        1.0..10.0 => 2,
        10.0..100.0 => 1,
        _ => 0,
    };
    let text = format!("{value:.decimals$}");
    match text.split_once('.') {
        None => group_thousands(&text),
        Some((whole, fraction)) => match fraction.trim_end_matches('0') {
            "" => whole.to_owned(),
            rest => format!("{whole}.{rest}"),
        },
    }
}

/// Formats a value compactly for a chart's axis: `20 k`, `1.5 M`.
pub fn format_compact(value: f64) -> String {
    match value.abs() {
        1e6.. => format!("{} M", format(value / 1e6)),
        1e4.. => format!("{} k", format(value / 1e3)),
        _ => format(value),
    }
}

/// Inserts thousands separators into an integer.
fn group_thousands(integer: &str) -> String {
    let (sign, digits) = match integer.strip_prefix('-') {
        Some(digits) => ("-", digits),
        None => ("", integer),
    };
    let mut out = sign.to_owned();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            out.push(',');
        }
        out.push(digit);
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_formatted_with_three_significant_digits() {
        let values = [0.0, 0.0704, 8.5, 14.38, 168.4, 19_700.0, 1_234_567.8, -13.84, -1234.0, 100_000.0];
        let texts = ["0", "0.07", "8.5", "14.4", "168", "19,700", "1,234,568", "-13.8", "-1,234", "100,000"];
        assert_eq!(values.map(format), texts);
        assert_eq!([0.5, 5000.0, 20_000.0, 1.5e6].map(format_compact), ["0.5", "5,000", "20 k", "1.5 M"]);
    }

    #[test]
    fn metrics_have_human_readable_titles() {
        assert_eq!(title(SERVER_CPU_FIGURE), "CPU s per 100,000");
        assert_eq!(title("disk_bytes_per_100_000"), "disk bytes per 100,000");
        assert!(is_headline("messages_per_second") && is_headline("lost") && !is_headline("seconds"));
        assert_eq!(format_with_title("memory_bytes", &(3_u64 << 29).into()), "memory 1.5 GiB");
    }
}
