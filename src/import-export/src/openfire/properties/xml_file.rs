//! Reads `openfire.xml` and `security.xml`, in which `<a><b>` holds the property `a.b`.

use std::path::Path;

use vesta_xmpp::Element;

use crate::Result;

/// A property as Openfire stores it.
#[derive(Clone)]
pub(super) struct StoredProperty {
    pub(super) name: String,
    pub(super) value: String,
    pub(super) is_encrypted: bool,
    pub(super) iv: Option<String>,
}

#[derive(Default)]
pub(in crate::openfire) struct XmlFile {
    /// The name of the root element.
    pub(in crate::openfire) root: String,
    pub(super) properties: Vec<StoredProperty>,
}

impl XmlFile {
    pub(in crate::openfire) fn read(path: &Path) -> Result<Self> {
        let root = crate::xep0227::read_document(path)?;
        let mut file = Self { root: root.name().into(), properties: Vec::new() };
        file.add_children("", &root);
        Ok(file)
    }

    fn add_children(&mut self, prefix: &str, parent: &Element) {
        for element in parent.children() {
            let name = format!("{prefix}{}", element.name());
            self.add_children(&format!("{name}."), element);
            let value = element.text().trim().to_owned();
            if !value.is_empty() {
                let is_encrypted = element.attribute("encrypted").is_some_and(|it| it != "false");
                let iv = element.attribute("iv").map(String::from);
                self.properties.push(StoredProperty { name, value, is_encrypted, iv });
            }
        }
    }

    pub(in crate::openfire) fn values(&self, name: &'static str) -> impl Iterator<Item = &str> {
        self.properties.iter().filter(move |it| it.name == name).map(|it| it.value.as_str())
    }

    pub(in crate::openfire) fn value(&self, name: &'static str) -> Option<&str> {
        self.values(name).next()
    }
}
