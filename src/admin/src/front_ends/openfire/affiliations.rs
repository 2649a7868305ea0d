//! The routes of Openfire's REST API for the affiliations of users and groups with a room. A request computes the new
//! state first, and then applies the differences.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use vesta_xmpp::BareJid;

use super::call::{Call, batches, strings};
use super::failure::{Failure, Outcome};
use super::{groups, invitations, services};
use crate::command_registry::text_of;
use crate::error::{Result, none_if_not_found};

const AFFILIATIONS: [&str; 4] = ["owner", "admin", "member", "outcast"];

/// A user, domain or group that holds an affiliation with a room.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Holder {
    /// A user, or a banned domain.
    Address(String),
    Group(String),
}

impl Holder {
    async fn existing_group(call: &Call, name: &str) -> Result<Self> {
        call.run("group.get", groups::input(call, name)).await?;
        Ok(Self::Group(name.to_owned()))
    }

    fn name(&self) -> &str {
        let (Self::Address(name) | Self::Group(name)) = self;
        name
    }

    async fn users(&self, call: &Call) -> Result<BTreeSet<String>> {
        match self {
            Self::Address(address) => Ok([address.clone()].into()),
            Self::Group(name) => Ok(none_if_not_found(groups::members(call, name).await)?.unwrap_or_default()),
        }
    }
}

/// A room's affiliations: each holder with the name of its affiliation.
#[derive(Clone, Default)]
pub(super) struct Affiliations(BTreeMap<Holder, String>);

impl Affiliations {
    pub(super) async fn load(call: &Call, room: &str) -> Result<Self> {
        let mut all = BTreeMap::new();
        for row in call.list("room.affiliations", json!({ "room": room })).await? {
            all.insert(Holder::Address(text_of(&row["member"])), text_of(&row["affiliation"]));
        }
        for row in call.list("room.groups", json!({ "room": room })).await? {
            all.insert(Holder::Group(text_of(&row["group"])), text_of(&row["affiliation"]));
        }
        Ok(Self(all))
    }

    fn of(&self, holder: &Holder) -> &str {
        self.0.get(holder).map_or("none", String::as_str)
    }

    fn holders(&self, affiliation: &str) -> Vec<&Holder> {
        self.0.iter().filter(|(_, it)| *it == affiliation).map(|(holder, _)| holder).collect()
    }

    fn remove_holders_of(&mut self, affiliation: &str) {
        self.0.retain(|_, held| held != affiliation);
    }

    /// Makes the caller's account the owner, if there is no other and the account has no affiliation.
    pub(super) fn add_default_owner(&mut self, call: &Call) {
        if let Some(account) = call.caller.account.as_ref()
            && self.holders("owner").is_empty()
        {
            self.0.entry(Holder::Address(account.to_string())).or_insert_with(|| "owner".into());
        }
    }

    /// Adds the lists of users and groups to a room entity.
    pub(super) async fn write_fields(&self, call: &Call, room: &mut Value) -> Result<()> {
        for affiliation in AFFILIATIONS {
            let mut users = BTreeSet::new();
            let mut groups = Vec::new();
            for holder in self.holders(affiliation) {
                if let Holder::Group(name) = holder {
                    groups.push(name);
                }
                if matches!(holder, Holder::Address(_)) || call.query.flag("expandGroups") {
                    users.extend(holder.users(call).await?);
                }
            }
            room[format!("{affiliation}s")] = json!(users);
            room[format!("{affiliation}Groups")] = json!(groups);
        }
        Ok(())
    }

    /// Resolves a JID or a user name to the addresses that should get `affiliation`. A name such as `spam.example` can
    /// be a user name or a domain. If no account has that name, a ban covers both.
    async fn resolve_addresses(&self, call: &Call, name: &str, affiliation: &str) -> Result<Vec<Holder>> {
        let account = call.account_jid(name);
        let domain = BareJid::parse(name.trim()).ok().filter(|it| it.local().is_none()).map(|it| it.to_string());
        // The name can stand for an account, for a domain, or for both.
        let meanings = Vec::from_iter(account.iter().chain(&domain).cloned().map(Holder::Address));
        // A meaning that has the affiliation already is preferred.
        let listed = Vec::from_iter(meanings.iter().filter(|it| self.of(it) == affiliation).cloned());
        if !listed.is_empty() {
            return Ok(listed);
        }
        let account = account?;
        let may_be_domain = affiliation == "outcast" && domain.is_some_and(|it| it.contains('.'));
        if may_be_domain && !call.account_exists(&account).await? {
            return Ok(meanings);
        }
        Ok(vec![Holder::Address(account)])
    }

