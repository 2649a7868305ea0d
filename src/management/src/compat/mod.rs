//! The functions of earlier releases, whose errors have no code.

#![allow(deprecated)]

mod personal_data;

use std::sync::Arc;
use std::time::Duration;

use schemars::JsonSchema;
use serde::Serialize;
use serde::de::DeserializeOwned;
use vesta_engine::admin_requests::GetAsOwner;
use vesta_engine::hooks::{Context, Hooks, IqAnswer};
use vesta_engine::shard_request::Encoded;
use vesta_xmpp::{BareJid, Element};

pub use self::personal_data::PersonalData;
use crate::coded::Notice;
use crate::command::DeclaredCommand;
use crate::list::{Listing, Page, Paging};
use crate::people::{Named, Person, page_with_names};
use crate::request::{Request, Respond, answer_json, register_json};
use crate::types::{Done, Properties, Saved, parse_xml};
use crate::{CommandContext, Declarations, Result, Role};

/// Defines methods that call another one, and drop the code of its error.
macro_rules! without_code {
    ($($old:ident $([$($generics:tt)*])? ($($name:ident: $type:ty),*) -> $output:ty = $new:ident;)*) => {$(
        #[doc = concat!("[`Self::", stringify!($new), "`] with a plain error.")]
        #[deprecated(note = "use the method that its documentation names")]
        pub fn $old $(<$($generics)*>)? (&self, $($name: $type),*) -> Result<$output> {
            Ok(self.$new($($name),*)?)
        }
    )*};
}

impl Paging {
    without_code! {
        descending_cursor() -> u64 = upper_bound;
        offset() -> u64 = position;
        page_at_offset[T](items: Vec<T>, total: u64) -> Page<T> = page_at_position;
    }
}

impl Listing {
    without_code! {
        search_and_page[T: Serialize + JsonSchema](items: impl IntoIterator<Item = T>, name: impl Fn(&T) -> String)
            -> Page<T> = searched_page;
        sort_and_page[T: Serialize + JsonSchema](items: impl IntoIterator<Item = T>, key: impl Fn(&T) -> String)
            -> Page<T> = sorted_page;
        search_and_page_short_list[T: Serialize + JsonSchema](items: Vec<T>, name: impl Fn(&T) -> &str)
            -> Page<T> = searched_short_list;
    }

    /// [`Self::sorted_field`] with a plain error.
    #[deprecated(note = "use `sorted_field`")]
    pub fn sort_field<T: JsonSchema>(&self) -> Result<Option<&str>> {
        Ok(self.sorted_field::<T>()?)
    }
}

impl CommandContext {
    without_code! {
        check_host(domain: &str) -> () = require_host;
        services(module: &str, domain: &str) -> Vec<BareJid> = services_of;
        service(module: &str, domain: &str) -> BareJid = service_of;
    }

    /// [`Self::require_account`] with a plain error.
    #[deprecated(note = "use `require_account`")]
    pub async fn check_account_exists(&self, account: &BareJid) -> Result<()> {
        Ok(self.require_account(account).await?)
    }

    /// [`Self::save_properties`] with a plain error.
    #[deprecated(note = "use `save_properties`")]
    pub async fn set_properties(&self, owner: &BareJid, properties: &Properties) -> Result<()> {
        Ok(self.save_properties(owner, properties).await?)
    }

    /// [`Self::send_json`] with a plain error.
    #[deprecated(note = "use `send_json`")]
    pub async fn send<R: Request>(&self, to: &BareJid, request: R) -> Result<R::Response> {
        Ok(self.send_json(to, request).await?)
    }

    /// Sends an IQ to an account on behalf of the account's own user.
    pub async fn send_iq_as_owner(&self, account: &BareJid, is_set: bool, payload: Element) -> Result<Element> {
        self.send_iq(account, is_set, GetAsOwner { query: payload }.encode()).await
    }
}

