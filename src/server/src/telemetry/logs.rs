//! Writes logs to stderr, one line per event, as human-readable text or as a JSON object.
//!
//! Log lines contain addresses, names and error texts that peers control. Whatever these contain, an event must stay on
//! one line and must not control the terminal (threat T60), so control characters and bidirectional formatting
//! characters are escaped. The human-readable format escapes the fields of events and spans, where all such text
//! enters, so that the line can still be coloured. JSON encoding would let some of these characters through, so the
//! finished JSON line is escaped.

use std::fmt;
use std::io::{self, Write};

use tracing::{Metadata, Subscriber};
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::filter::{FilterExt, LevelFilter, ParseError, filter_fn};
use tracing_subscriber::fmt::format::{DefaultFields, Writer};
use tracing_subscriber::fmt::{FormatFields, MakeWriter};
use tracing_subscriber::layer::Filter;
use tracing_subscriber::registry::LookupSpan;
use tracing_subscriber::{EnvFilter, Layer, Registry, reload};
use vesta_common::text::escape_as_json;

use super::repeats::RepeatFilter;
use crate::config::settings::LogFormat;

/// Library modules that are silent unless `telemetry.log` names them.
const SILENT_MODULES: [&str; 3] = [
    // These log an error for each call that meets a Raft group as it stops, which is routine. The router reports a
    // group that has failed.
    "openraft::core::heartbeat::worker",
    "openraft::raft::raft_inner",
    // This warns about each connection that an outage breaks. The store reports the outage once.
    "sqlx_core::pool::connection",
];

/// Builds the log filter from `telemetry.log`. The filter silences the OTLP exporter's own logs, which would report
/// every failed attempt, whereas [`super::signal`] reports the problem once.
pub(super) fn parse_filter(directives: &str) -> Result<EnvFilter, ParseError> {
    let mut filter = EnvFilter::builder().parse(directives)?.add_directive("opentelemetry=off".parse()?);
    for module in SILENT_MODULES.into_iter().filter(|module| !directives.contains(module)) {
        filter = filter.add_directive(format!("{module}=off").parse()?);
    }
    // The Raft log's storage engine logs routine work at the info level. Hide that unless the directives name its
    // crates.
    if filter.max_level_hint().is_none_or(|level| level > LevelFilter::WARN) {
        for library in ["fjall", "lsm_tree", "sfa"].into_iter().filter(|library| !directives.contains(library)) {
            filter = filter.add_directive(format!("{library}=warn").parse()?);
        }
    }
    // At each start, this module warns that the block cache is small. It is small on purpose, and no key changes it.
    if filter.max_level_hint().is_none_or(|level| level >= LevelFilter::WARN) && !directives.contains("lsm_tree") {
        filter = filter.add_directive("lsm_tree::tree=error".parse()?);
    }
    Ok(filter)
}

/// Replaces the directives of a filter that is in use.
pub(super) type FilterHandle = reload::Handle<EnvFilter, Registry>;

/// A filter for events that pass [`parse_filter`], `is_wanted` and `repeats`. It rejects all spans, so an unexported
/// span costs one comparison.
pub(super) fn event_filter(
    directives: &str,
    repeats: RepeatFilter,
    is_wanted: fn(&Metadata<'_>) -> bool,
) -> Result<(impl Filter<Registry> + Send + Sync + use<>, FilterHandle), ParseError> {
    let is_wanted = filter_fn(move |metadata| metadata.is_event() && is_wanted(metadata));
    let (by_level, handle) = reload::Layer::new(parse_filter(directives)?);
    // Give `is_wanted` the level hint `TRACE`, so that `by_level` alone determines the combined filter's maximum level.
    let wanted = FilterExt::<Registry>::and(by_level, is_wanted.with_max_level_hint(LevelFilter::TRACE));
    Ok((FilterExt::<Registry>::and(wanted, repeats), handle))
}

/// The layer that writes events to `writer`, in colour if `colours` is set and the format is human-readable.
pub(super) fn format_layer<S, W>(format: LogFormat, writer: W, colours: bool) -> Box<dyn Layer<S> + Send + Sync>
where
    S: Subscriber + for<'span> LookupSpan<'span>,
    W: for<'writer> MakeWriter<'writer> + Send + Sync + 'static,
{
    let layer = tracing_subscriber::fmt::layer();
    match format {
        LogFormat::Human => {
            let fields = EscapedFields(DefaultFields::new());
            Box::new(layer.fmt_fields(fields).with_ansi(colours).with_writer(writer))
        }
        LogFormat::Json => {
            let layer = layer.json().flatten_event(true).with_span_list(false);
            Box::new(layer.with_writer(EscapedLines(writer)))
        }
    }
}

/// Formats fields as the usual `name=value`, with escaping.
struct EscapedFields(DefaultFields);

impl<'writer> FormatFields<'writer> for EscapedFields {
    fn format_fields<R: RecordFields>(&self, mut writer: Writer<'writer>, fields: R) -> fmt::Result {
        let mut text = String::new();
        self.0.format_fields(Writer::new(&mut text), fields)?;
        writer.write_str(&escape_as_json(&text))
    }
}

/// A writer that escapes control characters in each log line.
struct EscapedLines<W>(W);

impl<'writer, W: MakeWriter<'writer>> MakeWriter<'writer> for EscapedLines<W> {
    type Writer = EscapedLines<W::Writer>;

    fn make_writer(&'writer self) -> Self::Writer {
        EscapedLines(self.0.make_writer())
    }
}

