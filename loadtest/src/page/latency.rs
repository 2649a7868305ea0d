//! Converts latency histograms to percentile curves.

/// A percentile and its latency. The percentile is stored as the negative decimal logarithm of the fraction of slower
/// samples: 1 is the 90th percentile, and 2 is the 99th.
pub type Point = (f64, f64);

/// The percentiles that the axis shows, with their positions.
pub const PERCENTILE_TICKS: [(f64, &str); 5] =
    [(0.301, "50 %"), (1.0, "90 %"), (2.0, "99 %"), (3.0, "99.9 %"), (4.0, "99.99 %")];

/// Points closer than this along the axis are merged.
const POINT_MERGE_DISTANCE: f64 = 0.01;

/// The combined curve of several histograms. Each consists of pairs of a bucket's upper bound and its count, in any
/// order.
pub fn percentile_curve(histograms: impl IntoIterator<Item = Vec<(f64, f64)>>) -> Vec<Point> {
    let mut buckets: Vec<(f64, f64)> = histograms.into_iter().flatten().filter(|(_, count)| *count > 0.0).collect();
    buckets.sort_by(|(left_bound, _), (right_bound, _)| left_bound.total_cmp(right_bound));
    let total: f64 = buckets.iter().map(|(_, count)| count).sum();
    // The curve ends at the percentile above which only one sample lies.
    let end = total.max(1.0).log10();
    let mut points: Vec<Point> = Vec::new();
    let mut counted = 0.0;
    for (upper_bound, count) in buckets {
        // A bucket spans from the cumulative fraction before it to the cumulative fraction that includes it.
        let bucket_start = percentile_position(counted, total);
        counted += count;
        let bucket_end = percentile_position(counted, total).min(end);
        add_point(&mut points, bucket_start, upper_bound);
        add_point(&mut points, bucket_end, upper_bound);
    }
    points
}

/// Appends a point. If it is too close to the last point, only raises that point's latency.
fn add_point(points: &mut Vec<Point>, position: f64, latency: f64) {
    match points.last_mut() {
        Some((last_position, last_latency)) if position - *last_position < POINT_MERGE_DISTANCE => {
            *last_latency = latency.max(*last_latency);
        }
        _ => points.push((position, latency)),
    }
}

/// The position on the axis (see [`Point`]) of the percentile that covers `counted` of `total` samples.
fn percentile_position(counted: f64, total: f64) -> f64 {
    let above = (total - counted) / total;
    if above > 0.0 { -above.log10() } else { f64::INFINITY }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latency_curve_rises_from_min_to_max_over_log_percentiles() {
        let points = percentile_curve([vec![(10.0, 9.0), (1.0, 900.0)], vec![(5.0, 90.0), (100.0, 1.0)]]);
        let rounded: Vec<_> = points.iter().map(|(x, y)| ((x * 10.0).round() / 10.0, *y)).collect();
        assert_eq!(rounded, [(0.0, 1.0), (1.0, 5.0), (2.0, 10.0), (3.0, 100.0)]);
    }

    #[test]
    fn empty_histograms_give_no_curve() {
        assert!(percentile_curve([vec![], vec![(1.0, 0.0)]]).is_empty());
        assert_eq!(percentile_curve([vec![(2.0, 1.0)]]), [(0.0, 2.0)]);
    }
}
