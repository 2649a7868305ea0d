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
        let request = Element::new(NAMESPACE, "query").with_children(query);
        let Some(result) = self.set(Some(service.clone()), &request).await? else { return Ok(Vec::new()) };
        match result.child(ns::DATA_FORMS, "x") {
            Some(form) => Ok(parse_form_results(Form::parse(form)?)),
            None => Ok(result.children().filter_map(parse_plain_result).collect()),
        }
    }
}

/// Reads the results from the rows of a data form. A field's values are joined with line breaks.
fn parse_form_results(form: Form) -> Vec<BTreeMap<String, String>> {
    let mut results = Vec::new();
    for row in form.items {
        let mut fields = BTreeMap::new();
        for field in row {
            if let Some(name) = field.name {
                fields.insert(name, field.values.join("\n"));
            }
        }
        results.push(fields);
    }
    results
}

/// Reads one result of a service without data forms. It has its fields as children, and its JID as an attribute.
fn parse_plain_result(item: &Element) -> Option<BTreeMap<String, String>> {
    let jid = item.attribute("jid")?;
    let mut fields: BTreeMap<_, _> = item.children().map(|field| (field.name().to_owned(), field.text())).collect();
    fields.insert("jid".to_owned(), jid.to_owned());
    Some(fields)
}