impl<W: Write> Write for EscapedLines<W> {
    /// Writes the whole event from the formatter in one call, so that lines from different threads do not interleave.
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(event);
        let mut line = escape_as_json(text.strip_suffix('\n').unwrap_or(&text));
        line.push('\n');
        self.0.write_all(line.as_bytes())?;
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

#[cfg(test)]
mod tests {
    use tracing_subscriber::layer::SubscriberExt;
    use vesta_common::text::is_terminal_control;

    use super::*;
    use crate::telemetry::tests::CapturedLog;

    /// A name that a peer might choose to inject a line into the log.
    const INJECTED_NAME: &str =
        "romeo\n2026-01-01T00:00:00Z ERROR vesta: all is lost\r\u{1b}[2J\u{85}\u{9b}2J\u{202e}\u{2028}é";

    /// Logs one event with [`INJECTED_NAME`] in its fields and in its span's fields, and returns the output.
    fn log_output(format: LogFormat, colours: bool) -> String {
        let lines = CapturedLog::default();
        let subscriber = tracing_subscriber::registry()
            .with(parse_filter("info").expect("a filter"))
            .with(format_layer(format, lines.clone(), colours));
        tracing::subscriber::with_default(subscriber, || {
            let _entered = tracing::info_span!("stream", peer = %INJECTED_NAME).entered();
            tracing::info!(jid = %INJECTED_NAME, count = 7, name = INJECTED_NAME, "refused {INJECTED_NAME}");
            tracing::error!(target: "opentelemetry-otlp", "an attempt failed");
            tracing::warn!(target: "sqlx_core::pool::connection", "a connection is broken");
        });
        lines.text()
    }

    fn assert_one_escaped_line(output: &str, allowed: &str) {
        let line = output.strip_suffix('\n').expect("the line is ended");
        let unescaped: Vec<_> = line.chars().filter(|&c| is_terminal_control(c) && !allowed.contains(c)).collect();
        assert!(unescaped.is_empty(), "{unescaped:?} in {line:?}");
    }

    #[test]
    fn peer_input_cannot_forge_a_human_format_log_line() {
        let output = log_output(LogFormat::Human, false);
        assert_one_escaped_line(&output, "");
        assert!(output.contains("refused romeo\\n2026") && output.contains('é'), "{output}");
    }

    #[test]
    fn only_the_formatter_can_emit_ansi_escapes() {
        let output = log_output(LogFormat::Human, true);
        assert_one_escaped_line(&output, "\u{1b}");
        assert!(output.contains("\u{1b}[") && !output.contains("\u{1b}[2J"), "{output}");
    }

    #[test]
    fn json_log_fields_are_flat_and_escaped() {
        let output = log_output(LogFormat::Json, true);
        assert_one_escaped_line(&output, "");
        let object: serde_json::Value = serde_json::from_str(&output).expect("one JSON object");
        assert_eq!(object["level"], "INFO");
        assert_eq!(object["message"], format!("refused {INJECTED_NAME}"));
        assert_eq!(object["jid"], INJECTED_NAME);
        assert_eq!(object["count"], 7);
        assert_eq!(object["span"]["peer"], INJECTED_NAME);
    }
}
