//! Turns a submitted form into a command's input. Parameters that begin with an underscore describe the others:
//!
//! | parameter | meaning |
//! |---|---|
//! | `_edit` | the form has loaded an object's current values |
//! | `_was.NAME` | the value with which the field was shown |
//! | `_switch.NAME` | the value of a checkbox that is off, which a browser omits. Default: `false` |
//! | `_suffix.NAME` | appended to each line without `@`, such as a domain or a unit |
//! | `_existing.NAME` | each bare user name in the field must have an account |
//! | `_email.NAME` | a changed value must be an email address |
//! | `_confirm.NAME` | the text that the user must type into the field, such as the name of what is deleted |
//! | `_key.NAME`, `_value.NAME` | the rows of a list of `KEY=VALUE` |
//! | `_assignments` | the input that gets, as `NAME=VALUE`, each changed field that is no input itself |

use std::collections::{BTreeMap, BTreeSet};

use crate::command_registry::{Command, Field, Input};
use crate::error::{Notice, Result};

#[derive(Default)]
pub(super) struct SubmittedField {
    /// The text as the user entered it. A list has one line per item.
    pub(super) text: String,
    /// The rows of a list of `KEY=VALUE`. A value may have several lines.
    pub(super) pairs: Vec<String>,
    /// The value with which the field was shown.
    was: Option<String>,
    suffix: String,
    must_exist: bool,
    is_email: bool,
    /// The text that the user must type.
    confirmation: Option<String>,
}

impl SubmittedField {
    pub(super) fn is_changed(&self) -> bool {
        self.was.as_ref().is_some_and(|was| *was != self.value())
    }

    /// The text with its suffix. A line that the form has loaded stays as it is.
    pub(super) fn value(&self) -> String {
        if self.suffix.is_empty() {
            return self.text.clone();
        }
        let loaded = BTreeSet::from_iter(self.was.iter().flat_map(|was| was.lines()));
        let complete = |line: &str| {
            let is_complete = line.contains('@') || loaded.contains(line);
            if is_complete { line.to_owned() } else { format!("{line}{}", self.suffix) }
        };
        Vec::from_iter(self.text.lines().map(str::trim).filter(|line| !line.is_empty()).map(complete)).join("\n")
    }

    /// The addresses that must have an account. A full address is exempt, so that one can name an account before it is
    /// created.
    fn required_accounts(&self) -> Vec<String> {
        if !self.must_exist {
            return Vec::new();
        }
        let entered = BTreeSet::from_iter(self.text.lines().map(str::trim));
        self.value().lines().filter(|line| !entered.contains(line)).map(str::to_owned).collect()
    }

    fn is_bad_email(&self) -> bool {
        let text = self.text.trim();
        self.is_email && self.is_changed() && !text.is_empty() && text.parse::<lettre::Address>().is_err()
    }

    fn is_unconfirmed(&self) -> bool {
        self.confirmation.as_ref().is_some_and(|expected| expected.to_lowercase() != self.text.trim().to_lowercase())
    }

    fn add_line(&mut self, line: &str) {
        if !self.text.is_empty() && !line.is_empty() {
            self.text.push('\n');
        }
        self.text += line;
    }
}

/// The longest suffix: `@` and a domain.
const SUFFIX_BYTES_MAX: usize = 256;

#[derive(Default)]
pub(super) struct Submission {
    pub(super) fields: BTreeMap<String, SubmittedField>,
    is_edit: bool,
    assignments_input: Option<String>,
    /// The first field that has a key with `=`.
    field_with_bad_key: Option<String>,
}

impl Submission {
    pub(super) fn parse(form: &[(String, String)]) -> Self {
        let mut submission = Self::default();
        // The last `_key` parameter, which waits for the `_value` of its row.
        let mut key = String::new();
        for (parameter, value) in form {
            submission.is_edit |= parameter == "_edit";
            if parameter == "_assignments" {
                submission.assignments_input = Some(value.clone());
            }
            // `_KIND.NAME` describes the field `NAME`. The field's own parameter gets the empty kind.
            let described = match parameter.strip_prefix('_') {
                Some(rest) => rest.split_once('.'),
                None => Some(("", parameter.as_str())),
            };
            let Some((kind, name)) = described else { continue };
            let field = submission.fields.entry(name.into()).or_default();
            let value = value.replace("\r\n", "\n");
            match kind {
                "" => field.add_line(&value),
                "was" => field.was = Some(value),
                // This parameter follows its checkbox, so an empty text means that the checkbox is off.
                "switch" if field.text.is_empty() => field.text = if value.is_empty() { "false".into() } else { value },
                "suffix" if value.len() <= SUFFIX_BYTES_MAX => field.suffix = value,
                "existing" => field.must_exist = true,
                "email" => field.is_email = true,
                "confirm" => field.confirmation = Some(value),
                "key" => key = value,
                "value" => {
                    let is_blank_row = key.is_empty() && value.is_empty();
                    if is_blank_row {
                        continue;
                    }
                    if key.is_empty() || key.contains('=') {
                        submission.field_with_bad_key.get_or_insert(name.into());
                    }
                    let pair = format!("{}={value}", std::mem::take(&mut key));
                    field.add_line(&pair);
                    field.pairs.push(pair);
                }
                _ => {}
            }
        }
        submission
    }

    /// Whether the form edits an object, and the user has changed no field.
    pub(super) fn is_unchanged(&self) -> bool {
        self.is_edit && !self.fields.values().any(SubmittedField::is_changed)
    }