    /// The users and groups that an affiliation route names.
    async fn named_holders(&self, call: &Call) -> Result<Vec<Holder>> {
        if !call.path("groupname").is_empty() {
            return Ok(vec![Holder::existing_group(call, call.path("groupname")).await?]);
        }
        let mut holders = Vec::new();
        for name in call.path_or_list("jid", call.path("affiliation")) {
            holders.extend(self.resolve_user_or_group(call, name).await?);
        }
        Ok(holders)
    }

    /// The holders that one name in an affiliation route stands for. It may be a user's name or a group's.
    async fn resolve_user_or_group(&self, call: &Call, name: String) -> Result<Vec<Holder>> {
        let affiliation = requested_affiliation(call);
        // The holders that have the affiliation already under exactly this name.
        let mut listed = vec![Holder::Group(name.clone()), Holder::Address(name.clone())];
        listed.retain(|holder| self.of(holder) == affiliation);
        // A group's name need not be a valid address, so this error counts only where the addresses are used.
        let addresses = self.resolve_addresses(call, &name, affiliation).await;

        // A script may send back, in the request's body, the list that it has read. That list does not say which names
        // are groups, so a name that is already listed keeps its meaning.
        let is_from_body = call.path("jid").is_empty();
        if is_from_body && !listed.is_empty() {
            let mut holders = if listed.contains(&Holder::Address(name)) { addresses? } else { Vec::new() };
            holders.extend(listed);
            return Ok(holders);
        }
        let is_affiliated_address = addresses.iter().flatten().any(|holder| self.0.contains_key(holder));
        if !is_affiliated_address && groups::is_meant_by(call, &name).await? {
            return Ok(vec![Holder::Group(name)]);
        }
        addresses
    }

    /// Returns these affiliations as changed by the lists in a room entity. An affiliation keeps its holders if the
    /// entity has neither its list of users nor its list of groups. The owners also stay if no new owner is given.
    pub(super) async fn with_fields(&self, call: &Call, room: &Value) -> Outcome<Self> {
        let mut new = self.clone();
        let mut given = BTreeMap::new();
        for affiliation in AFFILIATIONS {
            let users = &room[format!("{affiliation}s")];
            let groups = &room[format!("{affiliation}Groups")];
            let mut holders = BTreeSet::new();
            for name in strings(users) {
                holders.extend(self.resolve_addresses(call, &name, affiliation).await?);
            }
            for name in strings(groups) {
                holders.insert(Holder::existing_group(call, &name).await?);
            }
            let is_omitted = users.is_null() && groups.is_null();
            let lacks_new_owner = affiliation == "owner" && holders.is_empty();
            if !is_omitted && !lacks_new_owner {
                new.remove_holders_of(affiliation);
            }
            for holder in holders {
                let previous = given.insert(holder.clone(), affiliation.to_owned());
                if let Some(other) = previous {
                    let name = holder.name();
                    let notice =
                        notice!("affiliation-ambiguous", "{name} cannot be both {other} and {affiliation}", name);
                    return Err(Failure::conflict(notice));
                }
            }
        }
        new.0.extend(given);
        self.check_owner_remains(&new)?;
        Ok(new)
    }

    fn check_owner_remains(&self, new: &Self) -> Outcome<()> {
        let loses_owners = new.holders("owner").is_empty() && !self.holders("owner").is_empty();
        let refusal = Failure::conflict(notice!("room-owner-required", "a room needs an owner"));
        if loses_owners { Err(refusal) } else { Ok(()) }
    }

    /// The holders that have this affiliation in `new`, and another one now.
    fn newly(&self, new: &Self, affiliation: &str) -> Vec<Holder> {
        // A holder whose affiliation becomes `none` is absent from `new`.
        let candidates = if affiliation == "none" { self } else { new };
        candidates.0.keys().filter(|it| new.of(it) == affiliation && self.of(it) != affiliation).cloned().collect()
    }

    /// Applies the differences, or none of them.
    pub(super) async fn change_to(&self, new: &Self, call: &Call, room: &str) -> Outcome<()> {
        self.check_owner_remains(new)?;
        let outcome = self.apply_differences(new, call, room).await;
        let Err(error) = outcome else { return Ok(()) };
        let rollback = self.undo_change_to(new, call, room).await;
        Err(Failure::from(error).after_rollback(rollback))
    }

