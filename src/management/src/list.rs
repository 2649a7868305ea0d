//! Pagination, sorting and search for commands that return lists.

use std::cmp::Reverse;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use unicode_normalization::UnicodeNormalization;

use crate::coded::Result;
use crate::command::ErasedSchema;

/// The largest total of a filtered list that is always exact. A larger total may be only an upper bound, except on the
/// last page.
pub const EXACT_TOTAL_MAX: u64 = 1_000;
const DEFAULT_PAGE_SIZE: u32 = 50;
const PAGE_SIZE_MAX: u32 = 1_000;

/// Which part of a list is wanted.
#[derive(Debug, Default, Deserialize, JsonSchema)]
pub struct Paging {
    /// The `next` value of the previous page.
    pub cursor: Option<String>,
    /// Items per page: 50 by default, and at most 1000.
    limit: Option<u32>,
}

/// Which part of a list is wanted, after a search and in an order.
#[derive(Debug, Default, Deserialize, JsonSchema)]
pub struct Listing {
    /// Text to look for in any part of the name.
    pub search: Option<String>,
    /// The field to sort by.
    pub sort: Option<String>,
    /// Reverses the order.
    #[serde(default)]
    pub descending: bool,
    /// The page.
    #[serde(flatten)]
    pub paging: Paging,
}

/// A part of a list.
#[derive(Debug, Serialize, JsonSchema)]
pub struct Page<T> {
    /// The page's items.
    pub items: Vec<T>,
    /// The cursor of the next page, if there is one.
    pub next: Option<String>,
    /// The number of items on all pages. Logs and archives do not have it.
    pub total: Option<u64>,
}

impl<T> FromIterator<T> for Page<T> {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Self {
        let items = Vec::from_iter(items);
        Self { total: Some(items.len() as u64), items, next: None }
    }
}

impl Paging {
    /// How many items to fetch: one more than a page, which is the first of the next page.
    pub fn fetch_limit(&self) -> u64 {
        let page_size = self.limit.unwrap_or(DEFAULT_PAGE_SIZE).clamp(1, PAGE_SIZE_MAX);
        u64::from(page_size) + 1
    }

    /// The smallest key that the page may contain.
    pub fn start_key(&self) -> &str {
        self.cursor.as_deref().unwrap_or_default()
    }

    /// The cursor as a number, for a list that is sorted by a descending number. `u64::MAX` on the first page.
    pub fn upper_bound(&self) -> Result<u64> {
        self.numeric_cursor().map(|number| number.unwrap_or(u64::MAX))
    }

    /// The cursor as an offset, for a list that is paginated by position.
    pub fn position(&self) -> Result<u64> {
        self.numeric_cursor().map(|number| number.unwrap_or(0).min(u32::MAX.into()))
    }

    fn numeric_cursor(&self) -> Result<Option<u64>> {
        self.cursor
            .as_deref()
            .map(str::parse)
            .transpose()
            .map_err(|_| invalid!("cursor-invalid", "invalid cursor").at("cursor"))
    }

    /// Builds a page from items that start at the cursor.
    pub fn build_page<T>(&self, mut items: Vec<T>, cursor_of: impl Fn(&T) -> String) -> Page<T> {
        let length = self.fetch_limit() as usize - 1;
        let next = items.get(length).map(cursor_of);
        items.truncate(length);
        Page { items, next, total: None }
    }

    /// Builds a page from items that start at [`Paging::position`].
    pub fn page_at_position<T>(&self, items: Vec<T>, total: u64) -> Result<Page<T>> {
        let next = self.position()? + self.fetch_limit() - 1;
        Ok(Page { total: Some(total), ..self.build_page(items, |_| next.to_string()) })
    }

    /// Sorts a whole list by `key`, and returns the requested page.
    pub fn sort_and_page<T>(&self, items: impl IntoIterator<Item = T>, key: impl Fn(&T) -> String) -> Page<T> {
        let mut items = Vec::from_iter(items);
        let total = Some(items.len() as u64);
        items.retain(|item| key(item).as_str() >= self.start_key());
        sort_by_text(&mut items, &key);
        Page { total, ..self.build_page(items, key) }
    }
}

impl Listing {
    /// Whether the request keeps the default order, which is ascending by key.
    pub fn has_default_order(&self) -> bool {
        self.sort.is_none() && !self.descending
    }

    /// Whether `text` contains each word of the search term.
    pub fn matches_search(&self, text: &str) -> bool {
        matches_words(self.search.as_deref(), text)
    }

