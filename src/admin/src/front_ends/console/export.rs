//! Exports a list command's output as a CSV file.

use axum::extract::Path;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use serde_json::Value;

use super::list::read_whole;
use super::request::ConsoleRequest;
use crate::command_registry::{Field, text_of};
use crate::commands::all::command;
use crate::error::Result;

pub(super) async fn download(Path(name): Path<String>, request: ConsoleRequest) -> Response {
    match export(&request, &name).await {
        Ok(bytes) => {
            let attachment = format!("attachment; filename=\"vesta-{}.csv\"", name.replace('.', "-"));
            let content_type = [(header::CONTENT_TYPE, "text/csv; charset=utf-8")];
            (content_type, [(header::CONTENT_DISPOSITION, attachment)], bytes).into_response()
        }
        Err(error) => request.error_page(&error),
    }
}

async fn export(request: &ConsoleRequest, name: &str) -> Result<Vec<u8>> {
    let command = command(name)?;
    let is_exportable = command.is_read() && command.is_list;
    if !is_exportable {
        return Err(invalid!("command-not-list", "only lists can be exported"));
    }
    // `_search` is no input of the command. The console applies that search itself.
    let input = command.input_from_text(request.query.iter().filter(|(name, _)| name != "_search").cloned());
    let rows = read_whole(request, name, input, request.parameter("_search")).await?;
    to_csv(&command.outputs, rows)
        .map_err(|cause| failure!(Unavailable, "csv-not-written", "cannot write the file: {cause}", cause))
}

fn to_csv(fields: &[Field], rows: Vec<Value>) -> std::io::Result<Vec<u8>> {
    // Spreadsheets need the byte order mark to recognize UTF-8.
    let mut writer =
        csv::WriterBuilder::new().quote_style(csv::QuoteStyle::NonNumeric).from_writer(Vec::from("\u{feff}"));
    writer.write_record(fields.iter().map(|field| &field.name))?;
    for row in rows.into_iter().map(vesta_notice::in_english) {
        writer.write_record(fields.iter().map(|field| escape_formula(&row[&field.name])))?;
    }
    writer.into_inner().map_err(csv::IntoInnerError::into_error)
}

/// Prefixes an apostrophe to text that a spreadsheet would evaluate as a formula.
fn escape_formula(value: &Value) -> String {
    let text = text_of(value);
    let is_formula = text.starts_with(['\t', '\r', '\n'])
        || text.trim_start().starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠']);
    if is_formula && !value.is_number() { format!("'{text}") } else { text }
}