    /// Undoes the part of a change to `new` that was applied. Concurrent changes to other holders stay.
    pub(super) async fn undo_change_to(&self, new: &Self, call: &Call, room: &str) -> Result<()> {
        let current = Self::load(call, room).await?;
        let is_changed = |holder: &Holder| self.of(holder) != new.of(holder);
        let kept = current.0.iter().filter(|(holder, _)| !is_changed(holder));
        let restored = kept.chain(self.0.iter().filter(|(holder, _)| is_changed(holder)));
        let restored = Self(restored.map(|(holder, it)| (holder.clone(), it.clone())).collect());
        current.apply_differences(&restored, call, room).await
    }

    /// Runs the commands that lead from these affiliations to `new`.
    /// Grants come before removals, so that the room keeps an owner and no member is removed in between.
    pub(super) async fn apply_differences(&self, new: &Self, call: &Call, room: &str) -> Result<()> {
        for affiliation in ["owner", "admin", "member", "outcast", "none"] {
            let (groups, users): (Vec<_>, Vec<_>) =
                self.newly(new, affiliation).into_iter().partition(|it| matches!(it, Holder::Group(_)));
            for users in batches(&Vec::from_iter(users.iter().map(Holder::name))) {
                call.run("room.set-affiliations", json!({ "room": room, "users": users, "affiliation": affiliation }))
                    .await?;
            }
            for group in groups {
                let input = json!({ "room": room, "group": group.name(), "affiliation": affiliation });
                call.run("room.group-affiliation", input).await?;
            }
        }
        Ok(())
    }

    /// Invites the new owners, admins and members, if the query asks for it.
    pub(super) async fn invite_newcomers(&self, new: &Self, call: &Call, room: &str) -> Outcome<()> {
        if !call.query.flag("sendInvitations") {
            return Ok(());
        }
        let mut invited = BTreeSet::new();
        for affiliation in ["owner", "admin", "member"] {
            let mut users = BTreeSet::new();
            for holder in self.newly(new, affiliation) {
                users.extend(holder.users(call).await?);
            }
            let reason = format!("You were added to the {affiliation}s of {room}.");
            invitations::send(call, room, &users - &invited, Some(&reason)).await?;
            invited.extend(users);
        }
        Ok(())
    }
}

/// The affiliation that the path names in the plural, such as `owner` for `owners`.
fn requested_affiliation(call: &Call) -> &str {
    call.path("affiliation").trim_end_matches('s')
}

pub(super) async fn list(call: &Call) -> Outcome<Value> {
    let all = Affiliations::load(call, &services::requested_room(call)?).await?;
    let names = Vec::from_iter(all.holders(requested_affiliation(call)).into_iter().map(Holder::name));
    Ok(json!({ call.path("affiliation"): names }))
}

pub(super) async fn add(call: &Call) -> Outcome<()> {
    grant(call, OtherHolders::Keep).await
}

pub(super) async fn replace(call: &Call) -> Outcome<()> {
    grant(call, OtherHolders::Remove).await
}

/// What happens to the holders of an affiliation that a request does not name.
#[derive(Clone, Copy, PartialEq, Eq)]
enum OtherHolders {
    Keep,
    Remove,
}

async fn grant(call: &Call, others: OtherHolders) -> Outcome<()> {
    let room = services::requested_room(call)?;
    let affiliation = requested_affiliation(call);
    let old = Affiliations::load(call, &room).await?;
    let mut new = old.clone();
    if others == OtherHolders::Remove {
        new.remove_holders_of(affiliation);
    }
    new.0.extend(old.named_holders(call).await?.into_iter().map(|holder| (holder, affiliation.to_owned())));
    old.change_to(&new, call, &room).await?;
    old.invite_newcomers(&new, call, &room).await
}

pub(super) async fn remove(call: &Call) -> Outcome<()> {
    let room = services::requested_room(call)?;
    let affiliation = requested_affiliation(call);
    let old = Affiliations::load(call, &room).await?;
    let mut new = old.clone();
    for holder in old.named_holders(call).await? {
        let held = new.0.remove(&holder);
        if held.as_deref() != Some(affiliation) {
            let name = holder.name();
            let notice = notice!("affiliation-not-held", "{name} is not in the room's list of {affiliation}s", name);
            return Err(Failure::conflict(notice));
        }
    }
    old.change_to(&new, call, &room).await
}
