//! The median, minimum and maximum of a figure over several runs. Three runs are too few for a meaningful standard
//! deviation.

/// A summary of one figure over several runs.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct MedianAndRange {
    /// The middle value, or the mean of the two middle values.
    pub median: f64,
    /// The smallest value.
    pub min: f64,
    /// The largest value.
    pub max: f64,
    /// The number of values.
    pub count: usize,
}

impl MedianAndRange {
    /// Summarizes `values`, which may be in any order. Returns `None` if there is no finite value.
    pub fn from_values(values: impl IntoIterator<Item = f64>) -> Option<Self> {
        let mut values: Vec<f64> = values.into_iter().filter(|value| value.is_finite()).collect();
        values.sort_by(f64::total_cmp);
        let min = *values.first()?;
        let max = *values.last()?;
        let middle = values.len() / 2;
        let median = match values.len() % 2 {
            1 => values[middle],
            _ => f64::midpoint(values[middle - 1], values[middle]),
        };
        Some(Self { median, min, max, count: values.len() })
    }

    /// The range: maximum minus minimum.
    pub fn range_width(&self) -> f64 {
        self.max - self.min
    }

    /// Whether the medians differ by more than the range of either side. `None` if a side has only one run, which gives
    /// no range.
    pub fn differs_from(&self, other: &MedianAndRange) -> Option<bool> {
        if self.count <= 1 || other.count <= 1 {
            return None;
        }
        let difference = (self.median - other.median).abs();
        let widest_range = self.range_width().max(other.range_width());
        Some(difference > widest_range)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn median_min_and_max_are_computed() {
        assert_eq!(
            MedianAndRange::from_values([3.0, 1.0, 2.0]),
            Some(MedianAndRange { median: 2.0, min: 1.0, max: 3.0, count: 3 })
        );
        assert_eq!(MedianAndRange::from_values([4.0, 1.0, 3.0, 2.0]).map(|spread| spread.median), Some(2.5));
        assert_eq!(
            MedianAndRange::from_values([7.0]),
            Some(MedianAndRange { median: 7.0, min: 7.0, max: 7.0, count: 1 })
        );
        assert_eq!(MedianAndRange::from_values([f64::NAN]), None);
    }

    #[test]
    fn medians_differ_only_if_their_gap_exceeds_both_ranges() {
        let spread = |values: &[f64]| MedianAndRange::from_values(values.iter().copied()).expect("values");
        assert_eq!(spread(&[1.0, 2.0, 3.0]).differs_from(&spread(&[4.5, 5.0, 4.8])), Some(true));
        assert_eq!(spread(&[1.0, 2.0, 3.0]).differs_from(&spread(&[3.5, 3.9, 3.7])), Some(false));
        assert_eq!(spread(&[1.0]).differs_from(&spread(&[9.0, 9.1])), None);
    }
}
