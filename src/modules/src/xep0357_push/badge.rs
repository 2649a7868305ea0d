//! The number on an app's icon.

use vesta_engine::StoreError;
use vesta_engine::hooks::Context;
use vesta_engine::push::Platform;

use super::registration::Registration;
use super::stored;

/// The signal by which an account tells its own push module that the user has read messages.
pub(super) const CHANGE_SIGNAL: &str = "push-badge";

/// Whether the device can get a new badge without an alert.
pub(super) fn takes_updates(registration: &Registration) -> bool {
    matches!(registration.platform(), Some(Platform::Apns | Platform::Fcm))
}

/// Updates the badges of the account's sleeping devices, after the user has read messages elsewhere.
pub(crate) async fn unread_total_changed(context: &mut Context<'_>) {
    let all = stored::load_all(context).await;
    if log_error(context, all).is_some_and(|all| all.iter().any(takes_updates)) {
        context.signal(CHANGE_SIGNAL, "", Default::default(), &[context.account.jid.clone().into()]);
    }
}

/// The number for the badge, which is the inbox's unread total. On a host without the inbox, it is the larger of
/// `missed_messages` and the number of offline messages. `None` if the store fails.
pub(super) async fn count(context: &mut Context<'_>, missed_messages: u64) -> Option<u64> {
    let count = match crate::xep0430_inbox::unread_total(context).await.transpose() {
        Some(total) => total,
        None => context.offline_message_count().await.map(|offline| offline.max(missed_messages)),
    };
    log_error(context, count)
}

fn log_error<T>(context: &Context<'_>, outcome: Result<T, StoreError>) -> Option<T> {
    let account = &context.account.jid;
    outcome.inspect_err(|error| tracing::warn!(%account, %error, "cannot update a badge; check the database")).ok()
}
