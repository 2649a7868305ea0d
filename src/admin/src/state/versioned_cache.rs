//! Parsed documents of higher layers, each valid for one stored version.

use std::any::Any;
use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;

type Document = Arc<dyn Any + Send + Sync>;

#[derive(Default)]
pub(crate) struct VersionedCache(Mutex<HashMap<String, (u64, Document)>>);

impl VersionedCache {
    pub(crate) fn get<T: Any + Send + Sync>(&self, key: &str, version: u64) -> Option<Arc<T>> {
        self.0.lock().get(key).filter(|it| it.0 == version)?.1.clone().downcast().ok()
    }

    pub(crate) fn insert(&self, key: &str, version: u64, document: Document) {
        self.0.lock().insert(key.into(), (version, document));
    }
}
