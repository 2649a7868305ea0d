//! An administrator's IQ requests to modules and their services.

use std::collections::BTreeMap;

use vesta_wire::administration::{AccountAction, AccountCommand, Administration, AdministrationError, Outcome};
use vesta_wire::grpc::AdministrationClient;
use vesta_xmpp::payload::PayloadError;
use vesta_xmpp::payload::data_form::{Field, Form, FormKind};
use vesta_xmpp::{BareJid, Element};

use super::Failure;
use super::ctl::patiently;

pub(super) async fn ask(
    server: &AdministrationClient,
    address: &BareJid,
    is_set: bool,
    payload: Element,
) -> Result<Outcome, Failure> {
    let command = AccountCommand { account: address.clone(), action: AccountAction::Ask { is_set, payload } };
    Ok(patiently(server.administer(command)).await?)
}

pub(super) fn answered(outcome: Outcome) -> Result<Element, Failure> {
    match outcome {
        Outcome::Answered(answer) => Ok(answer),
        Outcome::Done => Err(Failure::Unreachable("the server's answer is empty: it may be an older release".into())),
    }
}

pub(super) fn unreadable(error: PayloadError) -> Failure {
    Failure::Unreachable(format!("cannot read the server's answer: {error}"))
}

/// Names the thing in a "not found" failure.
pub(super) fn naming(thing: String) -> impl FnOnce(Failure) -> Failure {
    move |failure| match failure {
        Failure::Administration(AdministrationError::NotFound(_)) => {
            AdministrationError::NotFound(format!("there is no {thing}")).into()
        }
        other => other,
    }
}

pub(super) fn address(text: &str) -> Result<BareJid, Failure> {
    BareJid::parse(text).map_err(|error| Failure::Usage(format!("{text:?} is not an address: {error}")))
}

pub(super) fn domain(text: &str) -> Result<BareJid, Failure> {
    Some(address(text)?)
        .filter(|it| it.local().is_none())
        .ok_or_else(|| Failure::Usage(format!("{text:?} is not a domain")))
}

/// A form from `NAME=VALUE` settings. `prefix` is added to names without a `#`. A repeated name gives several values.
pub(super) fn form(form_type: &str, prefix: &str, settings: &[String]) -> Result<Form, Failure> {
    let mut fields = BTreeMap::<String, Vec<&str>>::new();
    for setting in settings {
        let (name, value) =
            setting.split_once('=').ok_or_else(|| Failure::Usage(format!("{setting:?} is not written NAME=VALUE")))?;
        fields
            .entry(if name.contains('#') { name.to_owned() } else { [prefix, name].concat() })
            .or_default()
            .push(value);
    }
    Ok(fields
        .into_iter()
        .fold(Form::of_type(FormKind::Submit, form_type), |form, (name, values)| form.with(Field::new(&name, values))))
}
