//! Exports a list command's output as a CSV file.

use axum::extract::Path;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use serde_json::Value;

use super::list::row_matches;
use super::request::ConsoleRequest;
use crate::command_registry::text_of;
use crate::commands::catalog::command;
use crate::error::Result;

const EXPORT_ROWS_MAX: usize = 100_000;

pub(super) async fn download(Path(name): Path<String>, request: ConsoleRequest) -> Response {
    match export(&request, &name).await {
        Ok(bytes) => {
            let attachment = format!("attachment; filename=\"vesta-{}.csv\"", name.replace('.', "-"));
            (
                [(header::CONTENT_TYPE, "text/csv; charset=utf-8".into()), (header::CONTENT_DISPOSITION, attachment)],
                bytes,
            )
                .into_response()
        }
        Err(error) => request.error_page(&error),
    }
}

async fn export(request: &ConsoleRequest, name: &str) -> Result<Vec<u8>> {
    let command = Some(command(name)?)
        .filter(|it| it.is_read() && it.is_list)
        .ok_or_else(|| invalid!("?", "only lists can be exported"))?;
    let input = command.input_from_text(request.query.iter().filter(|(name, _)| name != "_search").cloned());
    let rows = request.admin.call_list_command(&request.caller, name, input.into(), EXPORT_ROWS_MAX + 1).await?;
    if rows.len() > EXPORT_ROWS_MAX {
        return Err(invalid!(
            "?",
            "the list has more than {count} rows; narrow the search, or use vesta ctl",
            count = EXPORT_ROWS_MAX
        ));
    }
    let write_error =
        |error: &dyn std::fmt::Display| failure!(Unavailable, "?", "cannot write the file: {error}", error);
    // Spreadsheets need the byte order mark to recognize UTF-8.
    let mut writer =
        csv::WriterBuilder::new().quote_style(csv::QuoteStyle::NonNumeric).from_writer(Vec::from("\u{feff}"));
    writer.write_record(command.outputs.iter().map(|field| &field.name)).map_err(|error| write_error(&error))?;
    for row in rows.iter().filter(|row| row_matches(request.parameter("_search"), row)) {
        writer
            .write_record(command.outputs.iter().map(|field| escape_formula(&row[&field.name])))
            .map_err(|error| write_error(&error))?;
    }
    writer.into_inner().map_err(|error| write_error(&error))
}

/// Prefixes an apostrophe to text that a spreadsheet would evaluate as a formula.
fn escape_formula(value: &Value) -> String {
    let text = text_of(value);
    let is_formula = text.starts_with(['\t', '\r', '\n'])
        || text.trim_start().starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠']);
    if is_formula && !value.is_number() { format!("'{text}") } else { text }
}
