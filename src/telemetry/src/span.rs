//! Lightweight spans, each of which times one step of a trace.

use smallvec::SmallVec;

use crate::{Trace, now_unix_micros, tracer};

/// A span in progress. The default value belongs to no trace. A span that is dropped without [`Span::end`] is not
/// exported.
#[derive(Clone, Copy, Debug, Default)]
pub struct Span {
    /// The context for this span's children.
    pub(crate) trace: Trace,
    /// The parent's span number within the trace. `None` for the root span.
    pub(crate) parent: Option<u32>,
    /// The start time, in microseconds since 1970. Zero if the span is not being recorded.
    pub(crate) start_micros: u64,
}

/// The value of a span's attribute. Text is static, so that no address or message body can get into a span.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AttributeValue {
    /// A name from a fixed set.
    Text(&'static str),
    /// A number.
    Number(u64),
}

/// A span for the exporter. Times are in microseconds since 1970.
#[derive(Clone, Debug)]
pub struct FinishedSpan {
    /// The trace's id.
    pub trace_id: u128,
    /// The span's id.
    pub span_id: u64,
    /// The parent's id, unless this is the root span.
    pub parent_id: Option<u64>,
    /// The span's name.
    pub name: &'static str,
    /// The span's start time.
    pub start_micros: u64,
    /// The span's end time.
    pub end_micros: u64,
    /// The error condition, if the step failed.
    pub error: Option<&'static str>,
    /// The span's attributes, including `vesta.sampling.reason`.
    pub attributes: SmallVec<[(&'static str, AttributeValue); 4]>,
}

impl Span {
    /// Returns the trace's root span, whose start time is the trace's.
    pub fn root(trace: Trace) -> Self {
        Self { trace: Trace { span_number: 0, ..trace }, parent: None, start_micros: trace.start_micros }
    }

    /// Begins a child of the trace's current span. A node that exports no spans passes the context on unchanged.
    pub fn child_of(trace: Trace) -> Self {
        if !trace.is_some() || tracer().is_none() {
            return Self { trace, parent: None, start_micros: 0 };
        }
        Self {
            trace: Trace { span_number: fastrand::u32(1..), ..trace },
            parent: Some(trace.span_number),
            start_micros: now_unix_micros(),
        }
    }

    /// The context for this span's children.
    pub fn trace(&self) -> Trace {
        self.trace
    }

    /// Ends the span. Exports it if its trace is sampled or has become slow, or if `error` is set.
    pub fn end(self, name: &'static str, error: Option<&'static str>, attributes: &[(&'static str, AttributeValue)]) {
        let is_recording = self.start_micros != 0;
        if is_recording && let Some(tracer) = tracer() {
            tracer.finish_span(self, now_unix_micros(), (name, error), attributes);
        }
    }
}
