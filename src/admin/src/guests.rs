//! Removes the guest accounts that no session's end has removed: the guest never bound a resource, or the server was killed.

use std::sync::Arc;
use std::time::Duration;

use vesta_engine::login::identity_key;
use vesta_wire::administration::AccountAction;

use crate::Admin;
use crate::error::{Result, optional};
use crate::types::now;

const INTERVAL: Duration = Duration::from_secs(600);

pub(crate) async fn run(admin: Arc<Admin>) {
    loop {
        tokio::time::sleep(INTERVAL).await;
        for host in admin.hosts_with("anonymous") {
            if let Err(error) = sweep(&admin, &host).await {
                tracing::debug!(host, %error, "cannot remove old guest accounts; retrying later");
            }
        }
    }
}

async fn sweep(admin: &Admin, host: &str) -> Result<()> {
    if admin.count(&format!("guests {host}"), INTERVAL.as_secs()).await? > 1 {
        return Ok(());
    }
    let created_before = now() - INTERVAL.as_millis() as u64;
    let accounts = admin.store.older_accounts_with(host, &identity_key("anonymous"), created_before).await?;
    for account in &accounts {
        // The account's own leader answers, so an unreachable router cannot make a guest look offline.
        let sessions = optional(
            admin
                .ask(account, false, vesta_xmpp::Element::new(vesta_engine::admin_requests::NAMESPACE, "devices"))
                .await,
        )?;
        if sessions.is_some_and(|it| it.attribute("sessions") == Some("0")) {
            optional(admin.act(account, AccountAction::Remove).await)?;
        }
    }
    Ok(())
}
