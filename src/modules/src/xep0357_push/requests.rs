//! Enables, disables and revokes registrations (§5, §6).

use std::sync::Arc;

use async_trait::async_trait;
use vesta_engine::StoreError;
use vesta_engine::hooks::{AccessRevoked, Context, Flow, Hook, IqAnswer, IqHandler, IqRequest};
use vesta_engine::login::SessionLogin;
use vesta_xmpp::ns;

use super::app_server::AppServer;
use super::registration::{Registration, Target, check_request_size};
use super::stored;

/// Handles a client's `<enable/>` and `<disable/>`, and removes the registrations of devices that lose their access.
pub(super) struct Requests {
    pub(super) registrations_max: usize,
    pub(super) app_server: Option<Arc<AppServer>>,
}

#[async_trait]
impl IqHandler for Requests {
    async fn answer(&self, context: &mut Context<'_>, request: &IqRequest<'_>) -> IqAnswer {
        let payload = request.payload()?;
        let target = Target::parse(&payload)?;
        let options = payload.child(ns::DATA_FORMS, "x");
        if payload.name() == "disable" {
            disable(context, &target).await?;
            return Ok(None);
        }
        crate::xep0175_anonymous::check_guest_may_send_to(context, request.from, &target.service)?;
        check_request_size(request.stanza)?;
        let requested = Registration::new(context, target, request.from).await?;
        match self.app_server.as_ref().filter(|it| it.address.domain() == requested.target.service.domain()) {
            Some(app_server) => app_server.enable(context, requested, options).await?,
            None => self.enable(context, Registration { publish_options: options.cloned(), ..requested }).await?,
        }
        Ok(None)
    }
}

impl Requests {
    /// Stores a registration for a third-party app server.
    async fn enable(&self, context: &mut Context<'_>, requested: Registration) -> Result<(), StoreError> {
        let all = stored::load_valid(context).await?;
        // A full list loses its oldest registration, so a repeated request must move its registration to the end.
        // The write is unnecessary only if the registration is already there, unchanged.
        let is_already_newest = all.last() == Some(&requested);
        if !is_already_newest {
            return stored::save_with(context, all.to_vec(), requested, self.registrations_max).await;
        }
        if let Some(session) = context.session {
            stored::allow_hibernation(context, session, &all).await;
        }
        Ok(())
    }
}

/// Removes the registrations for a service or one of its nodes. A device that a command has registered stays, to be
/// enabled again.
async fn disable(context: &mut Context<'_>, target: &Target) -> Result<(), StoreError> {
    let all = stored::load_valid(context).await?.to_vec();
    let mut kept = Vec::new();
    for mut registration in all {
        let is_selected = match target.node {
            Some(_) => registration.target == *target,
            None => registration.target.service == target.service,
        };
        if !is_selected {
            kept.push(registration);
            continue;
        }
        let Some(native) = &mut registration.native else { continue };
        // Only the registration command issues a secret.
        let is_registered_by_command = native.secret.is_some();
        if is_registered_by_command {
            native.is_enabled = false;
            kept.push(registration);
        }
    }
    stored::save(context, kept).await
}

#[async_trait]
impl Hook<AccessRevoked> for Requests {
    async fn on(&self, context: &mut Context<'_>, event: &mut AccessRevoked) -> Flow {
        match revoke_registrations(context, event.device.as_deref()).await {
            Ok(()) => Flow::Continue,
            Err(error) => Flow::Reject(error.into()),
        }
    }
}

/// Removes the registrations of `revoked_device`. Without a device, removes all except those of the session that has
/// changed the password.
async fn revoke_registrations(context: &mut Context<'_>, revoked_device: Option<&str>) -> Result<(), StoreError> {
    let mut all = stored::load_all(context).await?.to_vec();
    if all.is_empty() {
        return Ok(());
    }
    let current_device =
        context.session.map(|it| (it.jid.resource().to_owned(), SessionLogin::from_session(it).device.to_owned()));
    let is_current_device = |registration: &Registration| {
        let Some((resource, device)) = &current_device else { return false };
        *resource == registration.resource && registration.device.as_ref().is_none_or(|id| id == device)
    };
    if let Some(revoked) = revoked_device {
        // A registration without a recorded device may belong to the revoked device, so it is removed too.
        all.retain(|it| it.device.as_deref().is_some_and(|id| id != revoked));
    } else {
        let generation = context.access().await?.map(|access| access.generation);
        all.retain(is_current_device);
        // The remaining registrations stay valid under the new credential generation.
        for registration in &mut all {
            registration.generation = generation;
        }
    }
    stored::save(context, all).await
}
