//! Limits repeated warnings and errors for all log outputs, so that no call site needs a rate limit of its own.
//!
//! In each interval a call site logs up to [`LINES_PER_SITE_MAX`] different lines, each of them once and without delay.
//! The other lines are counted. At the end of the interval, the last of them is logged with the count.

use std::cell::Cell;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tracing::callsite::Identifier;
use tracing::subscriber::Interest;
use tracing::{Event, Level, Metadata};
use tracing_subscriber::Registry;
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::layer::{Context, Filter};

use super::warnings::event_text;

const INTERVAL: Duration = Duration::from_secs(60);
const LINES_PER_SITE_MAX: usize = 10;

thread_local! {
    /// The first output's decision about the current event.
    static IS_ADMITTED: Cell<bool> = const { Cell::new(true) };
}

/// The lines that one call site has logged and suppressed in this interval.
#[derive(Debug, Default)]
struct Site {
    logged: Vec<String>,
    suppressed: u64,
    last_suppressed: Option<(&'static Metadata<'static>, String)>,
}

/// The call sites that have logged in this interval. Clones share them.
#[derive(Clone, Debug, Default)]
pub(super) struct RepeatLimiter(Arc<Mutex<HashMap<Identifier, Site>>>);

impl RepeatLimiter {
    /// Records the event, and returns whether it may be logged.
    fn admit(&self, event: &Event<'_>) -> bool {
        let text = event_text(event);
        let mut sites = self.0.lock();
        let site = sites.entry(event.metadata().callsite()).or_default();
        let is_admitted = site.logged.len() < LINES_PER_SITE_MAX && !site.logged.contains(&text);
        if is_admitted {
            site.logged.push(text);
        } else {
            site.suppressed += 1;
            site.last_suppressed = Some((event.metadata(), text));
        }
        is_admitted
    }

    /// Logs the counts, and starts a new interval.
    pub(super) fn flush(&self) {
        let sites = std::mem::take(&mut *self.0.lock());
        for Site { suppressed, last_suppressed, .. } in sites.into_values() {
            let Some((metadata, text)) = last_suppressed else { continue };
            if *metadata.level() == Level::ERROR {
                tracing::error!(suppressed, source = metadata.target(), "{text}");
            } else {
                tracing::warn!(suppressed, source = metadata.target(), "{text}");
            }
        }
    }

    pub(super) async fn flush_periodically(self) {
        loop {
            tokio::time::sleep(INTERVAL).await;
            self.flush();
        }
    }
}

/// Applies the limit to one log output. Each output has its own filter, because a global filter that rejects an event
/// would leave the per-layer filters of `tracing-subscriber` in a stale state.
pub(super) enum RepeatFilter {
    /// The first output asks the limiter.
    Decide(RepeatLimiter),
    /// Later outputs follow the first, so that an event counts once.
    Follow,
}

impl Filter<Registry> for RepeatFilter {
    fn enabled(&self, _: &Metadata<'_>, _: &Context<'_, Registry>) -> bool {
        true
    }

    /// Answers `sometimes` for warnings and errors. `tracing-subscriber` lets `event_enabled` reject an event only
    /// after a call to `enabled`, and `Interest::always` would skip that call.
    fn callsite_enabled(&self, metadata: &'static Metadata<'static>) -> Interest {
        if *metadata.level() > Level::WARN { Interest::always() } else { Interest::sometimes() }
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(LevelFilter::TRACE)
    }

    fn event_enabled(&self, event: &Event<'_>, _: &Context<'_, Registry>) -> bool {
        let is_less_severe_than_warning = *event.metadata().level() > Level::WARN;
        // The lines with the counts come from this module, and must not be suppressed themselves.
        if is_less_severe_than_warning || event.metadata().target() == module_path!() {
            return true;
        }
        if let Self::Decide(limiter) = self {
            IS_ADMITTED.set(limiter.admit(event));
        }
        IS_ADMITTED.get()
    }
}

#[cfg(test)]
mod tests {
    use tracing_subscriber::Layer;
    use tracing_subscriber::layer::SubscriberExt;

    use super::*;

    #[derive(Clone, Default)]
    struct Lines(Arc<Mutex<Vec<String>>>);

    impl Layer<Registry> for Lines {
        fn on_event(&self, event: &Event<'_>, _: Context<'_, Registry>) {
            self.0.lock().push(event_text(event));
        }
    }

    #[test]
    fn first_warning_is_logged_at_once_and_repeats_are_counted() {
        let limiter = RepeatLimiter::default();
        let first = Lines::default();
        let second = Lines::default();
        let layers = vec![
            first.clone().with_filter(RepeatFilter::Decide(limiter.clone())),
            second.clone().with_filter(RepeatFilter::Follow),
        ];
        let warn = |number: u64| tracing::warn!(number, "failed");
        tracing::subscriber::with_default(tracing_subscriber::registry().with(layers), || {
            (0..100).for_each(|_| warn(0));
            assert_eq!(*first.0.lock(), ["failed number=0"]);
            (1..=100).for_each(warn);
            limiter.flush();
            warn(0);
        });
        let lines = first.0.lock().clone();
        assert_eq!(lines.len(), LINES_PER_SITE_MAX + 2);
        assert!(lines[LINES_PER_SITE_MAX].starts_with("failed number=100 suppressed=190"), "{lines:?}");
        assert_eq!(lines, *second.0.lock());
    }
}
