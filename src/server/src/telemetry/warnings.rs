//! Keeps the process's last warnings and errors for the console, and passes informational lines to their own buffer.

use std::collections::VecDeque;

use parking_lot::Mutex;
use tracing::{Event, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::fmt::FormatFields;
use tracing_subscriber::fmt::format::{DefaultFields, Writer};
use tracing_subscriber::layer::Context;
use vesta_admin::nodes::Warning;
use vesta_admin::types::{Time, now};

const WARNINGS_MAX: usize = 50;
const MESSAGE_CHARS_MAX: usize = 500;

static RECENT_WARNINGS: Mutex<VecDeque<Warning>> = Mutex::new(VecDeque::new());

/// The last warnings, oldest first.
pub fn recent() -> Vec<Warning> {
    RECENT_WARNINGS.lock().iter().cloned().collect()
}

/// An event's message and fields, cut to a bounded length.
pub(super) fn event_text(event: &Event<'_>) -> String {
    let mut text = String::new();
    // If a field cannot be formatted, keep the text written so far.
    let _ = DefaultFields::new().format_fields(Writer::new(&mut text), event);
    text.chars().take(MESSAGE_CHARS_MAX).collect()
}

pub(super) struct WarningRecorder;

impl<S: Subscriber> Layer<S> for WarningRecorder {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let level = event.metadata().level().as_str().to_lowercase();
        let message = event_text(event);
        let line = Warning { time: Time(now()), level, node: String::new(), message };
        if *event.metadata().level() == tracing::Level::INFO {
            return vesta_admin::nodes::process::record_info_line(line);
        }
        let mut recent = RECENT_WARNINGS.lock();
        if recent.len() == WARNINGS_MAX {
            recent.pop_front();
        }
        recent.push_back(line);
    }
}

#[cfg(test)]
mod tests {
    use tracing_subscriber::layer::SubscriberExt;
    use vesta_admin::nodes::process::Process;

    use super::*;

    #[test]
    fn log_buffers_are_bounded() {
        tracing::subscriber::with_default(tracing_subscriber::registry().with(WarningRecorder), || {
            for _ in 0..60 {
                tracing::warn!("{}", "ü".repeat(600));
                tracing::info!("routine");
            }
        });
        assert_eq!(recent().len(), 50);
        assert_eq!(recent().iter().map(|it| it.message.chars().count()).max(), Some(500));
        let process = serde_json::json!(Process::current(Time(0)));
        assert_eq!(process["info_lines"].as_array().map(Vec::len), Some(50));
    }
}
