//! XEP-0050: Ad-Hoc Commands (version 1.3.0).

use super::data_form::Form;
use super::{PayloadError, expect_element, required_attribute};
use crate::names::named_enum;
use crate::{Element, ns};

/// A `<command/>`, as a request or a response.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Command {
    /// The node that identifies the command.
    pub node: String,
    /// The command's session id, once execution has begun (§3.4).
    pub session: Option<String>,
    /// The requested action. `None` means execute (§3.3).
    pub action: Option<Action>,
    /// The status of the execution, in a response.
    pub status: Option<Status>,
    /// The form to fill in, the submitted form, or the result form.
    pub form: Option<Form>,
}

named_enum! {
    /// The action that a requester asks for.
    Action {
        /// Start the command, or continue with the default action.
        Execute = "execute",
        /// Cancel the command.
        Cancel = "cancel",
        /// Return to the previous stage.
        Previous = "prev",
        /// Continue to the next stage.
        Next = "next",
        /// Complete the command.
        Complete = "complete",
    }
}

named_enum! {
    /// The status of a command's execution.
    Status {
        /// The responder waits for the form, whose submission completes the command.
        Executing = "executing",
        /// The command has completed.
        Completed = "completed",
        /// The command was canceled.
        Canceled = "canceled",
    }
}

impl Command {
    /// Reads a `<command/>`.
    ///
    /// # Errors
    /// The element is not a `<command/>` or has no `node`, the action or status is unknown, or the data form is
    /// malformed.
    pub fn parse(element: &Element) -> Result<Self, PayloadError> {
        expect_element(element, ns::COMMANDS, "command")?;
        let action =
            element.attribute("action").map(|name| Action::from_name(name).ok_or(PayloadError::Invalid("action")));
        let status =
            element.attribute("status").map(|name| Status::from_name(name).ok_or(PayloadError::Invalid("status")));
        Ok(Self {
            node: required_attribute(element, "node")?.to_owned(),
            session: element.attribute("sessionid").map(str::to_owned),
            action: action.transpose()?,
            status: status.transpose()?,
            form: element.child(ns::DATA_FORMS, "x").map(Form::parse).transpose()?,
        })
    }

    /// Builds the response of a responder that keeps no state between stages. The session id is then only a
    /// placeholder.
    pub fn answer(&self, status: Status, form: Option<Form>) -> Self {
        let session = self.session.clone().or_else(|| Some(self.node.clone()));
        Self { node: self.node.clone(), session, action: None, status: Some(status), form }
    }

    /// Writes the `<command/>`. With the status `executing`, it offers only the action `complete`, which marks the last
    /// stage.
    pub fn to_element(&self) -> Element {
        let mut command = Element::new(ns::COMMANDS, "command")
            .with("node", &self.node)
            .with_optional("sessionid", self.session.as_deref())
            .with_optional("action", self.action.map(Action::name))
            .with_optional("status", self.status.map(Status::name));
        if self.status == Some(Status::Executing) {
            let complete = Element::new(ns::COMMANDS, "complete");
            command.push(Element::new(ns::COMMANDS, "actions").with("execute", "complete").with_child(complete));
        }
        command.with_children(self.form.iter().map(Form::to_element))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::payload::data_form::FormKind;

    #[test]
    fn command_round_trips_through_xml() {
        for (&action, &status) in Action::ALL.iter().zip(Status::ALL.iter().cycle()) {
            let command = Command {
                node: "config".into(),
                session: Some("config:20020923T213616Z-700".into()),
                action: Some(action),
                status: Some(status),
                form: Some(Form::new(FormKind::Form)),
            };
            assert_eq!(Command::parse(&command.to_element()), Ok(command));
        }
        let unknown_action = Element::new(ns::COMMANDS, "command").with("node", "config").with("action", "destroy");
        assert_eq!(Command::parse(&unknown_action), Err(PayloadError::Invalid("action")));
    }
}
