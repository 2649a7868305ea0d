//! Metrics with labels, whose series exist at 0 before their first event.
//!
//! `rate()` needs two samples, so it misses the event that creates a series. `clippy.toml` therefore bans
//! prometheus-client's `Family`, which starts empty.
#![allow(clippy::disallowed_types, reason = "this file wraps the banned type")]

use std::fmt;
use std::hash::Hash;
use std::ops::Deref;

use prometheus_client::encoding::{EncodeLabelSet, EncodeMetric, MetricEncoder};
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::{MetricType, TypedMetric, family};

/// The labels of a [`Family`]. [`label_set!`](crate::label_set) implements it.
pub trait LabelSet: Clone + Eq + Hash + EncodeLabelSet {
    /// The series that exist from start-up. Those that depend on the configuration are added with [`Family::declare`].
    fn initial() -> Vec<Self>;
}

/// Defines label sets. Each field lists its values, and a [`Family`] starts with every combination of them.
///
/// ```
/// vesta_telemetry::label_set! {
///     struct TransferLabels {
///         direction: &'static str = ["in", "out"],
///         result: &'static str = ["success", "failure"],
///     }
/// }
/// assert_eq!(<TransferLabels as vesta_telemetry::LabelSet>::initial().len(), 4);
/// ```
#[macro_export]
macro_rules! label_set {
    // `@for_each` runs `$body` for every combination of values, by nesting one `for` loop per label.
    (@for_each $body:block) => { $body };
    (@for_each $body:block $label:ident: $type:ty = $values:expr, $($rest:tt)*) => {
        for $label in &Vec::<$type>::from_iter($values) {
            $crate::label_set!(@for_each $body $($rest)*)
        }
    };
    // The public form: defines each struct, and implements `LabelSet` for it.
    ($($(#[$attribute:meta])* $visibility:vis struct $name:ident { $($label:ident: $type:ty = $values:expr),+ $(,)? })+) => {$(
        $(#[$attribute])*
        #[derive(Clone, Debug, PartialEq, Eq, Hash, prometheus_client::encoding::EncodeLabelSet)]
        #[allow(missing_docs, reason = "each field is the label of that name")]
        $visibility struct $name {
            $($visibility $label: $type),+
        }

        impl $crate::LabelSet for $name {
            fn initial() -> Vec<Self> {
                let mut all = Vec::new();
                $crate::label_set!(@for_each { all.push(Self { $($label: Clone::clone($label)),+ }) } $($label: $type = $values,)+);
                all
            }
        }
    )+};
}

/// The initial values of a label that the configuration decides, such as a webhook's name. Pass each one to
/// [`Family::declare`].
pub const fn configured<T>() -> [T; 0] {
    []
}

/// Gauges with labels. A gauge needs no earlier sample, so its series may appear at any time.
pub type GaugeFamily<L> = family::Family<L, Gauge>;

/// One metric of the type `M` per label set. Clones share the series.
#[derive(Clone, Debug)]
pub struct Family<L, M>(family::Family<L, M>);

impl<L: LabelSet, M: Default> Default for Family<L, M> {
    fn default() -> Self {
        Self::new_with_constructor(M::default)
    }
}

impl<L: LabelSet, M> Family<L, M> {
    /// A family with the series of [`LabelSet::initial`], each built by `constructor`.
    pub fn new_with_constructor(constructor: fn() -> M) -> Self {
        let family = Self(family::Family::new_with_constructor(constructor));
        L::initial().iter().for_each(|labels| family.declare(labels));
        family
    }

    /// Starts a series at 0, unless it exists.
    pub fn declare(&self, labels: &L) {
        drop(self.0.get_or_create(labels));
    }
}

impl<L, M> Deref for Family<L, M> {
    type Target = family::Family<L, M>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl<L: LabelSet, M: EncodeMetric + TypedMetric> EncodeMetric for Family<L, M> {
    fn encode(&self, encoder: MetricEncoder<'_>) -> fmt::Result {
        self.0.encode(encoder)
    }

    fn metric_type(&self) -> MetricType {
        M::TYPE
    }

    fn is_empty(&self) -> bool {
        EncodeMetric::is_empty(&self.0)
    }
}
