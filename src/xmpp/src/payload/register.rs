//! XEP-0077: In-Band Registration (version 2.4).

use super::data_form::Form;
use super::{PayloadError, child_text, expect_element};
use crate::{Element, Secret, ns};

/// `<query xmlns='jabber:iq:register'/>` in all its uses (§3): the request for the fields and its response, a
/// registration, a password change, and an account removal.
#[derive(Clone, Debug, Default)]
pub struct Register {
    /// `<registered/>`: the requester is already registered (§3.1).
    pub registered: bool,
    /// `<remove/>`: requests deletion of the account (§3.2).
    pub remove: bool,
    /// Human-readable instructions.
    pub instructions: Option<String>,
    /// The localpart, as typed. It is empty when the server asks for the field.
    pub username: Option<String>,
    /// The password, as typed. It is empty when the server asks for the field.
    pub password: Option<Secret>,
    /// A form that replaces the fields (§5).
    pub form: Option<Form>,
}

impl Register {
    /// Reads a `<query/>`.
    ///
    /// # Errors
    /// The element is not a registration query, the data form is malformed, or `<remove/>` has siblings (§3.2).
    pub fn parse(element: &Element) -> Result<Self, PayloadError> {
        expect_element(element, ns::REGISTER, "query")?;
        let has = |name| element.child(ns::REGISTER, name).is_some();
        if has("remove") && element.children().count() > 1 {
            return Err(PayloadError::Invalid("remove"));
        }
        Ok(Self {
            registered: has("registered"),
            remove: has("remove"),
            instructions: child_text(element, "instructions"),
            username: child_text(element, "username"),
            password: child_text(element, "password").map(Secret::new),
            form: element.child(ns::DATA_FORMS, "x").map(Form::parse).transpose()?,
        })
    }

    /// Writes the `<query/>`. A password that is not UTF-8 is omitted. A typed password is always UTF-8.
    pub fn to_element(&self) -> Element {
        let mut query = Element::new(ns::REGISTER, "query");
        if self.registered {
            query.push(Element::new(ns::REGISTER, "registered"));
        }
        if self.remove {
            query.push(Element::new(ns::REGISTER, "remove"));
        }
        push_text(&mut query, "instructions", self.instructions.as_deref());
        push_text(&mut query, "username", self.username.as_deref());
        let password = self.password.as_ref().and_then(|password| std::str::from_utf8(password.expose()).ok());
        push_text(&mut query, "password", password);
        query.with_children(self.form.iter().map(Form::to_element))
    }
}

/// Adds the field `name` if it has a value. An empty value becomes an empty element, which asks for the field.
fn push_text(query: &mut Element, name: &str, text: Option<&str>) {
    match text {
        None => {}
        Some("") => query.push(Element::new(ns::REGISTER, name)),
        Some(text) => query.push(Element::new(ns::REGISTER, name).with_text(text)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn registration_serializes_as_in_xep_0077_example_4() {
        let register =
            Register { username: Some("bill".into()), password: Some("Calliope".into()), ..Register::default() };
        let element = register.to_element();
        assert_eq!(
            element.to_bytes(ns::CLIENT),
            "<query xmlns='jabber:iq:register'><username>bill</username><password>Calliope</password></query>"
        );
        let read = Register::parse(&element).expect("a registration");
        assert_eq!(read.username.as_deref(), Some("bill"));
        assert!(read.password.is_some_and(|password| password.matches(b"Calliope")));
    }

    #[test]
    fn requested_fields_serialize_as_empty_elements() {
        let field_request =
            Register { username: Some(String::new()), password: Some("".into()), ..Register::default() };
        assert_eq!(
            field_request.to_element().to_bytes(ns::CLIENT),
            "<query xmlns='jabber:iq:register'><username/><password/></query>"
        );
    }

    #[test]
    fn remove_and_registered_flags_round_trip() {
        let flags =
            [Register { remove: true, ..Register::default() }, Register { registered: true, ..Register::default() }];
        for flag in flags {
            let read = Register::parse(&flag.to_element()).expect("a registration");
            assert_eq!((read.remove, read.registered), (flag.remove, flag.registered));
            assert!(read.username.is_none() && read.password.is_none());
        }
    }

    #[test]
    fn remove_combined_with_other_fields_is_rejected() {
        let both = Register { remove: true, username: Some("bill".into()), ..Register::default() };
        assert!(Register::parse(&both.to_element()).is_err());
    }

    #[test]
    fn a_password_is_never_printed() {
        let register = Register { password: Some("Calliope".into()), ..Register::default() };
        assert!(!format!("{register:?}").contains("Calliope"));
    }
}
