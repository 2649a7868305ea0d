//! Renders translated HTML for the console and the users' pages. `docs/developers/console.md` describes the templates.
//!
//! | file | subject |
//! |---|---|
//! | `templates` | the template engine, with its functions and filters |
//! | `notices` | renders the errors and confirmations of commands |
//! | `qr_code` | draws QR codes |
//! | `language` | the Fluent files, and the choice of a language |
//! | `files` | the crate's `web` folder, which the binary embeds |

pub(crate) mod files;
mod language;
mod notices;
mod qr_code;
mod templates;

pub(crate) use self::language::Language;
pub(crate) use self::templates::{
    query_arguments, render, rendering_failed, template_error, template_exists, to_value, url,
};