    /// Builds the command's input. It omits the untouched fields that the command keeps, so that the form does not undo
    /// somebody else's change to them.
    pub(super) fn input_for(&self, command: &Command) -> Result<Input> {
        if let Some(name) = &self.field_with_bad_key {
            return Err(invalid!("row-name-invalid", "{name} must have a name without \"=\" in each row").at(name));
        }
        if let Some((name, _)) = self.fields.iter().find(|(_, field)| field.is_bad_email()) {
            return Err(invalid!("email-invalid", "{name} is not an email address").at(name));
        }
        if let Some((name, _)) = self.fields.iter().find(|(_, field)| field.is_unconfirmed()) {
            return Err(invalid!("confirmation-mismatch", "the typed name does not match").at(name));
        }
        let given = self.fields.iter().filter(|(name, field)| !self.is_omitted(command, name, field));
        let mut input = command.input_from_text(given.map(|(name, field)| (name, field.value())));
        self.restore_pairs(&mut input);
        self.collect_assignments(command, &mut input);
        Ok(input)
    }

    /// Whether the input leaves the field out, so that the command keeps the field's current value.
    fn is_omitted(&self, command: &Command, name: &str, field: &SubmittedField) -> bool {
        let was_loaded = self.is_edit && field.was.is_some();
        let is_blank = field.text.trim().is_empty();
        let is_untouched = !field.is_changed() && (was_loaded || is_blank);
        is_untouched && command.input(name).is_some_and(Field::is_kept_if_missing)
    }

    /// Gives each list of `KEY=VALUE` one item per row. Parsing its text has split the values that have several lines.
    fn restore_pairs(&self, input: &mut Input) {
        for (name, field) in self.fields.iter().filter(|(_, field)| !field.pairs.is_empty()) {
            if let Some(list) = input.get_mut(name).filter(|it| it.is_array()) {
                *list = field.pairs.iter().map(|pair| pair.trim()).collect();
            }
        }
    }

    /// If the form has `_assignments`, removes the fields that the command does not know from the input. Those that
    /// have changed become items of the list that `_assignments` names.
    fn collect_assignments(&self, command: &Command, input: &mut Input) {
        let Some(list) = &self.assignments_input else { return };
        let changed = self.fields.iter().filter(|(name, field)| command.input(name).is_none() && field.is_changed());
        input.retain(|name, _| command.input(name).is_some());
        input.insert(list.clone(), changed.map(|(name, field)| format!("{name}={}", field.value())).collect());
    }

    /// The addresses that must have an account, each with the first field that names it.
    pub(super) fn required_accounts(&self) -> BTreeMap<String, &str> {
        let mut accounts = BTreeMap::new();
        for (name, field) in &self.fields {
            for address in field.required_accounts() {
                accounts.entry(address).or_insert(name.as_str());
            }
        }
        accounts
    }

    /// The visible field that an error is about. Where the form's fields are not the command's, that is the setting in
    /// the argument `key`, or the changed field that holds an argument's value.
    pub(super) fn field_of_error(&self, error: &Notice) -> Option<&str> {
        if let Some(name) = error.field().and_then(|name| self.visible_field_named(name)) {
            return Some(name);
        }
        if let Some(name) = error.argument("key").and_then(|key| self.visible_field_named(key)) {
            return Some(name);
        }
        let is_argument = |line: &str| !line.is_empty() && error.arguments().values().any(|it| it.english() == line);
        for (name, field) in &self.fields {
            if field.is_changed() && field.value().lines().any(is_argument) {
                return Some(name.as_str());
            }
        }
        // An error that wraps another, such as that of a bulk action, has the inner one in its argument `rest`.
        self.field_of_error(error.arguments().get("rest")?)
    }

    /// The field's name, if the form has shown such a field.
    fn visible_field_named(&self, wanted: &str) -> Option<&str> {
        let (name, field) = self.fields.get_key_value(wanted)?;
        field.was.is_some().then_some(name.as_str())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn parse(form: &str) -> Submission {
        Submission::parse(&crate::front_ends::request::parse_urlencoded(form.as_bytes()))
    }

    fn input(command: &str, form: &str) -> Value {
        parse(form).input_for(crate::commands::all::command(command).unwrap()).unwrap().into()
    }

    #[test]
    fn an_edit_sends_only_the_changed_fields() {
        let form = "_edit=1&room=r@x&title=T&_was.title=T&subject=&_was.subject=S&_switch.public=&_was.public=true";
        assert_eq!(input("room.update", form), json!({ "room": "r@x", "subject": "", "public": false }));
    }

    #[test]
    fn bare_names_get_their_domain_and_count_as_unchanged() {
        let form = "_edit=1&owner=ann%0D%0Abob@y%0D%0Az&_suffix.owner=@x&_was.owner=ann@x%0D%0Abob@y%0D%0Az";
        assert!(parse(form).is_unchanged());
        assert_eq!(input("user.lock", "account=+ann&_suffix.account=@x"), json!({ "account": "ann@x" }));
    }

    #[test]
    fn an_error_belongs_to_the_field_that_it_names_or_has_the_value_of() {
        let form = parse("account=a+b&_suffix.account=@x&_was.account=&password=p&_was.password=");
        let text = || Notice::from("the password is too short");
        let errors = [text().with("text", "a b@x"), text().at("password"), text()];
        assert_eq!(errors.map(|it| form.field_of_error(&it)), [Some("account"), Some("password"), None]);
    }
}
