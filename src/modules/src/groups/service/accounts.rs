//! Applies a group's change to an online account.

use async_trait::async_trait;
use vesta_engine::hooks::{Context, Flow, Hook, Signal};
use vesta_xmpp::StanzaError;
use vesta_xmpp::stanza_error::Condition;

use crate::entity::{attribute_or_empty, parse_stored_xml};
use crate::groups::Groups;
use crate::groups::loading::Cause;
use crate::groups::publish::NOTICE_SIGNAL;
use crate::groups::publish::notices::Notice;
use crate::groups::requests::members_of;
use crate::groups::stored::GroupId;
use crate::xep0163_pep::group_members::request_last_items;

#[async_trait]
impl Hook<Signal> for Groups {
    async fn on(&self, context: &mut Context<'_>, signal: &mut Signal) -> Flow {
        if let Err(error) = self.apply_notice(context, signal).await {
            tracing::warn!(account = %context.account.jid, ?error, "cannot push a group change; the client gets it at its next login. Check the database");
        }
        Flow::Continue
    }
}

impl Groups {
    /// Updates the account's roster and presence, and its subscriptions with members on other domains.
    async fn apply_notice(&self, context: &mut Context<'_>, signal: &Signal) -> Result<(), StanzaError> {
        let Notice { contacts, viewers } = match signal.name {
            NOTICE_SIGNAL => Notice::decode(&signal.body).ok_or(Condition::BadRequest)?,
            _ => self.read_legacy_signal(context, signal).await?,
        };
        let account = context.account.jid.clone();
        let view = self.cache.view(context, &account).await?.roster.clone();
        let shown = contacts.iter().filter(|it| it.as_str() != account.as_str() && view.shows(it)).cloned().collect();
        let has_other_domains = contacts.iter().any(|it| it.domain() != account.domain());
        context.group_view_changed(contacts, viewers).await?;
        request_last_items(context, shown);
        if has_other_domains {
            self.update_subscriptions(context).await?;
        }
        Ok(())
    }

    /// Turns an older router's signal into a notice, and reloads the group unless its new version is cached.
    async fn read_legacy_signal(&self, context: &Context<'_>, signal: &Signal) -> Result<Notice, StanzaError> {
        let change = parse_stored_xml(&signal.body)?;
        let groups = self.cache.current(context).await?;
        let name = attribute_or_empty(&change, "name");
        let mut contacts = members_of(&change)?;
        let known = groups.query(context, |it| Some(it.known(GroupId::of_name(&name)))).await?;
        // The signal's topic is the group's new version.
        let confirmed_header = known.filter(|it| it.is_confirmed).and_then(|it| it.header);
        let is_current = confirmed_header.is_some_and(|it| it.version == *signal.topic);
        if !is_current {
            groups.reload(context.store(), &name, Cause::Announcement).await?;
        }
        let stays_hidden = change.attribute("hidden").is_some() && change.name() != "configure";
        if stays_hidden {
            return Ok(Notice::default());
        }
        // If the change is about this account itself, its items for all members may have changed.
        let concerns_own_membership = contacts.contains(context.account.jid.as_str());
        if concerns_own_membership && let Some(group) = groups.query(context, |it| it.group(&name)).await? {
            contacts.extend(group.members().iter().cloned());
        }
        Ok(Notice { viewers: contacts.iter().cloned().collect(), contacts })
    }
}
