//! The administrators' commands for shared bookmarks.

use std::sync::Arc;

use async_trait::async_trait;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use vesta_engine::shard_request::ShardRequest;
use vesta_management::Role::{UserManager, Viewer};
use vesta_management::coded::{ErrorKind, Result, none_if_not_found};
use vesta_management::list::{Listing, Page};
use vesta_management::personal_data::{AccountData, Export};
use vesta_management::types::{Domain, Done, Saved, mark_fields_unchanged_if_omitted};
use vesta_management::{CommandContext, Database, Declarations};
use vesta_xmpp::BareJid;

use super::groups::{Group, parse_account};
use super::window::Window;
use crate::groups::bookmarks::list::{BookmarkList, account_key, bookmarks_address};
use crate::groups::bookmarks::requests;
use crate::groups::bookmarks::{Bookmark, Nickname, Target};
use crate::groups::cache::GroupCache;

pub(super) fn declare(it: &mut Declarations) {
    it.define("bookmark.list", "GET /domains/{domain}/bookmarks", Viewer, "Shared bookmarks", list)
        .describe_group("Put rooms and URLs into users' clients");
    let text = "Create bookmark. Puts a room or URL into the clients of groups, single accounts or everybody.";
    it.define("bookmark.create", "POST /domains/{domain}/bookmarks", UserManager, text, create);
    let text = "Bookmark. Shows one bookmark and its recipients.";
    it.define("bookmark.get", "GET /domains/{domain}/bookmarks/{name}", Viewer, text, get);
    let text = "Update bookmark. Omitted fields keep their values.";
    it.define("bookmark.update", "PATCH /domains/{domain}/bookmarks/{name}", UserManager, text, update);
    let text = "Edit bookmark. Replaces all fields.";
    it.define("bookmark.set", "PUT /domains/{domain}/bookmarks/{name}", UserManager, text, replace);
    let text = "Delete bookmark. The room and the users' own bookmarks stay.";
    it.define("bookmark.delete", "DELETE /domains/{domain}/bookmarks/{name}", UserManager, text, delete);
    let text = "Bookmarks. Lists the shared bookmarks that name the group.";
    it.define("group.bookmarks", "GET /domains/{domain}/groups/{name}/bookmarks", Viewer, text, list_of_group);
    it.define_account_data(BookmarkPersonalData);
}

struct BookmarkPersonalData;

#[async_trait]
impl AccountData for BookmarkPersonalData {
    async fn export(&self, database: &dyn Database, account: &BareJid, export: &mut Export) -> Result<()> {
        let key = account_key(account);
        Ok(export.add_memberships(database, "bookmarks", &key, &key).await?)
    }
}

/// The address of the entity that holds a host's bookmarks. Fails if the domain is not a host, or is too long.
fn resolve_entity(call: &CommandContext, domain: &Domain) -> Result<BareJid> {
    call.require_host(domain.as_str())?;
    bookmarks_address(domain.as_str()).ok_or_else(|| {
        invalid!("bookmark-domain-too-long", "the domain {domain} is too long to have bookmarks", domain)
    })
}

async fn read_list(call: &CommandContext, domain: &Domain) -> Result<Arc<BookmarkList>> {
    // This only checks the domain.
    resolve_entity(call, domain)?;
    Ok(GroupCache::for_command(&call.engine(), domain.as_str()).reload_bookmarks(call.database()).await?)
}

#[derive(Deserialize, JsonSchema)]
struct OneBookmark {
    /// The domain whose accounts get the bookmark.
    domain: Domain,
    /// The bookmark's name.
    name: String,
}

impl OneBookmark {
    fn require<T>(&self, found: Option<T>) -> Result<T> {
        found.ok_or_else(|| not_found!("bookmark-not-found", "there is no bookmark {name:?}", name = self.name))
    }

    async fn read(&self, call: &CommandContext) -> Result<Bookmark> {
        let list = read_list(call, &self.domain).await?;
        self.require(list.by_name.get(&self.name).map(|it| Bookmark::clone(it)))
    }

