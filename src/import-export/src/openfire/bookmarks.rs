//! Imports the tables of the Bookmarks plug-in as shared bookmarks.

use std::collections::BTreeMap;

use vesta_modules::groups::bookmarks::{Bookmark, BookmarkList, Nickname, Target, bookmarks_address};

use super::group_tables::{Groups, find_group};
use super::tables::Row;
use super::{Context, Import, RowResult};
use crate::{Result, xml};

const KIND: &str = "shared bookmarks";
/// The value of `ofBookmarkPerm.bookmarkType` for a user. Any other value means a group.
const USER_PERMISSION: i64 = 0;
const NAME_BYTES_MAX: usize = 255;

/// The bookmarks by their ids in Openfire.
type Bookmarks = BTreeMap<i64, Bookmark>;

pub(super) fn import(import: &mut Import<'_>, groups: &Groups) -> Result<()> {
    let mut bookmarks = Bookmarks::new();
    import.for_each_row("ofbookmark", KIND, &["bookmarkname"], |context, row| {
        let id = row.number("bookmarkid").ok_or("the id is not a number")?;
        bookmarks.insert(id, read_bookmark(context, row)?);
        Ok(())
    })?;
    import.for_each_row("ofbookmarkprop", "bookmark properties", &["bookmarkid", "name"], |_, row| {
        add_property(bookmark_of(&mut bookmarks, row)?, row)
    })?;
    import.for_each_row("ofbookmarkperm", "bookmark recipients", &["bookmarkid", "name"], |context, row| {
        add_recipient(context, groups, bookmark_of(&mut bookmarks, row)?, row)
    })?;
    if bookmarks.is_empty() { Ok(()) } else { save(&mut import.context, bookmarks) }
}

fn bookmark_of<'a>(bookmarks: &'a mut Bookmarks, row: &Row<'_>) -> RowResult<&'a mut Bookmark> {
    Ok(row.number("bookmarkid").and_then(|id| bookmarks.get_mut(&id)).ok_or("the bookmark is not imported")?)
}

fn truncate(text: &str, bytes_max: usize) -> &str {
    text[..text.floor_char_boundary(bytes_max)].trim_end()
}

/// Reads a row of `ofBookmark`. Repairs an unusable name, and a URL without a scheme.
fn read_bookmark(context: &mut Context<'_>, row: &Row<'_>) -> RowResult<Bookmark> {
    let original = xml::sanitize(row.text("bookmarkname").trim());
    let address = xml::sanitize(row.text("bookmarkvalue").trim());
    let name_or_address = if original.is_empty() { &address } else { &original };
    let single_line = name_or_address.replace(char::is_control, " ");
    let name = truncate(single_line.trim(), NAME_BYTES_MAX);
    let report = &mut context.importer.report;
    let target = match (row.text("bookmarktype").trim(), Target::parse(&address)) {
        ("group_chat", Ok(target @ Target::Room(_))) | ("url", Ok(target @ Target::Url(_))) => target,
        ("group_chat", _) => return Err("the room's address is invalid".into()),
        ("url", Err(reason)) if address.is_empty() || address.contains(':') => return Err(reason.english().into()),
        ("url", _) => {
            report.record_changed(KIND, name, "the URL had no scheme, and now starts with http://");
            Target::Url(format!("http://{address}"))
        }
        _ => return Err("neither a room nor a URL".into()),
    };
    if name != original {
        report.record_changed(KIND, name, "the name was empty, too long or had control characters");
    }
    let mut bookmark = Bookmark::new(name.to_owned(), target);
    bookmark.is_for_everybody = row.flag("isglobal");
    Ok(bookmark)
}

fn add_property(bookmark: &mut Bookmark, row: &Row<'_>) -> RowResult {
    let is_set = row.text("propvalue").eq_ignore_ascii_case("true");
    match (row.text("name"), &bookmark.target) {
        ("autojoin", Target::Room(_)) => bookmark.autojoin = is_set,
        ("nameasnick", Target::Room(_)) => bookmark.nickname = if is_set { Nickname::FullName } else { Nickname::None },
        ("rss", Target::Url(_)) => bookmark.is_feed = is_set,
        // This property repeats the bookmark's value.
        ("url", _) => {}
        _ => return Err("Vesta has no such option".into()),
    }
    Ok(())
}

/// Adds the user or group that a row of `ofBookmarkPerm` names. Openfire keeps the names of deleted users and groups.
/// They are skipped, so that a later one of the same name inherits nothing.
fn add_recipient(context: &mut Context<'_>, groups: &Groups, bookmark: &mut Bookmark, row: &Row<'_>) -> RowResult {
    let name = row.text("name");
    if row.number("bookmarktype") == Some(USER_PERMISSION) {
        let account = context.account_jid(name.trim())?;
        context.check_grantee(&account)?;
        bookmark.accounts.insert(account.into());
        return Ok(());
    }
    let group = find_group(groups, name).or_else(|| find_group(groups, name.trim()));
    let imported_name = group.and_then(|(_, it)| it.imported_name.clone()).ok_or("the group is not imported")?;
    bookmark.groups.insert(imported_name);
    Ok(())
}

/// Appends a number to a name that the list has already, because names need not be unique in Openfire. Clients still
/// see the original, which becomes the label.
fn make_name_unique(bookmark: &mut Bookmark, original: &str, list: &BookmarkList) {
    let mut number = 1;
    while list.contains(&bookmark.name) {
        number += 1;
        let suffix = format!(" ({number})");
        bookmark.name = [truncate(original, NAME_BYTES_MAX - suffix.len()), &suffix].concat();
        bookmark.label = Some(original.to_owned());
    }
}

fn save(context: &mut Context<'_>, bookmarks: Bookmarks) -> Result<()> {
    let importer = &mut *context.importer;
    let domain = &context.domain;
    let Some(entity) = bookmarks_address(domain) else {
        importer.report.record_skipped(KIND, domain, "the domain is too long");
        return Ok(());
    };
    let is_created = importer.create_account_or_entity("bookmark lists", &entity, domain, importer.options.now)?;
    if !is_created {
        return Ok(());
    }
    let mut list = BookmarkList::default();
    for mut bookmark in bookmarks.into_values() {
        let name = bookmark.name.clone();
        make_name_unique(&mut bookmark, &name, &list);
        match list.insert(bookmark) {
            Ok(()) => importer.report.record_imported(KIND, 1),
            Err(reason) => importer.report.record_skipped(KIND, name, reason),
        }
    }
    importer.add_changes(&entity, list.changes_since(&BookmarkList::default()))
}
