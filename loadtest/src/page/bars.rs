//! Horizontal bar charts as SVG, with a whisker from minimum to maximum on each bar.

use std::fmt::{self, Display};

use super::chart::{WIDTH, colour_class};
use super::html::Escaped;
use super::scale::Scale;
use crate::runs::{MedianAndRange, figure};

/// Height of a bar with its label above.
const ROW_HEIGHT: f64 = 46.0;
/// The horizontal range of the bars. Each value is printed to the right of its bar.
const X_RANGE: (f64, f64) = (2.0, 332.0);

/// A bar chart.
pub struct BarChart {
    /// The chart's subject and unit.
    pub caption: String,
    /// The bars, from top to bottom.
    pub bars: Vec<Bar>,
}

/// One bar of a chart.
pub struct Bar {
    /// The label of the series.
    pub label: String,
    /// Selects the colour: the index of the bar's label among all series labels of the page.
    pub colour_index: usize,
    /// The bar's value, with its minimum and maximum.
    pub value: MedianAndRange,
}

impl Display for BarChart {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let greatest = self.bars.iter().map(|bar| bar.value.max).fold(0.0, f64::max);
        let scale = Scale::from_zero_exact(greatest, X_RANGE);
        let height = ROW_HEIGHT * self.bars.len() as f64;
        let values = self.bars.iter().map(|bar| format!("{}: {}", bar.label, figure::format(bar.value.median)));
        let description = format!("{}. {}", self.caption, values.collect::<Vec<_>>().join(", "));
        writeln!(out, "<figure><figcaption>{}</figcaption>", Escaped(&self.caption))?;
        writeln!(out, "<svg viewBox=\"0 0 {WIDTH} {height}\" role=\"img\"><title>{}</title>", Escaped(description))?;
        for (row, bar) in self.bars.iter().enumerate() {
            bar.write(out, &scale, row as f64 * ROW_HEIGHT)?;
        }
        writeln!(out, "</svg></figure>")
    }
}

impl Bar {
    /// Writes the label, the bar, its whisker and its value into the row that starts at the y coordinate `top`.
    fn write(&self, out: &mut fmt::Formatter<'_>, scale: &Scale, top: f64) -> fmt::Result {
        let left = scale.coordinate(0.0);
        let label_y = top + 14.0;
        writeln!(out, "<text x=\"{left}\" y=\"{label_y}\">{}</text>", Escaped(&self.label))?;

        let bar_y = top + 20.0;
        // A zero-length bar stays visible.
        let width = (scale.coordinate(self.value.median) - left).max(1.0);
        let class = colour_class(self.colour_index);
        writeln!(
            out,
            "<rect class=\"{class}\" x=\"{left}\" y=\"{bar_y}\" width=\"{width:.1}\" height=\"18\" rx=\"2\"/>"
        )?;

        let min_x = scale.coordinate(self.value.min);
        let max_x = scale.coordinate(self.value.max);
        let middle = top + 29.0;
        if max_x > min_x {
            writeln!(
                out,
                "<line class=\"whisker\" x1=\"{min_x:.1}\" y1=\"{middle}\" x2=\"{max_x:.1}\" y2=\"{middle}\"/>"
            )?;
        }

        let value_x = max_x.max(left + width) + 6.0;
        let value_y = middle + 4.5;
        let value = figure::format(self.value.median);
        writeln!(out, "<text class=\"value\" x=\"{value_x:.1}\" y=\"{value_y}\">{}</text>", Escaped(value))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bars_are_as_long_as_their_values_and_carry_them_as_text() {
        let bar = |label: &str, values: &[f64]| {
            let value = MedianAndRange::from_values(values.iter().copied()).expect("values");
            Bar { label: label.into(), colour_index: 0, value }
        };
        let bars = vec![bar("vesta", &[1.0]), bar("R&D", &[3.0, 4.0, 5.0])];
        let svg = BarChart { caption: "CPU".into(), bars }.to_string();
        // A bar for the value 5 would have the full width of 330 SVG units.
        assert!(svg.contains(r#"width="66.0""#) && svg.contains(r#"width="264.0""#), "{svg}");
        assert_eq!(svg.matches("whisker").count(), 1, "one run has no spread: {svg}");
        assert!(svg.contains("<title>CPU. vesta: 1, R&amp;D: 4</title>"), "{svg}");
    }
}