impl<C: Send + 'static> DeclaredCommand<C> {
    /// [`Self::define`] for a handler with a plain error.
    #[deprecated(note = "use `define`")]
    pub fn new<I, O, F>(
        name: &'static str,
        route: &'static str,
        role: Role,
        text: &'static str,
        function: fn(C, I) -> F,
    ) -> Self
    where
        I: DeserializeOwned + JsonSchema + Send + 'static,
        O: Serialize + JsonSchema,
        F: Future<Output = Result<O>> + Send + 'static,
    {
        Self::define(name, route, role, text, function)
    }
}

impl Declarations {
    /// [`Self::define`] for a handler with a plain error.
    #[deprecated(note = "use `define`")]
    pub fn add_command<I, O, F>(
        &mut self,
        name: &'static str,
        route: &'static str,
        role: Role,
        text: &'static str,
        function: fn(CommandContext, I) -> F,
    ) -> &mut DeclaredCommand<CommandContext>
    where
        I: DeserializeOwned + JsonSchema + Send + 'static,
        O: Serialize + JsonSchema,
        F: Future<Output = Result<O>> + Send + 'static,
    {
        self.commands.push_mut(DeclaredCommand::define(name, route, role, text, function))
    }

    /// [`Self::define_job`] for a job with a plain error.
    #[deprecated(note = "use `define_job`")]
    pub fn add_job<F>(&mut self, module: &'static str, interval: Duration, run: fn(CommandContext, BareJid) -> F)
    where
        F: Future<Output = Result<()>> + Send + 'static,
    {
        self.define_job(module, interval, run);
    }
}

/// [`register_json`] for a responder with a plain error.
#[deprecated(note = "use `register_json`")]
pub fn register<R: Request>(hooks: &mut Hooks, responder: Arc<dyn Respond<R>>) {
    register_json(hooks, responder);
}

/// [`answer_json`] for a responder with a plain error.
#[deprecated(note = "use `answer_json`")]
pub async fn answer<R: Request>(responder: &dyn Respond<R>, context: &mut Context<'_>, payload: &Element) -> IqAnswer {
    answer_json(responder, context, payload).await
}

/// [`page_with_names`] with a plain error.
#[deprecated(note = "use `page_with_names`")]
pub async fn page_of_people<T: Person>(call: &CommandContext, list: &Listing, rows: Vec<T>) -> Result<Page<Named<T>>> {
    Ok(page_with_names(call, list, rows).await?)
}

/// [`parse_xml`] with a plain error.
#[deprecated(note = "use `parse_xml`")]
pub fn parse_document(text: &str) -> Result<Element> {
    Ok(parse_xml(text)?)
}

/// Returns a successful result with a message that has no code.
#[deprecated(note = "use `done!`")]
pub fn done_response(message: impl Into<String>) -> Result<Done> {
    Ok(Notice::from(message.into()).into())
}

/// Returns a successful result with a message that has no code, and the created or updated object.
#[deprecated(note = "use `Saved::new`")]
pub fn saved_response<T>(message: impl Into<String>, object: T) -> Result<Saved<T>> {
    Ok(Saved::new(message.into().into(), object))
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;
    use serde_json::{from_value, json};

    use super::*;
    use crate::types::Nothing;
    use crate::{Error, ErrorKind, coded};

    #[test]
    fn plain_and_coded_errors_read_each_others_json() {
        let plain = Error { kind: ErrorKind::NotFound, detail: "there is no domain a".into() };
        assert_eq!(from_value::<Error>(json!(coded::no_domain("a"))).unwrap(), plain);
        assert_eq!(from_value::<coded::Error>(json!(plain)).unwrap().code(), "not-found");
    }

    #[test]
    fn a_handler_that_an_extension_has_wrapped_runs_with_plain_output() {
        let save = |(), _: Nothing| std::future::ready::<coded::Result<Done>>(done!("saved", "Saved."));
        let mut command = DeclaredCommand::define("a.b", "PUT /a", Role::Viewer, "Save", save);
        let inner = command.handler;
        command.handler = Box::new(move |(), input| Box::pin(inner((), input).map(|output| Ok(json!([output?])))));
        let output = command.into_handler()((), Default::default()).now_or_never();
        assert_eq!(output, Some(Ok(json!([{ "message": "Saved." }]))));
    }
}
