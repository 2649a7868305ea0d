//! User search (XEP-0055).

use std::collections::BTreeMap;

use vesta_xmpp::payload::data_form::Form;
use vesta_xmpp::{Element, Jid, ns};

use crate::commands::fill_form;
use crate::{Client, Error};

/// The feature of a search service, for [`Client::find_services`].
pub const NAMESPACE: &str = "jabber:iq:search";

impl Client {
    /// Fetches a service's search form. Returns `None` if the service supports only the fields `first`, `last`, `nick`
    /// and `email`.
    ///
    /// # Errors
    /// As [`Client::get`].
    pub async fn search_form(&self, service: &Jid) -> Result<Option<Form>, Error> {
        let query = self.get_required_payload(Some(service.clone()), &Element::new(NAMESPACE, "query")).await?;
        Ok(query.child(ns::DATA_FORMS, "x").map(Form::parse).transpose()?)
    }

    /// Searches by the fields of the service's form. Each result maps field names, including `jid`, to values.
    ///
    /// # Errors
    /// As [`fill_form`] and [`Client::set`].
    pub async fn search(
        &self,
        service: &Jid,
        criteria: &[(&str, &str)],
    ) -> Result<Vec<BTreeMap<String, String>>, Error> {
        let query = match self.search_form(service).await? {
            Some(form) => vec![fill_form(&form, criteria)?.to_element()],
            None => criteria
                .iter()
                .filter(|(name, _)| ["first", "last", "nick", "email"].contains(name))
                .map(|(name, value)| Element::new(NAMESPACE, name).with_text(*value))
                .collect(),
        };
        let Some(result) =
            self.set(Some(service.clone()), &Element::new(NAMESPACE, "query").with_children(query)).await?
        else {
            return Ok(Vec::new());
        };
        Ok(match result.child(ns::DATA_FORMS, "x").map(Form::parse).transpose()? {
            Some(form) => form
                .items
                .into_iter()
                .map(|row| row.into_iter().filter_map(|it| Some((it.name?, it.values.join("\n")))).collect())
                .collect(),
            None => {
                // Without a data form, each result has its fields as children and its JID as an attribute.
                let fields =
                    |item: &Element| Vec::from_iter(item.children().map(|it| (it.name().to_owned(), it.text())));
                result
                    .children()
                    .filter_map(|item| {
                        Some(fields(item).into_iter().chain([("jid".into(), item.attribute("jid")?.into())]).collect())
                    })
                    .collect()
            }
        })
    }
}