    async fn send_request(&self, call: &CommandContext, request: impl ShardRequest) -> Result<()> {
        let answer = call.request(&resolve_entity(call, &self.domain)?, request).await;
        self.require(none_if_not_found(answer)?)?;
        Ok(())
    }
}

#[derive(Serialize, JsonSchema)]
struct Summary {
    name: String,
    /// The room or URL.
    target: String,
    /// Its name in clients, if that differs.
    label: Option<String>,
    /// Whether clients join the room by themselves.
    autojoin: bool,
    nickname: Nickname,
    /// Whether the URL is a news feed.
    rss: bool,
    /// Whether all accounts of the domain get it.
    everybody: bool,
    /// The groups whose members get it.
    groups: Vec<String>,
    /// The single accounts that get it.
    accounts: Vec<String>,
}

impl Summary {
    fn of(bookmark: &Bookmark) -> Self {
        Self {
            name: bookmark.name.clone(),
            target: bookmark.target.as_str().to_owned(),
            label: bookmark.label.clone(),
            autojoin: bookmark.autojoin,
            nickname: bookmark.nickname,
            rss: bookmark.is_feed,
            everybody: bookmark.is_for_everybody,
            groups: bookmark.groups.iter().cloned().collect(),
            accounts: bookmark.accounts.iter().map(ToString::to_string).collect(),
        }
    }
}

#[derive(Deserialize, JsonSchema)]
struct ListBookmarks {
    /// The domain whose bookmarks are listed.
    domain: Domain,
    #[serde(flatten)]
    listing: Listing,
}

async fn list(call: CommandContext, ListBookmarks { domain, listing }: ListBookmarks) -> Result<Page<Summary>> {
    let all = read_list(&call, &domain).await?;
    let window = Window::of(&listing);
    let candidates = all.by_name.range(window.start.to_owned()..).take(window.length).map(|(_, it)| &**it);
    let found = candidates.filter(|bookmark| {
        let searched_texts = [bookmark.name.as_str(), bookmark.display_name(), bookmark.target.as_str()];
        searched_texts.iter().any(|text| listing.matches_search(text))
    });
    window.page(found.map(Summary::of), all.by_name.len(), |it| it.name.clone())
}

async fn list_of_group(call: CommandContext, group: Group) -> Result<Page<Summary>> {
    // This fails if the group does not exist.
    group.sharing(&call).await?;
    let all = read_list(&call, &group.domain).await?;
    Ok(all.by_name.values().filter(|it| it.groups.contains(&group.name)).map(|it| Summary::of(it)).collect())
}

#[derive(Serialize, JsonSchema)]
struct Details {
    domain: Domain,
    #[serde(flatten)]
    bookmark: Summary,
}

async fn get(call: CommandContext, subject: OneBookmark) -> Result<Details> {
    Ok(Details { bookmark: Summary::of(&subject.read(&call).await?), domain: subject.domain })
}

#[derive(Deserialize, JsonSchema)]
struct EditableFields {
    /// Its name in clients. Empty for the bookmark's name.
    label: Option<String>,
    /// Clients join the room by themselves.
    autojoin: Option<bool>,
    /// The nickname that clients use in the room. With `none`, they choose.
    nickname: Option<Nickname>,
    /// The URL is a news feed.
    rss: Option<bool>,
    /// All accounts of the domain get it.
    everybody: Option<bool>,
    /// The groups whose members get it.
    groups: Option<Vec<String>>,
    /// The single accounts that get it, as user or user@domain.
    #[schemars(extend("items" = { "type": "string", "format": "account" }))]
    accounts: Option<Vec<String>>,
}

