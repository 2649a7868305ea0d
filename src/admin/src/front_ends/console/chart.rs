//! Draws a time series for `parts/chart.html`. The axes' labels are HTML, so that they follow the viewer's language and
//! zone. The style sheet sets the colours.

use minijinja::Value;
use plotters::prelude::*;
use vesta_xmpp::payload::date_time::DateTime;

use crate::support::pages::{template_error, to_value};
use crate::types::{DAY_MS, Time};

const SIZE_PIXELS: (u32, u32) = (1200, 340);
const DOT_RADIUS_PIXELS: i32 = 7;
/// The line breaks where samples are missing for more than this part of a time range.
const GAP_MIN: f64 = 0.025;

/// The template function `chart`. `rows` are ordered newest first, and have a `time` or a `day`. The x axis covers the
/// last `seconds` up to the newest row, or else all rows.
pub(super) fn chart(rows: Vec<Value>, field: &str, seconds: Option<u32>) -> Result<Value, minijinja::Error> {
    let samples = Vec::from_iter(rows.into_iter().rev().filter_map(|row| sample(&row, field)));
    let oldest = samples.first().map_or(0, |(time, _)| *time);
    let end = samples.last().map_or(0, |(time, _)| *time);
    let length_ms = match seconds {
        Some(seconds) => u64::from(seconds.max(1)) * 1000,
        None => end.saturating_sub(oldest).max(DAY_MS),
    };
    let start = end.saturating_sub(length_ms);
    let peak = samples.iter().map(|(_, value)| *value).fold(0.0, f64::max);
    let top = axis_maximum(peak);
    // Scales a sample to coordinates between 0 and 1.
    let position = |(time, value): &(u64, f64)| (time.saturating_sub(start) as f64 / length_ms as f64, value / top);
    let points = Vec::from_iter(samples.iter().map(position));
    // No gap exceeds the whole width of 1.0, so a chart of all rows has an unbroken line.
    let gap = if seconds.is_some() { GAP_MIN } else { 1.0 };
    let svg = draw(&points, gap)
        .map_err(|cause| template_error(failure!(Unavailable, "page-failed", "cannot draw a chart: {cause}", cause)))?;
    Ok(Value::from_pairs([
        // The markup contains only numbers.
        ("svg", Value::from_safe_string(svg)),
        ("samples", serde_json::json!(samples).to_string().into()),
        ("times", to_value(&[start, start + length_ms / 2, end].map(Time))),
        ("values", to_value(&[top as u64, top as u64 / 2, 0])),
    ]))
}

/// A row's time, in milliseconds since the epoch, and its value of `field`.
fn sample(row: &Value, field: &str) -> Option<(u64, f64)> {
    let day = row.get_attr("day").ok()?.as_str().map(|day| format!("{day}T00:00:00Z"));
    let time = day.or_else(|| row.get_attr("time").ok().map(|time| time.to_string()))?;
    let time_ms: u64 = DateTime::parse(&time)?.0.try_into().ok()?;
    let value = f64::try_from(row.get_attr(field).ok()?).ok()?;
    Some((time_ms, value))
}

/// A round, even number above `peak`.
fn axis_maximum(peak: f64) -> f64 {
    let step = 2.0 * 10f64.powf(peak.max(1.0).log10().floor());
    ((peak / step).floor() + 1.0) * step
}

/// Draws points whose coordinates are between 0 and 1. The line breaks between points that are more than `gap` apart.
fn draw(points: &[(f64, f64)], gap: f64) -> Result<String, DrawingAreaErrorKind<std::io::Error>> {
    let mut svg = String::new();
    {
        let area = SVGBackend::with_string(&mut svg, SIZE_PIXELS).into_drawing_area();
        let mut chart = ChartBuilder::on(&area).build_cartesian_2d(0.0..1.0, 0.0..1.0)?;
        for run in points.chunk_by(|(earlier_x, _), (later_x, _)| later_x - earlier_x <= gap) {
            chart.draw_series(AreaSeries::new(run.to_vec(), 0.0, BLACK.mix(0.12)).border_style(BLACK))?;
            // A dot marks the end of each unbroken line.
            chart.draw_series(run.last().map(|point| Circle::new(*point, DOT_RADIUS_PIXELS, BLACK.filled())))?;
        }
        area.present()?;
    }
    Ok(svg)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_samples_break_the_line() {
        let lines = |points: &[(f64, f64)]| draw(points, GAP_MIN).unwrap().matches("<polyline").count();
        assert_eq!([lines(&[]), lines(&[(0.0, 0.5), (0.01, 0.5), (0.99, 0.5), (1.0, 0.5)])], [0, 2]);
    }

    #[test]
    fn the_axis_ends_at_a_round_number_above_the_peak() {
        assert_eq!([0.0, 2.0, 9.5, 51_000.0].map(axis_maximum), [2.0, 4.0, 10.0, 60_000.0]);
    }
}
