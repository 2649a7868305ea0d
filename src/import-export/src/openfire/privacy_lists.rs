//! Imports privacy lists.

use std::collections::BTreeMap;

use vesta_xmpp::Element;

use super::Import;
use crate::privacy::{self, NS_PRIVACY};
use crate::{Result, xml};

/// Collects each account's `<list/>` and `<default/>` elements (XEP-0016), and imports them together.
pub(super) fn import(import: &mut Import<'_>) -> Result<()> {
    let mut by_account = BTreeMap::<_, Vec<_>>::new();
    import.for_each_row("ofprivacylist", "privacy lists", &["username", "name"], |context, row| {
        let account = context.row_account(row)?;
        let elements = by_account.entry(account).or_default();
        let name = xml::sanitize(row.text("name"));
        let named = |element| Element::new(NS_PRIVACY, element).with("name", &name);
        let stored_list = xml::parse_payload(row.text("list"))?;
        elements.push(named("list").with_children(stored_list.children().cloned()));
        if row.flag("isdefault") {
            elements.push(named("default"));
        }
        Ok(())
    })?;
    by_account.iter().try_for_each(|(account, elements)| privacy::import(import.context.importer, account, elements))
}