    /// Whether an address contains the search term. The domain is searched only if the term contains `@`.
    pub fn matches_address(&self, address: &str) -> bool {
        let has_domain = self.search.as_ref().is_some_and(|search| search.contains('@'));
        match address.split_once('@') {
            Some((name, _)) if !has_domain => self.matches_search(name),
            _ => self.matches_search(address),
        }
    }

    /// Filters a whole list by the search term, and returns the requested page. `name` is the searched text and the
    /// default sort key.
    pub fn searched_page<T: Serialize + JsonSchema>(
        &self,
        items: impl IntoIterator<Item = T>,
        name: impl Fn(&T) -> String,
    ) -> Result<Page<T>> {
        self.sorted_page(items.into_iter().filter(|item| self.matches_search(&name(item))), &name)
    }

    /// Sorts items that are already filtered, and returns the requested page. `key` must be unique, and is the default
    /// sort key.
    pub fn sorted_page<T: Serialize + JsonSchema>(
        &self,
        items: impl IntoIterator<Item = T>,
        key: impl Fn(&T) -> String,
    ) -> Result<Page<T>> {
        if self.has_default_order() {
            return Ok(self.paging.sort_and_page(items, key));
        }
        // The later sort is stable, so this one decides the order of items that are equal in the requested field.
        let mut items = Vec::from_iter(items);
        sort_by_text(&mut items, &key);
        self.paginate(self.sorted(items)?)
    }

    /// Like [`Listing::searched_page`], for a short list that keeps its own order by default. Without a `limit`, it
    /// returns a single page.
    pub fn searched_short_list<T: Serialize + JsonSchema>(
        &self,
        items: Vec<T>,
        name: impl Fn(&T) -> &str,
    ) -> Result<Page<T>> {
        let items = self.sorted(items.into_iter().filter(|item| self.matches_search(name(item))).collect())?;
        match self.paging {
            Paging { cursor: None, limit: None } => Ok(Page::from_iter(items)),
            _ => self.paginate(items),
        }
    }

    /// The requested page of a whole, sorted list. The cursor is a position.
    fn paginate<T>(&self, items: Vec<T>) -> Result<Page<T>> {
        let total = items.len() as u64;
        let position = self.paging.position()? as usize;
        let from_position = items.into_iter().skip(position).collect();
        self.paging.page_at_position(from_position, total)
    }

    /// The field to sort by, which must be one of `T`'s.
    pub fn sorted_field<T: JsonSchema>(&self) -> Result<Option<&str>> {
        self.sort_field_of(ErasedSchema::of::<T>())
    }

    fn sort_field_of(&self, schema: ErasedSchema) -> Result<Option<&str>> {
        let Some(field) = self.sort.as_deref() else { return Ok(None) };
        let schema = schema.generate(Default::default());
        let fields = schema.get("properties").and_then(Value::as_object);
        let names = Vec::from_iter(fields.into_iter().flat_map(|fields| fields.keys().map(String::as_str)));
        let is_known = names.contains(&field);
        let names = names.join(", ");
        if is_known {
            Ok(Some(field))
        } else {
            Err(invalid!("sort-field-unknown", "cannot sort by {field:?}; the fields are {names}", field, names)
                .at("sort"))
        }
    }

    /// Sorts by the requested field. Without one, the items keep their order, or are reversed if that is requested.
    fn sorted<T: Serialize + JsonSchema>(&self, mut items: Vec<T>) -> Result<Vec<T>> {
        if let Some(field) = self.sorted_field::<T>()? {
            sort(&mut items, self.descending, &|item| sort_key(serde_json::to_value(item).unwrap_or_default(), field));
        } else if self.descending {
            items.reverse();
        }
        Ok(items)
    }
}

/// A number and a text. A numeric field leaves the text empty, and any other field leaves the number at 0.
type SortKey = (u64, String);

/// Gives the keys of both directions one type. All keys of one sort are the same variant.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum DirectedKey {
    Ascending(SortKey),
    Descending(Reverse<SortKey>),
}

/// A stable sort. The key is dynamic, so that the sort is compiled once for each type of item, and not for each order.
fn sort<T>(items: &mut [T], descending: bool, key: &dyn Fn(&T) -> SortKey) {
    items.sort_by_cached_key(|item| {
        if descending { DirectedKey::Descending(Reverse(key(item))) } else { DirectedKey::Ascending(key(item)) }
    });
}

