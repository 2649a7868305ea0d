//! Publishes and fetches device lists and bundles, which are personal pubsub nodes.

use std::collections::HashMap;
use std::sync::Mutex;
use std::time::Duration;

use tokio::time::{Instant, timeout};
use vesta_xmpp::{BareJid, Element};

use super::elements;
use super::keys::Bundle;
use super::version::Version;
use crate::extension::{lock, not_found_as_none};
use crate::{Client, Error};

/// Only contacts announce their new devices, so a list is fetched again after this time.
const LIST_LIFETIME: Duration = Duration::from_secs(30);
const CACHED_LISTS_MAX: usize = 4_096;
/// One member's unreachable server must not hold up a room for long.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);
const ITEM_ID: &str = "current";
const OPEN: (&str, &str) = ("access_model", "open");

pub(super) fn list_node(version: Version) -> &'static str {
    match version {
        Version::Legacy => "eu.siacs.conversations.axolotl.devicelist",
        Version::Two => "urn:xmpp:omemo:2:devices",
    }
}

fn bundle_node(version: Version, device_id: u32) -> String {
    match version {
        Version::Legacy => format!("eu.siacs.conversations.axolotl.bundles:{device_id}"),
        Version::Two => "urn:xmpp:omemo:2:bundles".into(),
    }
}

/// The ids of an account's devices.
#[derive(Clone, Default)]
pub(super) struct DeviceLists {
    pub(super) legacy: Vec<u32>,
    pub(super) two: Vec<u32>,
}

pub(super) struct Directory {
    client: Client,
    lists: Mutex<HashMap<BareJid, (Instant, DeviceLists)>>,
}

impl Directory {
    pub(super) fn new(client: Client) -> Self {
        Self { client, lists: Mutex::default() }
    }

    async fn fetch_list(&self, account: &BareJid, version: Version) -> Result<Option<Element>, Error> {
        let newest = Some(1);
        let items = not_found_as_none(self.client.node(account.clone(), list_node(version)).items(newest).await)?;
        Ok(items.and_then(|mut items| items.pop()?.payload))
    }

    /// A list that its server refuses or does not send counts as empty.
    async fn fetch_ids(&self, account: &BareJid, version: Version) -> Result<Vec<u32>, Error> {
        let fetched = timeout(LOOKUP_TIMEOUT, self.fetch_list(account, version)).await;
        match fetched.unwrap_or(Err(Error::TimedOut("fetching a device list"))) {
            Ok(list) => Ok(list.as_ref().map(elements::read_device_list).unwrap_or_default()),
            Err(error @ (Error::Refused(_) | Error::TimedOut(_) | Error::Malformed(_))) => {
                tracing::info!(%account, ?version, %error, "cannot read an OMEMO device list");
                Ok(Vec::new())
            }
            Err(error) => Err(error),
        }
    }

    pub(super) async fn device_lists(&self, account: &BareJid) -> Result<DeviceLists, Error> {
        let cached = lock(&self.lists).get(account).cloned();
        if let Some((fetched_at, lists)) = cached
            && fetched_at.elapsed() < LIST_LIFETIME
        {
            return Ok(lists);
        }
        let (legacy, two) =
            tokio::try_join!(self.fetch_ids(account, Version::Legacy), self.fetch_ids(account, Version::Two))?;
        let lists = DeviceLists { legacy, two };
        let mut cache = lock(&self.lists);
        if cache.len() >= CACHED_LISTS_MAX {
            cache.clear();
        }
        cache.insert(account.clone(), (Instant::now(), lists.clone()));
        Ok(lists)
    }

    pub(super) fn forget(&self, account: &BareJid) {
        lock(&self.lists).remove(account);
    }

    /// Forgets an account's lists if they lack this device.
    pub(super) fn note_device(&self, account: &BareJid, device_id: u32) {
        let mut cache = lock(&self.lists);
        if cache
            .get(account)
            .is_some_and(|(_, lists)| !lists.legacy.contains(&device_id) && !lists.two.contains(&device_id))
        {
            cache.remove(account);
        }
    }

    /// `None` if the bundle is missing or invalid. Lists often keep devices that no longer exist.
    pub(super) async fn fetch_bundle(&self, account: &BareJid, version: Version, device_id: u32) -> Option<Bundle> {
        let node = self.client.node(account.clone(), &bundle_node(version, device_id));
        let fetch = async {
            match version {
                Version::Legacy => Ok(node.items(Some(1)).await?.pop()),
                Version::Two => node.item(&device_id.to_string()).await,
            }
        };
        let fetched = timeout(LOOKUP_TIMEOUT, fetch).await.unwrap_or(Err(Error::TimedOut("fetching a bundle")));
        let bundle = match fetched {
            Ok(item) => elements::read_bundle(version, &item?.payload?),
            Err(error) => Err(error.into()),
        };
        bundle.inspect_err(|error| tracing::info!(%account, device_id, %error, "cannot read an OMEMO bundle")).ok()
    }

    pub(super) async fn publish_bundle(&self, version: Version, device_id: u32, bundle: &Bundle) -> Result<(), Error> {
        let node = self.client.personal_node(&bundle_node(version, device_id));
        let element = elements::write_bundle(version, bundle);
        match version {
            Version::Legacy => node.publish_configured(ITEM_ID, element, &[OPEN]).await,
            Version::Two => {
                node.publish_configured(&device_id.to_string(), element, &[OPEN, ("max_items", "max")]).await
            }
        }
    }

    /// Adds a device to the account's own lists that lack it.
    pub(super) async fn announce(&self, account: &BareJid, device_id: u32) -> Result<(), Error> {
        for version in Version::ALL {
            let list = self.fetch_list(account, version).await?;
            if list.as_ref().is_none_or(|list| !elements::read_device_list(list).contains(&device_id)) {
                let list = elements::with_device(version, list, device_id);
                self.client.personal_node(list_node(version)).publish_configured(ITEM_ID, list, &[OPEN]).await?;
            }
        }
        Ok(())
    }
}
