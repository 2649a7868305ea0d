//! Draws time series as SVG. The style sheet replaces the two placeholder colours, so that charts follow the light and dark themes.

use plotters::prelude::*;
use serde_json::Value;

use super::cell::{cell, label};
use crate::registry::{Field, text_of};

const SERIES_COLOR: RGBColor = RGBColor(1, 1, 1);
const GRID_COLOR: RGBColor = RGBColor(2, 2, 2);
const CHART_SIZE_PIXELS: (u32, u32) = (480, 160);

pub(super) struct Chart {
    pub(super) title: String,
    pub(super) latest: String,
    /// The SVG markup. It is safe to embed unescaped, because it contains only numbers and times.
    pub(super) svg: String,
}

/// Charts the column `field` against the column `time`, which holds times or days. `rows` are ordered newest first.
pub(super) fn chart(rows: &[Value], time: &Field, field: &Field) -> Chart {
    let latest = rows.first().map(|row| cell(field, &row[&field.name]).text).unwrap_or_default();
    let log_failure = |error: &_| tracing::debug!(%error, "cannot draw a chart");
    Chart { title: label(field), latest, svg: draw(rows, time, field).inspect_err(log_failure).unwrap_or_default() }
}

fn draw(rows: &[Value], time: &Field, field: &Field) -> Result<String, DrawingAreaErrorKind<std::io::Error>> {
    let points: Vec<_> =
        rows.iter().rev().enumerate().map(|(x, row)| (x, row[&field.name].as_f64().unwrap_or(0.0))).collect();
    let y_max = points.iter().map(|(_, y)| y * 1.15).fold(2.0, f64::max);
    let x_label = |x: &usize| {
        let text = rows.iter().rev().nth(*x).map(|row| text_of(&row[&time.name])).unwrap_or_default();
        text.get(11..19).or(text.get(5..10)).unwrap_or_default().to_owned()
    };
    let y_label = |y: &f64| match *y {
        y if y >= 1e9 => format!("{}G", super::cell::format_number(y / 1e9)),
        y if y >= 1e6 => format!("{}M", super::cell::format_number(y / 1e6)),
        y if y >= 1e3 => format!("{}k", super::cell::format_number(y / 1e3)),
        y => super::cell::format_number(y),
    };
    let mut svg = String::new();
    {
        let area = SVGBackend::with_string(&mut svg, CHART_SIZE_PIXELS).into_drawing_area();
        let mut builder = ChartBuilder::on(&area);
        builder.margin_top(8).margin_right(26).x_label_area_size(22).y_label_area_size(40);
        let mut chart = builder.build_cartesian_2d(0..points.len().max(2) - 1, 0.0..y_max)?;
        let mut mesh = chart.configure_mesh();
        mesh.disable_x_mesh()
            .max_light_lines(1)
            .light_line_style(TRANSPARENT)
            .bold_line_style(GRID_COLOR)
            .axis_style(TRANSPARENT)
            .label_style(("sans-serif", 14));
        mesh.x_labels(5).y_labels(4).x_label_formatter(&x_label).y_label_formatter(&y_label).draw()?;
        chart.draw_series(
            AreaSeries::new(points, 0.0, SERIES_COLOR.mix(0.12)).border_style(SERIES_COLOR.stroke_width(2)),
        )?;
        area.present()?;
    }
    Ok(svg)
}

#[cfg(test)]
mod tests {
    #[test]
    fn any_number_of_samples_can_be_drawn() {
        let fields = &crate::registry::command("cluster.samples").unwrap().outputs;
        for count in [0, 1, 2, 150, 3660] {
            let rows = vec![serde_json::json!({ "time": "2030-01-31T12:00:00Z", "sessions": count }); count];
            assert!(super::draw(&rows, &fields[0], &fields[1]).unwrap().starts_with("<svg"));
        }
    }
}