/// A stable, ascending sort by a text.
fn sort_by_text<T>(items: &mut [T], text_of: &dyn Fn(&T) -> String) {
    let descending = false;
    sort(items, descending, &|item| text_key(text_of(item)));
}

fn text_key(text: String) -> SortKey {
    (0, text)
}

/// Numbers sort numerically, and strings without regard to case and accents. A missing value sorts first.
fn sort_key(mut item: Value, field: &str) -> SortKey {
    match vesta_notice::in_english(item[field].take()) {
        Value::Null => SortKey::default(),
        Value::Number(number) => (number.as_u64().unwrap_or(0), String::new()),
        Value::String(text) => text_key(fold(&text)),
        other => text_key(other.to_string()),
    }
}

/// Whether `text` contains the search term, ignoring case and accents. True if there is no term.
pub fn matches(search: Option<&str>, text: &str) -> bool {
    search.is_none_or(|search| fold(text).contains(&fold(search.trim())))
}

/// Like [`matches()`], but the term's words may be anywhere in `text`.
pub fn matches_words(search: Option<&str>, text: &str) -> bool {
    search.is_none_or(|search| {
        let text = fold(text);
        search_words(&fold(search)).all(|word| text.contains(word))
    })
}

/// Splits a search term at spaces and commas, so that "Müller, Anna" finds Anna Müller.
pub fn search_words(search: &str) -> impl Iterator<Item = &str> {
    search.split(|it: char| it.is_whitespace() || it == ',').filter(|word| !word.is_empty())
}

/// The form in which searches compare text: lower case, and without accents. The index of users stores this form, so a
/// change needs a migration that marks its entries as stale.
pub fn fold(text: &str) -> String {
    if text.is_ascii() {
        return text.to_ascii_lowercase();
    }
    let mut folded = String::with_capacity(text.len());
    for character in text.nfkd().flat_map(char::to_lowercase) {
        match character {
            // NFKD has split the accents off as combining marks, which are dropped.
            '\u{300}'..='\u{36f}' => {}
            'ß' => folded.push_str("ss"),
            'æ' => folded.push_str("ae"),
            'œ' => folded.push_str("oe"),
            'đ' => folded.push('d'),
            'ı' => folded.push('i'),
            'ł' => folded.push('l'),
            'ø' => folded.push('o'),
            'ς' => folded.push('σ'),
            '’' => folded.push('\''),
            other => folded.push(other),
        }
    }
    folded
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[derive(Debug, Serialize, JsonSchema)]
    struct Row {
        name: &'static str,
        size: u64,
    }

    fn select_page(input: &Value) -> Result<Page<Row>> {
        let rows = [("oak", 10), ("Cloak", 9), ("ash", 100), ("soak", 11)].map(|(name, size)| Row { name, size });
        serde_json::from_value::<Listing>(input.clone()).unwrap().searched_page(rows, |row| row.name.into())
    }

    fn names_on_all_pages(mut input: Value) -> Vec<&'static str> {
        let mut names = Vec::new();
        input["limit"] = 2.into();
        loop {
            let page = select_page(&input).unwrap();
            names.extend(page.items.iter().map(|row| row.name));
            match page.next {
                Some(next) => input["cursor"] = next.into(),
                None => return names,
            }
        }
    }

    #[test]
    fn pages_follow_the_order_and_the_search() {
        assert_eq!(names_on_all_pages(json!({ "sort": "size" })), ["Cloak", "oak", "soak", "ash"]);
        assert_eq!(names_on_all_pages(json!({ "sort": "name", "descending": true })), ["soak", "oak", "Cloak", "ash"]);
        assert_eq!(names_on_all_pages(json!({ "search": "OAK" })), ["Cloak", "oak", "soak"]);
    }

    #[test]
    fn the_total_counts_all_matches_on_every_page() {
        assert_eq!(select_page(&json!({ "search": "oak", "cursor": "soak", "limit": 1 })).unwrap().total, Some(3));
    }

    #[test]
    fn a_search_ignores_case_and_accents() {
        for (search, text) in [("MÜLLER", "Mu\u{308}ller"), ("WEISS", "Weiß"), ("ΟΔΥΣ", "Οδυσσέας"), ("isik", "IŞIK")]
        {
            assert!(matches(Some(search), text), "{search}");
        }
    }

    #[test]
    fn an_unknown_sort_field_is_refused() {
        let error = select_page(&json!({ "sort": "age" })).unwrap_err();
        assert_eq!(error.to_string(), "cannot sort by \"age\"; the fields are name, size");
    }
}
