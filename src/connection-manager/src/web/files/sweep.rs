//! Deletes stored files for which the routers have no metadata record: the file has expired, its account was removed, or its upload was not
//! completed.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use object_store::ObjectStoreExt;
use object_store::path::Path;
use vesta_xmpp::Element;

use super::{Files, NAMESPACE, SUBDOMAIN};
use crate::shared_state::SharedState;
use crate::web::WebServer;

/// How often each manager tries to acquire the lease that lets one manager run the sweep.
const LEASE_ATTEMPT_INTERVAL: Duration = Duration::from_secs(60);

type Error = Box<dyn std::error::Error + Send + Sync>;

pub(in crate::web) async fn sweep(web: Arc<WebServer>) {
    let Some(files) = &web.files else { return };
    loop {
        tokio::time::sleep(files.sweep_interval.min(LEASE_ATTEMPT_INTERVAL)).await;
        match SharedState::new(&web.shared).try_lease("file sweep", files.sweep_interval).await {
            Ok(true) => {}
            Ok(false) => continue,
            Err(error) => {
                tracing::debug!(%error, "cannot take the lease for deleting expired files; retrying");
                continue;
            }
        }
        for host in &web.shared.feature_offer().hosts {
            match sweep_host(&web, files, host).await {
                Ok(0) => {}
                Ok(count) => tracing::info!(host, count, "deleted expired files"),
                Err(error) => tracing::warn!(host, %error, "cannot delete expired files; retrying at the next sweep"),
            }
        }
    }
}

async fn sweep_host(web: &WebServer, files: &Files, host: &str) -> Result<usize, Error> {
    let mut deleted = 0;
    for owner in files.store.list_with_delimiter(Some(&Path::from_iter([host]))).await?.common_prefixes {
        // List the stored objects before the router's file metadata. Metadata is created before its object, so the second list covers every
        // object that must stay.
        let objects = files.store.list_with_delimiter(Some(&owner)).await?.objects;
        let list = Element::new(NAMESPACE, "list");
        let list = web.shared.uplink.call_service((owner.filename(), SUBDOMAIN, host), &list).await?;
        let list = list.ok_or("the router sent no list")?;
        let live: HashSet<_> = list.children().filter_map(|file| file.attribute("id")).collect();
        for object in objects.iter().filter(|it| it.location.filename().is_some_and(|id| !live.contains(id))) {
            files.store.delete(&object.location).await?;
            deleted += 1;
        }
    }
    Ok(deleted)
}
