//! Loads one page of a list, with the search, order and position that the query asks for.
//!
//! A list is loaded in one of two ways. If the command has paging, the console passes it the cursor from the page's
//! URL. If the URL has only a page number, the console *seeks*: it reads from the start until it has that page's
//! cursor. Otherwise the console reads the *whole* list, and searches, sorts and pages it itself.

use serde::Serialize;
use serde_json::Value;
use vesta_management::list::{EXACT_TOTAL_MAX, fold, matches_words};

use super::request::{ConsoleRequest, Parameters, parameter_value, parameter_values};
use crate::command_registry::{Command, Effect, Input, text_of};
use crate::error::Result;
use crate::support::pages::url;

const PAGE_LENGTH: usize = 50;
/// The longest list that the console searches, sorts or exports itself.
const WHOLE_LIST_ROWS_MAX: usize = 100_000;
/// A cursor leads only forward, so the URL carries the *trail*: the cursors of the previous pages, up to this many
/// bytes.
const TRAIL_BYTES_MAX: usize = 1_500;
/// The pages that one read skips in search of a page whose cursor the URL lacks. Commands return at most 1,000 rows.
const SEEK_PAGES: usize = 1_000 / PAGE_LENGTH;
const PAGE_NUMBER_MAX: usize = 10_000_000;
/// The parameters that hold the position in a list.
const POSITION: [&str; 4] = ["page", "cursor", "cursor0", "trail"];

/// One page of a list command's output, with the state and the links that its template shows.
#[derive(Serialize)]
pub(super) struct List<'a> {
    #[serde(skip)]
    request: &'a ConsoleRequest,
    #[serde(skip)]
    command: &'static Command,
    #[serde(skip)]
    input: Parameters,
    /// Whether the console reads all rows, because the command cannot search or sort.
    is_whole: bool,
    /// The prefix of this list's parameters, for pages with several lists.
    prefix: String,
    can_search: bool,
    can_sort: bool,
    search: String,
    sort: String,
    is_descending: bool,
    page: usize,
    /// The number of rows on the previous pages.
    offset: usize,
    pub(super) error: Option<String>,
    #[serde(flatten)]
    loaded: Loaded,
}

#[derive(Default, Serialize)]
struct Loaded {
    rows: Vec<Value>,
    total: Option<u64>,
    /// The command's output without its rows.
    output: Value,
    first_url: Option<String>,
    previous_url: Option<String>,
    next_url: Option<String>,
    /// The page's URL without this list's order and position.
    unsorted_url: String,
    export_url: String,
}

impl<'a> List<'a> {
    /// `input` comes from the template. It has the command's input, the default `sort` and `descending`, and two
    /// options: `_id` becomes the `prefix`, and `_whole` makes the console read all rows even if the command has
    /// paging.
    pub(super) fn new(request: &'a ConsoleRequest, command: &'static Command, mut input: Parameters) -> Self {
        let prefix = parameter_values(&input, "_id").first().map(|id| format!("{id}-")).unwrap_or_default();
        let is_whole = command.input("cursor").is_none() || parameter_value(&input, "_whole") == "true";
        let from_query = |name: &str| parameter_value(&request.query, &format!("{prefix}{name}"));
        // An order in the query replaces the default order as a whole.
        let (sort, is_descending) = if from_query("sort").is_empty() {
            (parameter_value(&input, "sort").to_owned(), parameter_value(&input, "descending") == "true")
        } else {
            (from_query("sort").to_owned(), from_query("descending") == "true")
        };
        input.retain(|(name, _)| !matches!(name.as_str(), "_id" | "_whole" | "sort" | "descending"));
        let can_search = is_whole || command.input("search").is_some();
        let can_sort = is_whole || command.input("sort").is_some();
        let search = from_query("search").trim().to_owned();
        let page = from_query("page").parse().unwrap_or(1).clamp(1, PAGE_NUMBER_MAX);
        let offset = (page - 1) * PAGE_LENGTH;
        let loaded = Loaded::default();
        Self {
            request,
            command,
            input,
            is_whole,
            prefix,
            can_search,
            can_sort,
            search,
            sort,
            is_descending,
            page,
            offset,
            error: None,
            loaded,
        }
    }

