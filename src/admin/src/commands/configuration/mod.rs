//! Commands for virtual hosts, their certificates and the run-time settings.

pub(crate) mod certificates;
pub(crate) mod checklist;
pub(crate) mod domain_status;
pub(crate) mod domains;
pub(crate) mod properties;
pub(crate) mod property_secrets;
pub(crate) mod room_services;
pub(crate) mod secrets;
pub(crate) mod setting_topics;
pub(crate) mod tenants;
