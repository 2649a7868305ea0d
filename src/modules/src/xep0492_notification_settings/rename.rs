//! Moves the setting for a renamed contact to its new address.

use async_trait::async_trait;
use vesta_engine::hooks::{Context, Flow, Hook};
use vesta_engine::rename::Rename;

use super::{NAMESPACE, NotificationSettings};

#[async_trait]
impl Hook<Rename> for NotificationSettings {
    async fn on(&self, context: &mut Context<'_>, rename: &mut Rename) -> Flow {
        self.0.follow_rename(context, NAMESPACE, rename).await
    }
}