    /// The query's values of one of this list's parameters.
    fn values(&self, name: &str) -> Vec<&'a str> {
        parameter_values(&self.request.query, &format!("{}{name}", self.prefix))
    }

    /// The page's URL, with some of this list's parameters removed and others added.
    fn url_with(&self, removed: &[&str], added: &[(&str, &str)]) -> String {
        let is_kept = |name: &str| name.strip_prefix(&self.prefix).is_none_or(|name| !removed.contains(&name));
        let kept = self.request.query.iter().filter(|(name, _)| is_kept(name)).cloned();
        let added = added.iter().map(|(name, value)| (format!("{}{name}", self.prefix), value.to_string()));
        url(&self.request.path, kept.chain(added))
    }

    /// The URL of a page, given the cursors up to its own.
    fn page_url(&self, page: usize, cursors: &[&str]) -> String {
        let page = page.to_string();
        // The parameters are collected backwards, so that the trail loses its oldest cursors if it is too long.
        let mut added = Vec::new();
        if let Some(own_cursor) = cursors.last() {
            added.push(("cursor", *own_cursor));
        }
        let mut trail_bytes = 0;
        for cursor in cursors.iter().rev().skip(1) {
            trail_bytes += cursor.len() + "&trail=".len();
            if trail_bytes <= TRAIL_BYTES_MAX {
                added.push(("trail", *cursor));
            }
        }
        added.push(("page", page.as_str()));
        added.reverse();
        self.url_with(&POSITION, &added)
    }

    /// Reads the rows of the requested page, and builds the list's links.
    pub(super) async fn load(&mut self) -> Result<()> {
        let descending = if self.is_descending { "true" } else { "" };
        for (name, value) in [("search", &*self.search), ("sort", &self.sort), ("descending", descending)] {
            if self.command.input(name).is_some() && !value.is_empty() {
                self.input.push((name.into(), value.into()));
            }
        }
        let search = self.own_search().map(|it| ("_search".to_owned(), it.to_owned()));
        self.loaded.export_url =
            url(&format!("/export/{}", self.command.name), self.input.iter().cloned().chain(search));
        self.loaded.unsorted_url = self.url_with(&[&POSITION[..], &["sort", "descending"]].concat(), &[]);
        self.move_to(self.page);
        if self.is_whole { self.load_whole().await } else { self.load_page().await }
    }

    /// The search term, if the console applies it because the command cannot.
    fn own_search(&self) -> Option<&str> {
        let is_applied_by_console = self.is_whole && self.command.input("search").is_none();
        if is_applied_by_console && !self.search.is_empty() { Some(self.search.as_str()) } else { None }
    }

    /// Runs the command for this many pages.
    async fn read_pages(&self, cursor: Option<&str>, count: usize) -> Result<Value> {
        let mut input = self.input.clone();
        if let Some(cursor) = cursor {
            input.push(("cursor".to_owned(), cursor.to_owned()));
        }
        if count > 1 {
            input.push(("limit".to_owned(), (count * PAGE_LENGTH).to_string()));
        }
        self.request.admin.run(&self.request.caller, self.command.name, self.command.input_from_text(input)).await
    }

    /// Whether `seek` may read this list. In an audited list, it would record reads of pages that nobody has seen.
    fn can_seek(&self) -> bool {
        self.command.effect == Effect::Read
    }

    /// Reads from the start of the list, and returns the number and cursor of the requested page, or else of the last
    /// one.
    async fn seek(&self) -> Result<(usize, Option<String>)> {
        let mut page = 1;
        let mut cursor = None::<String>;
        // The number of pages that the next read skips.
        let mut step = 1;
        while page < self.page && step > 0 && self.can_seek() {
            step = step.min(self.page - page);
            let output = self.read_pages(cursor.as_deref(), step).await?;
            let Some(next) = output["next"].as_str() else {
                // The list ends within this step, so try a shorter one.
                step /= 2;
                continue;
            };
            page += step;
            cursor = Some(next.into());
            // One read can skip several pages only if all pages are full. In a list without a total they may not be.
            let has_full_pages =
                output["total"].is_u64() && output["items"].as_array().map(Vec::len) == Some(PAGE_LENGTH);
            let was_first_read = page == 2;
            if was_first_read && has_full_pages {
                step = SEEK_PAGES;
            }
        }
        Ok((page, cursor))
    }

    fn move_to(&mut self, page: usize) {
        self.page = page;
        self.offset = (page - 1) * PAGE_LENGTH;
        self.loaded.first_url = (page > 1).then(|| self.url_with(&POSITION, &[]));
    }

    /// Loads the page through the command's own paging.
    async fn load_page(&mut self) -> Result<()> {
        // The cursors of the previous pages, followed by this page's cursor. `cursor0` is the parameter's name in links
        // of release 0.1.1.
        let mut cursors = ["trail", "cursor0", "cursor"].map(|name| self.values(name)).concat();
        let (page, found_cursor) = if cursors.is_empty() { self.seek().await? } else { (self.page, None) };
        if let Some(cursor) = &found_cursor {
            cursors.push(cursor.as_str());
        }
        self.move_to(page);

        let page_count = 1;
        let mut output = self.read_pages(cursors.last().copied(), page_count).await?;
        self.loaded.rows = output["items"].as_array_mut().map(std::mem::take).unwrap_or_default();
        self.loaded.total = self.exact_total(&output, &cursors);
        self.loaded.next_url =
            output["next"].as_str().map(|next| self.page_url(self.page + 1, &[&cursors[..], &[next]].concat()));
        self.loaded.previous_url = self.previous_page_url(&cursors);
        self.loaded.output = output;
        Ok(())
    }

    /// The number of rows in the list, if that number is known exactly. The page's rows must be loaded already.
    fn exact_total(&self, output: &Value, cursors: &[&str]) -> Option<u64> {
        let is_last_page = output["next"].is_null();
        // A search's total above `EXACT_TOTAL_MAX` may be only an upper bound, except on the last page.
        let is_exact = |total: &u64| *total <= EXACT_TOTAL_MAX || self.search.is_empty() || is_last_page;
        if let Some(total) = output["total"].as_u64().filter(is_exact) {
            return Some(total);
        }
        let is_only_page = cursors.is_empty() && is_last_page;
        is_only_page.then_some(self.loaded.rows.len() as u64)
    }

    /// The URL of the previous page, if that page exists and can be reached. `cursors` ends with this page's cursor.
    fn previous_page_url(&self, cursors: &[&str]) -> Option<String> {
        let (_, earlier_cursors) = cursors.split_last()?;
        // Without its cursor, the previous page can be reached only if it is the first page, or by seeking.
        let is_reachable_without_cursor = self.page == 2 || (self.page > 2 && self.can_seek());
        if earlier_cursors.is_empty() && !is_reachable_without_cursor {
            return None;
        }
        Some(self.page_url(self.page - 1, earlier_cursors))
    }

    /// Reads all rows, sorts them if the command cannot, and keeps those of the requested page.
    async fn load_whole(&mut self) -> Result<()> {
        let input = self.command.input_from_text(self.input.iter().cloned());
        let mut rows = read_whole(self.request, self.command.name, input, self.own_search()).await?;
        if self.command.input("sort").is_none() && !self.sort.is_empty() {
            rows.sort_by_cached_key(|row| {
                let value = &row[&self.sort];
                // A float cannot be a sort key, but the bits of a non-negative one are in the same order as its value.
                let number = value.as_f64().map(f64::to_bits);
                (number, fold(&text_of(value)))
            });
            if self.is_descending {
                rows.reverse();
            }
        }
        let last_page = rows.len().div_ceil(PAGE_LENGTH).max(1);
        self.move_to(self.page.min(last_page));
        self.loaded.total = Some(rows.len() as u64);
        self.loaded.next_url = (rows.len() > self.offset + PAGE_LENGTH).then(|| self.page_url(self.page + 1, &[]));
        self.loaded.previous_url = (self.page > 1).then(|| self.page_url(self.page - 1, &[]));
        self.loaded.rows = rows.into_iter().skip(self.offset).take(PAGE_LENGTH).collect();
        Ok(())
    }
}

/// Reads all rows of a list in which any field matches the search term.
pub(super) async fn read_whole(
    request: &ConsoleRequest,
    command: &str,
    input: Input,
    search: Option<&str>,
) -> Result<Vec<Value>> {
    let count = WHOLE_LIST_ROWS_MAX;
    let mut rows = request.admin.run_list(&request.caller, command, input.into(), count + 1).await?;
    if rows.len() > count {
        return Err(invalid!(
            "list-too-long",
            "the list has more than {count} rows; narrow the search, or use vesta ctl",
            count
        ));
    }
    if search.is_some() {
        let is_match = |value: &Value| matches_words(search, &text_of(value));
        rows.retain(|row| row.as_object().is_some_and(|fields| fields.values().any(is_match)));
    }
    Ok(rows)
}
