//! Line charts as SVG.

use std::fmt::{self, Display};

use super::html::Escaped;
use super::scale::Scale;

/// The width of charts in SVG units. It is about the pixel width of a narrow screen, so that text stays legible there.
pub const WIDTH: f64 = 400.0;
const HEIGHT: f64 = 230.0;
/// The range of the horizontal axis. It leaves space for tick labels on the left, and for half of the last label on the
/// right.
pub const X_RANGE: (f64, f64) = (44.0, 376.0);
/// The range of the vertical axis. Values grow upwards, while SVG coordinates grow downwards.
pub const Y_RANGE: (f64, f64) = (204.0, 10.0);
/// The number of colours in the style sheet.
const COLOUR_COUNT: usize = 8;

/// A line chart.
pub struct Chart {
    /// The chart's subject and units.
    pub caption: String,
    /// A text alternative for screen readers.
    pub description: String,
    /// The horizontal axis.
    pub x: Axis,
    /// The vertical axis.
    pub y: Axis,
    /// The chart's lines. Lines of the same colour share a legend entry.
    pub lines: Vec<Line>,
}

/// One axis of a chart, with its scale and ticks.
pub struct Axis {
    /// Maps values to coordinates.
    pub scale: Scale,
    /// The ticks: values with their labels.
    pub ticks: Vec<(f64, String)>,
}

/// One data series of a line chart.
pub struct Line {
    /// The label of the series.
    pub label: String,
    /// The index of the line's label among all series labels of the page, so that a series has the same colour in every
    /// chart.
    pub colour_index: usize,
    /// The data points.
    pub points: Vec<(f64, f64)>,
}

/// The CSS class that sets a colour and, for lines, a dash pattern.
pub fn colour_class(colour: usize) -> String {
    format!("c{}", colour % COLOUR_COUNT)
}

impl Display for Chart {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(out, "<figure><figcaption>{}</figcaption>", Escaped(&self.caption))?;
        writeln!(out, "<svg viewBox=\"0 0 {WIDTH} {HEIGHT}\" role=\"img\">")?;
        writeln!(out, "<title>{}</title>", Escaped(format_args!("{}. {}", self.caption, self.description)))?;
        self.write_x_axis(out)?;
        self.write_y_axis(out)?;
        for line in &self.lines {
            self.write_line(out, line)?;
        }
        writeln!(out, "</svg>")?;
        self.write_legend(out)?;
        writeln!(out, "</figure>")
    }
}

impl Chart {
    fn write_x_axis(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (bottom, top) = self.y.scale.range();
        for (value, text) in &self.x.ticks {
            let x = self.x.scale.coordinate(*value);
            writeln!(out, "<line class=\"grid\" x1=\"{x:.1}\" y1=\"{bottom}\" x2=\"{x:.1}\" y2=\"{top}\"/>")?;
            let y = bottom + 18.0;
            writeln!(out, "<text x=\"{x:.1}\" y=\"{y}\" text-anchor=\"middle\">{}</text>", Escaped(text))?;
        }
        Ok(())
    }

    fn write_y_axis(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (left, right) = self.x.scale.range();
        for (value, text) in &self.y.ticks {
            let y = self.y.scale.coordinate(*value);
            writeln!(out, "<line class=\"grid\" x1=\"{left}\" y1=\"{y:.1}\" x2=\"{right}\" y2=\"{y:.1}\"/>")?;
            let x = left - 6.0;
            let baseline = y + 4.0;
            writeln!(out, "<text x=\"{x}\" y=\"{baseline:.1}\" text-anchor=\"end\">{}</text>", Escaped(text))?;
        }
        Ok(())
    }

    fn write_line(&self, out: &mut fmt::Formatter<'_>, line: &Line) -> fmt::Result {
        write!(out, "<polyline class=\"line {}\" points=\"", colour_class(line.colour_index))?;
        for (x, y) in &line.points {
            write!(out, "{:.1},{:.1} ", self.x.scale.coordinate(*x), self.y.scale.coordinate(*y))?;
        }
        writeln!(out, "\"/>")
    }

    fn write_legend(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut previous_colour = None;
        write!(out, "<ul class=\"legend\">")?;
        for line in &self.lines {
            // Consecutive lines of one colour belong to one series, which gets one entry.
            if previous_colour == Some(line.colour_index) {
                continue;
            }
            previous_colour = Some(line.colour_index);
            let swatch = "<line class=\"line\" x1=\"0\" y1=\"4\" x2=\"28\" y2=\"4\"/>";
            let class = colour_class(line.colour_index);
            write!(out, "<li><svg class=\"swatch {class}\" viewBox=\"0 0 28 8\" aria-hidden=\"true\">{swatch}</svg>")?;
            write!(out, "{}</li>", Escaped(&line.label))?;
        }
        writeln!(out, "</ul>")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_go_through_their_points_and_the_legend_names_each_label_once() {
        let axis = |range| Axis { scale: Scale::from_zero(10.0, range), ticks: vec![(0.0, "0 <s>".into())] };
        let line = |points| Line { label: "<vesta>".into(), colour_index: 9, points };
        let lines = vec![line(vec![(0.0, 0.0), (10.0, 10.0)]), line(vec![(5.0, 5.0)])];
        let x = axis(X_RANGE);
        let y = axis(Y_RANGE);
        let svg = Chart { caption: "a & b".into(), description: "c".into(), x, y, lines }.to_string();
        assert!(svg.contains(r#"<polyline class="line c1" points="44.0,204.0 376.0,10.0 "/>"#), "{svg}");
        assert!(svg.contains("<title>a &amp; b. c</title>") && svg.contains(">0 &lt;s&gt;</text>"), "{svg}");
        assert_eq!(svg.matches("&lt;vesta&gt;").count(), 1, "{svg}");
    }
}
