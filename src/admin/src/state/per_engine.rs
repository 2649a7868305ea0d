//! A value that is derived from all virtual hosts, and computed again only after the router's engine has changed.

use std::sync::{Arc, Weak};

use vesta_engine::Engine;

#[derive(Default)]
pub(crate) struct PerEngine<T> {
    /// The engine that `value` was computed from.
    engine: Weak<Engine>,
    value: T,
}

impl<T> PerEngine<T> {
    pub(crate) fn get(&mut self, engine: &Arc<Engine>, compute: impl FnOnce(&Engine) -> T) -> &T {
        if self.engine.as_ptr() != Arc::as_ptr(engine) {
            self.value = compute(engine);
            self.engine = Arc::downgrade(engine);
        }
        &self.value
    }
}
