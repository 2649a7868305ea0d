//! Draws QR codes for templates.

use qrcode::{Color, QrCode};
use serde::Serialize;

/// The empty modules that scanners need on each side.
const MARGIN: usize = 4;

#[derive(Serialize)]
pub(super) struct Drawing {
    /// The width and height.
    size: usize,
    /// The dark modules, as an SVG path.
    path: String,
}

/// `None` if the text is too long for a QR code.
pub(super) fn draw(text: &str) -> Option<Drawing> {
    let code = QrCode::new(text).ok()?;
    let width = code.width();
    let dark = code.into_colors().into_iter().enumerate().filter(|(_, color)| *color == Color::Dark);
    let path = dark.map(|(at, _)| format!("M{} {}h1v1h-1z", MARGIN + at % width, MARGIN + at / width)).collect();
    Some(Drawing { size: width + 2 * MARGIN, path })
}
