//! Runs a panel's command, and renders its output as a table, labelled values or charts.

use askama::Template;
use serde_json::Value;

use super::cell::{Cell, cell, label};
use super::chart::{Chart, chart};
use super::form::{self, Control};
use super::login::ConsoleRequest;
use super::pages::{Page, Panel, View};
use super::{Link, as_sentence, url};
use crate::Error;
use crate::registry::{Command, Kind, command, text_of};

type NameValuePairs = Vec<(String, String)>;

pub(super) struct Row {
    /// The value that identifies this row to a bulk action.
    key: String,
    cells: Vec<Cell>,
    actions: Vec<Link>,
}

/// A panel, ready to render. Its template produces the HTML that a live update replaces.
#[derive(Default, Template)]
#[template(path = "panel.html")]
pub(super) struct PanelView {
    pub(super) id: String,
    pub(super) title: &'static str,
    pub(super) details: &'static str,
    pub(super) class: &'static str,
    pub(super) actions: Vec<Link>,
    pub(super) filters: Vec<Control>,
    /// The hidden fields of the filter form.
    pub(super) filter_hidden_fields: NameValuePairs,
    pub(super) failure: Option<Error>,
    error: String,
    is_list: bool,
    /// Each column's label and class.
    columns: Vec<(String, &'static str)>,
    rows: Vec<Row>,
    has_row_actions: bool,
    facts: Vec<Cell>,
    charts: Vec<Chart>,
    bulk_actions: Vec<Link>,
    /// The hidden fields of the bulk action form.
    bulk_fields: NameValuePairs,
    /// The links for paging and export.
    footer: Vec<Link>,
}

/// Runs a panel's command with the page's parameters.
pub(super) async fn load_panel(request: &ConsoleRequest, page: &Page, index: usize, panel: &Panel) -> PanelView {
    let command = command(panel.command).expect("a test checks the pages' commands");
    let (cursor, show_parameter) = (format!("cursor{index}"), format!("show{index}"));
    let mut context = request.context_parameters();
    context.retain(|(name, _)| !panel.filters.contains(&name.as_str()));
    let filters = panel.filters.iter().filter_map(|name| Some((name.to_string(), request.parameter(name)?.to_owned())));
    let arguments: NameValuePairs =
        context.iter().cloned().chain(filters).filter(|(name, _)| command.input(name).is_some()).collect();
    let link = |label: &str, href| Link { label: label.into(), href, class: "" };
    let page_url = |extra: Option<(&str, &str)>| {
        let kept = request
            .parameters
            .iter()
            .filter(|(name, _)| *name != cursor)
            .map(|(name, value)| (name.as_str(), value.as_str()));
        format!("{}#panel-{index}", url(page.path, kept.chain(extra)))
    };
    let (mut view, mut facts) = (empty_view(command, index, panel), Value::Null);
    if !panel.is_on_demand || request.parameter(&show_parameter).is_some() {
        let paging = request.parameter(&cursor).map(|value| ("cursor".to_owned(), value.to_owned()));
        match request
            .admin
            .call(&request.caller, command.name, command.input_from_text(arguments.iter().cloned().chain(paging)))
            .await
        {
            Ok(output) => {
                view.fill(request, command, panel, &context, &output);
                view.footer.extend(request.parameter(&cursor).map(|_| link("First page", page_url(None))));
                view.footer
                    .extend(output["next"].as_str().map(|next| link("Next page", page_url(Some((&cursor, next))))));
                let has_rows = output["items"].as_array().is_some_and(|items| !items.is_empty());
                if has_rows && page.path != "/" {
                    view.footer.push(link("Export CSV", url(&format!("/export/{}", command.name), arguments)));
                }
                facts = output;
            }
            Err(error) => (view.error, view.failure) = (as_sentence(&error.detail), Some(error)),
        }
    } else if panel.filters.is_empty() {
        view.footer.push(link("Show (recorded in the audit log)", page_url(Some((&show_parameter, "1")))));
    }
    let form_values = if command.is_list { context.clone() } else { merge_row_with_context(&context, &facts) };
    view.actions = panel
        .actions
        .iter()
        .filter_map(|name| form::command_link(request, name, &form_values, &request.path_and_query))
        .collect();
    view.filters = panel
        .filters
        .iter()
        .filter_map(|name| Some(Control::new(command.input(name)?, &request.parameters, index)))
        .collect();
    view.filter_hidden_fields =
        context.into_iter().chain(panel.is_on_demand.then(|| (show_parameter.clone(), "1".into()))).collect();
    view
}

pub(super) fn empty_view(command: &Command, index: usize, panel: &Panel) -> PanelView {
    let class = match panel.view {
        View::Tiles => "tiles",
        _ if panel.is_half_width => "half",
        _ => "",
    };
    PanelView {
        id: format!("panel-{index}"),
        title: command.title,
        details: command.details,
        class,
        ..PanelView::default()
    }
}

/// Merges a row's values with the page's parameters. The row's values take precedence.
fn merge_row_with_context(context: &NameValuePairs, row: &Value) -> NameValuePairs {
    let fields = row.as_object().into_iter().flatten().filter(|(_, value)| !value.is_null());
    let mut pairs: NameValuePairs = fields.map(|(name, value)| (name.clone(), text_of(value))).collect();
    pairs.extend(context.iter().filter(|(name, _)| row[name].is_null()).cloned());
    pairs
}

/// Whether a row offers this action. Values from the configuration file cannot be changed, and only database values can be reset.
fn action_applies(action: &str, row: &Value) -> bool {
    row["source"] != "file" && (action != "setting.reset" || row["source"] == "database")
}

impl PanelView {
    pub(super) fn fill(
        &mut self,
        request: &ConsoleRequest,
        command: &Command,
        panel: &Panel,
        context: &NameValuePairs,
        output: &Value,
    ) {
        let fields: Vec<_> =
            command.outputs.iter().filter(|field| !panel.hidden_fields.contains(&field.name.as_str())).collect();
        let cells = |row: &Value| Vec::from_iter(fields.iter().map(|field| cell(field, &row[&field.name])));
        let Some((items, first)) = output["items"].as_array().zip(fields.first()) else {
            self.facts = cells(output);
            return;
        };
        if let View::Charts(names) = panel.view {
            self.charts = names
                .iter()
                .filter_map(|name| Some(chart(items, first, fields.iter().find(|it| it.name == *name)?)))
                .collect();
            return;
        }
        let row = |item: &Value| {
            let (mut cells, form_values) = (cells(item), merge_row_with_context(context, item));
            if let Some(path) = panel.link {
                let domain =
                    request.parameter("domain").or_else(|| Some(request.parameter("account")?.rsplit_once('@')?.1));
                cells[0].href = url(path, [("domain", domain.unwrap_or_default()), (&first.name, &cells[0].text)]);
            }
            let actions = panel.row_actions.iter().filter(|name| action_applies(name, item));
            Row {
                key: text_of(&item[&first.name]),
                cells,
                actions: actions
                    .filter_map(|name| form::command_link(request, name, &form_values, &request.path_and_query))
                    .collect(),
            }
        };
        self.is_list = true;
        self.rows = items.iter().map(row).collect();
        self.has_row_actions = self.rows.iter().any(|row| !row.actions.is_empty());
        self.columns =
            fields.iter().map(|field| (label(field), if field.kind == Kind::Number { "number" } else { "" })).collect();
        self.bulk_actions =
            panel.bulk_actions.iter().filter_map(|name| form::command_link(request, name, &[], "")).collect();
        self.bulk_fields = context
            .iter()
            .cloned()
            .chain([("_back".into(), request.path_and_query.clone()), ("_field".into(), first.name.clone())])
            .collect();
    }
}