impl EditableFields {
    fn apply_to(self, current: Bookmark, domain: &Domain) -> Result<Bookmark> {
        let accounts = match self.accounts {
            Some(names) => names.iter().map(|name| parse_account(name, domain)).collect::<Result<_>>()?,
            None => current.accounts,
        };
        let bookmark = Bookmark {
            label: self.label.or(current.label).filter(|label| !label.is_empty()),
            autojoin: self.autojoin.unwrap_or(current.autojoin),
            nickname: self.nickname.unwrap_or(current.nickname),
            is_feed: self.rss.unwrap_or(current.is_feed),
            is_for_everybody: self.everybody.unwrap_or(current.is_for_everybody),
            groups: self.groups.map_or(current.groups, FromIterator::from_iter),
            accounts,
            ..current
        };
        bookmark.check().map_err(|cause| ErrorKind::Invalid.because(cause))?;
        Ok(bookmark)
    }
}

/// The response to a creation or an update. It warns if the bookmark has no recipients.
fn saved(is_new: bool, domain: Domain, bookmark: &Bookmark) -> Result<Saved<Details>> {
    let mut notice = if is_new {
        notice!("bookmark-created", "Created the bookmark {name:?}.", name = bookmark.name)
    } else {
        notice!("bookmark-saved", "Saved the bookmark {name:?}.", name = bookmark.name)
    };
    if !bookmark.is_for_everybody && bookmark.groups.is_empty() && bookmark.accounts.is_empty() {
        notice = notice
            .followed_by(notice!("bookmark-unused", "Nobody gets it until you name groups, accounts or everybody."));
    }
    Ok(Saved::new(notice, Details { domain, bookmark: Summary::of(bookmark) }))
}

fn parse_target(text: &str) -> Result<Target> {
    Target::parse(text.trim()).map_err(|cause| ErrorKind::Invalid.because(cause).at("target"))
}

#[derive(Deserialize, JsonSchema)]
struct WholeBookmark {
    #[serde(flatten)]
    subject: OneBookmark,
    /// A room's address, or a URL.
    target: String,
    #[serde(flatten)]
    fields: EditableFields,
}

impl WholeBookmark {
    fn parse(self) -> Result<(Bookmark, OneBookmark)> {
        let Self { subject, target, fields } = self;
        let blank = Bookmark::new(subject.name.clone(), parse_target(&target)?);
        Ok((fields.apply_to(blank, &subject.domain)?, subject))
    }
}

async fn replace(call: CommandContext, input: WholeBookmark) -> Result<Saved<Details>> {
    let (bookmark, subject) = input.parse()?;
    subject.send_request(&call, requests::Update { bookmark: bookmark.clone() }).await?;
    let is_new = false;
    saved(is_new, subject.domain, &bookmark)
}

async fn create(call: CommandContext, input: WholeBookmark) -> Result<Saved<Details>> {
    let (bookmark, subject) = input.parse()?;
    subject.send_request(&call, requests::Create { bookmark: bookmark.clone() }).await?;
    let is_new = true;
    saved(is_new, subject.domain, &bookmark)
}

#[derive(Deserialize, JsonSchema)]
#[schemars(transform = mark_fields_unchanged_if_omitted)]
struct Update {
    #[serde(flatten)]
    subject: OneBookmark,
    /// A room's address, or a URL.
    target: Option<String>,
    #[serde(flatten)]
    fields: EditableFields,
}

async fn update(call: CommandContext, Update { subject, target, fields }: Update) -> Result<Saved<Details>> {
    let mut current = subject.read(&call).await?;
    if let Some(target) = target {
        current.target = parse_target(&target)?;
    }
    let bookmark = fields.apply_to(current, &subject.domain)?;
    subject.send_request(&call, requests::Update { bookmark: bookmark.clone() }).await?;
    let is_new = false;
    saved(is_new, subject.domain, &bookmark)
}

async fn delete(call: CommandContext, subject: OneBookmark) -> Result<Done> {
    subject.send_request(&call, requests::Delete { name: subject.name.clone() }).await?;
    done!("bookmark-deleted", "Deleted the bookmark {name:?}.", name = subject.name)
}
