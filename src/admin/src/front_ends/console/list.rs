//! Loads one page of a list, with the search, order and position that the query asks for.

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
/// A cursor leads only forward, so the URL carries the cursors of the previous pages, up to this many bytes.
const TRAIL_BYTES_MAX: usize = 1_500;
/// The pages that one read skips in search of a page whose cursor the URL lacks. Commands return at most 1,000 rows.
const SEEK_PAGES: usize = 1_000 / PAGE_LENGTH;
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
    /// `input` has the command's input, the default `sort` and `descending`, and the options `_id` and `_whole`.
    pub(super) fn new(request: &'a ConsoleRequest, command: &'static Command, mut input: Parameters) -> Self {
        let prefix = parameter_values(&input, "_id").first().map(|id| format!("{id}-")).unwrap_or_default();
        let is_whole = command.input("cursor").is_none() || parameter_value(&input, "_whole") == "true";
        let own = |name: &str| parameter_value(&request.query, &format!("{prefix}{name}"));
        // An order in the query replaces the default order as a whole.
        let uses_default_order = own("sort").is_empty();
        let [sort, descending] = ["sort", "descending"]
            .map(|name| if uses_default_order { parameter_value(&input, name) } else { own(name) }.to_owned());
        input.retain(|(name, _)| !matches!(name.as_str(), "_id" | "_whole" | "sort" | "descending"));
        let [can_search, can_sort] = ["search", "sort"].map(|name| is_whole || command.input(name).is_some());
        let search = own("search").trim().to_owned();
        let page = own("page").parse().unwrap_or(1).clamp(1, 10_000_000);
        let is_descending = descending == "true";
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

    fn values(&self, name: &str) -> Vec<&'a str> {
        parameter_values(&self.request.query, &format!("{}{name}", self.prefix))
    }

    fn url_with(&self, removed: &[&str], added: &[(&str, &str)]) -> String {
        let is_kept = |name: &str| name.strip_prefix(&self.prefix).is_none_or(|name| !removed.contains(&name));
        let kept = self.request.query.iter().filter(|(name, _)| is_kept(name)).cloned();
        let added = added.iter().map(|(name, value)| (format!("{}{name}", self.prefix), value.to_string()));
        url(&self.request.path, kept.chain(added))
    }

    /// The URL of a page, given the cursors up to its own.
    fn page_url(&self, page: usize, cursors: &[&str]) -> String {
        let page = page.to_string();
        let mut bytes = 0;
        let mut added = Vec::from_iter(cursors.last().map(|cursor| ("cursor", *cursor)));
        for cursor in cursors.iter().rev().skip(1) {
            bytes += cursor.len() + "&trail=".len();
            if bytes <= TRAIL_BYTES_MAX {
                added.push(("trail", *cursor));
            }
        }
        added.push(("page", &page));
        added.reverse();
        self.url_with(&POSITION, &added)
    }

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
        Some(self.search.as_str())
            .filter(|it| !it.is_empty() && self.is_whole && self.command.input("search").is_none())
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

    /// Seeking in an audited list would record reads of pages that nobody has seen.
    fn can_seek(&self) -> bool {
        self.command.effect == Effect::Read
    }

    /// Reads from the start of the list, and returns the number and cursor of the requested page, or else of the last
    /// one.
    async fn seek(&self) -> Result<(usize, Option<String>)> {
        let mut page = 1;
        let mut cursor = None::<String>;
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
            if page == 2 && has_full_pages {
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

    async fn load_page(&mut self) -> Result<()> {
        // `cursor0` is the parameter's name in links of release 0.1.1.
        let mut cursors = ["trail", "cursor0", "cursor"].map(|name| self.values(name)).concat();
        let (page, found) = if cursors.is_empty() { self.seek().await? } else { (self.page, None) };
        cursors.extend(found.as_deref());
        self.move_to(page);
        let mut output = self.read_pages(cursors.last().copied(), 1).await?;
        self.loaded.rows = output["items"].as_array_mut().map(std::mem::take).unwrap_or_default();
        let is_only_page = cursors.is_empty() && output["next"].is_null();
        let is_exact = |total: &u64| *total <= EXACT_TOTAL_MAX || self.search.is_empty() || output["next"].is_null();
        self.loaded.total =
            output["total"].as_u64().filter(is_exact).or(is_only_page.then_some(self.loaded.rows.len() as u64));
        self.loaded.next_url =
            output["next"].as_str().map(|next| self.page_url(self.page + 1, &[&cursors[..], &[next]].concat()));
        // Without its cursor, the previous page can be reached only if it is the first page, or by seeking.
        let is_reachable_without_cursor = page == 2 || (page > 2 && self.can_seek());
        let earlier =
            cursors.split_last().map(|(_, earlier)| earlier).filter(|it| !it.is_empty() || is_reachable_without_cursor);
        self.loaded.previous_url = earlier.map(|earlier| self.page_url(self.page - 1, earlier));
        self.loaded.output = output;
        Ok(())
    }

    async fn load_whole(&mut self) -> Result<()> {
        let input = self.command.input_from_text(self.input.iter().cloned());
        let mut rows = read_whole(self.request, self.command.name, input, self.own_search()).await?;
        if self.command.input("sort").is_none() && !self.sort.is_empty() {
            // The bits of a non-negative float are in the same order as its value.
            rows.sort_by_cached_key(|row| {
                (row[&self.sort].as_f64().map(f64::to_bits), fold(&text_of(&row[&self.sort])))
            });
            if self.is_descending {
                rows.reverse();
            }
        }
        self.move_to(self.page.min(rows.len().div_ceil(PAGE_LENGTH)).max(1));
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
        rows.retain(|row| row.as_object().into_iter().flatten().any(|(_, it)| matches_words(search, &text_of(it))));
    }
    Ok(rows)
}
