//! Reads a large XML document one element at a time.

use std::fs::File;
use std::io::{BufRead, Read, Take};
use std::path::{Path, PathBuf};

use quick_xml::events::Event;
use vesta_engine::Timestamp;
use vesta_xmpp::element::DEPTH_MAX;
use vesta_xmpp::{Element, ns};

use super::encoding::{Utf8Input, repair_characters};
use crate::rename::Renames;
use crate::{Error, Result, input_error};

/// The largest element that is read as a whole, such as a roster.
const ELEMENT_BYTES_MAX: u64 = 48 << 20;

/// An element whose start tag has been read, but not yet its end tag.
#[derive(Clone)]
struct OpenElement {
    /// The start tag's original text.
    start_tag: String,
    name: String,
    /// The attribute `xml:base`.
    base: Option<String>,
}

/// What a parser event means for the nesting of elements.
enum Step {
    StartTag,
    EndTag,
    /// Text, a comment or the like.
    Content,
    EndOfFile,
}

impl Step {
    /// The change in nesting depth. The end of the file counts as an end tag, so that a loop over the depth ends.
    fn depth_change(self) -> isize {
        match self {
            Self::StartTag => 1,
            Self::Content => 0,
            Self::EndTag | Self::EndOfFile => -1,
        }
    }
}

/// A position in an XML file. The caller enters an element, and then reads it whole, skips it, or enters its children.
pub(super) struct Reader {
    pub(super) path: PathBuf,
    /// The file's modification time, used for data that has no timestamp.
    pub(super) modified_at: Timestamp,
    xml: quick_xml::Reader<Take<Utf8Input<File>>>,
    buffer: Vec<u8>,
    open_elements: Vec<OpenElement>,
    /// The namespace declarations in each open element, as a start tag.
    namespace_scopes: Vec<String>,
    reported_position: u64,
    renames: Renames,
    /// Whether any element has been entered.
    pub(super) has_elements: bool,
    /// Whether a forbidden character was replaced. The caller resets it when it has reported that.
    pub(super) has_replaced_characters: bool,
}

impl Reader {
    pub(super) fn open(path: &Path) -> Result<Self> {
        let failed = |error| input_error(path, error);
        let file = File::open(path).map_err(failed)?;
        let modified_at = file.metadata().and_then(|it| it.modified()).map_err(failed)?;
        let modified_at =
            Timestamp(modified_at.duration_since(std::time::UNIX_EPOCH).map_or(0, |since| since.as_millis() as u64));
        let input = Utf8Input::new(file).map_err(failed)?;
        let mut xml = quick_xml::Reader::from_reader(input.take(ELEMENT_BYTES_MAX));
        xml.config_mut().expand_empty_elements = true;
        Ok(Self {
            path: path.into(),
            modified_at,
            xml,
            buffer: Vec::new(),
            open_elements: Vec::new(),
            namespace_scopes: Vec::new(),
            reported_position: 0,
            renames: Renames::None,
            has_elements: false,
            has_replaced_characters: false,
        })
    }

    /// Renames the addresses in every element that is read.
    pub(super) fn with_renames(self, renames: &Renames) -> Self {
        Self { renames: renames.clone(), ..self }
    }

    pub(super) fn error(&self, reason: impl std::fmt::Display) -> Error {
        let position = self.xml.buffer_position();
        // The parser knows only the byte position, so the file is read again to count its lines.
        let before = File::open(&self.path).and_then(Utf8Input::new).map(|input| input.take(position));
        let line_breaks =
            before.map_or(0, |it| it.bytes().map_while(std::io::Result::ok).filter(|byte| *byte == b'\n').count());
        let line = line_breaks + 1;
        input_error(&self.path, format_args!("line {line}, byte {position}: {reason}"))
    }

    /// The bytes that were read since the last call.
    pub(super) fn take_progress(&mut self) -> u64 {
        let position = self.xml.get_ref().get_ref().position;
        position - std::mem::replace(&mut self.reported_position, position)
    }

    /// How the file deviates from its declared encoding, as far as it has been read.
    pub(super) fn encoding_repair(&self) -> Option<&'static str> {
        self.xml.get_ref().get_ref().repair
    }

    /// Whether the unread text begins with `prefix`.
    pub(super) fn starts_with(&mut self, prefix: &str) -> Result<bool> {
        let text = self.xml.get_mut().fill_buf().map_err(|error| input_error(&self.path, error))?;
        Ok(text.starts_with(prefix.as_bytes()))
    }

    /// The `xml:base` attributes of the entered elements, the outermost first.
    pub(super) fn bases(&self) -> impl Iterator<Item = &str> {
        self.open_elements.iter().filter_map(|it| it.base.as_deref())
    }

    /// Reads one XML parser event, and appends its text to `copy`.
    fn read_event(&mut self, copy: &mut String) -> Result<Step> {
        self.buffer.clear();
        let outcome = match self.xml.read_event_into(&mut self.buffer) {
            Ok(Event::Start(_)) if self.open_elements.len() + 2 >= DEPTH_MAX => {
                Err(format!("elements are nested more than {} deep", DEPTH_MAX - 2))
            }
            Ok(Event::Start(tag)) => {
                copy.extend(["<", &tag, ">"]);
                self.open_elements.push(OpenElement {
                    start_tag: String::from(&*tag),
                    name: tag.name().into_inner().into(),
                    base: None,
                });
                Ok(Step::StartTag)
            }
            Ok(Event::End(tag)) => {
                copy.extend(["</", &tag, ">"]);
                self.open_elements.pop();
                Ok(Step::EndTag)
            }
            Ok(Event::DocType(_)) => Err("a document type declaration (DTD) is not allowed".into()),
            Ok(Event::Eof) if self.open_elements.is_empty() => Ok(Step::EndOfFile),
            Ok(Event::Eof) => Err("the file ends inside an element".into()),
            Ok(event) => {
                match &event {
                    Event::Text(text) => copy.push_str(text),
                    Event::CData(text) => {
                        copy.push_str(&text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;"))
                    }
                    Event::GeneralRef(name) => copy.extend(["&", name, ";"]),
                    _ => {}
                }
                Ok(Step::Content)
            }
            Err(error) => Err(format!("invalid XML: {error}")),
        };
        let has_reached_size_limit = self.xml.get_ref().limit() == 0;
        if has_reached_size_limit {
            return Err(self.error("an element is larger than 48 MiB"));
        }
        outcome.map_err(|reason| self.error(reason))
    }

    /// Enters the next child of the current element, and returns it without content. Returns `None` if the current
    /// element has ended.
    pub(super) fn next_child(&mut self) -> Result<Option<Element>> {
        self.enter_child()?.transpose().map_err(|reason| self.error(reason))
    }

    /// Like [`Reader::next_child`], but an invalid start tag is not fatal.
    pub(super) fn enter_child(&mut self) -> Result<Option<Result<Element, String>>> {
        loop {
            // The size limit applies to each element, so it starts anew here.
            self.xml.get_mut().set_limit(ELEMENT_BYTES_MAX);
            self.namespace_scopes.truncate(self.open_elements.len());
            match self.read_event(&mut String::new())? {
                Step::Content => {}
                Step::StartTag => break,
                Step::EndTag | Step::EndOfFile => return Ok(None),
            }
        }
        self.has_elements = true;
        let Some(OpenElement { start_tag, name, .. }) = self.open_elements.last().cloned() else { return Ok(None) };
        let start_element = self
            .parse(&format!("<{start_tag}/>"), self.namespace_scopes.len())
            .map_err(|reason| format!("<{name}>: {reason}"));
        if let (Ok(element), Some(open)) = (&start_element, self.open_elements.last_mut()) {
            open.base = element.attribute_namespaced(ns::XML, "base").map(str::to_owned);
        }
        self.namespace_scopes.push(namespace_scope(&start_tag, &name));
        Ok(Some(start_element))
    }

    /// Reads the rest of the element that was just entered. The outer error is fatal. The inner error means that only
    /// this element is invalid.
    pub(super) fn read_element(&mut self) -> Result<Result<Element, String>> {
        let mut text = self.open_elements.last().map(|it| format!("<{}>", it.start_tag)).unwrap_or_default();
        let mut depth = 1;
        while depth > 0 {
            depth += self.read_event(&mut text)?.depth_change();
        }
        Ok(self.parse(&text, self.open_elements.len()))
    }

    /// Skips the rest of the element that was just entered.
    pub(super) fn skip(&mut self) -> Result<()> {
        let mut depth = 1;
        while depth > 0 {
            self.xml.get_mut().set_limit(ELEMENT_BYTES_MAX);
            depth += self.read_event(&mut String::new())?.depth_change();
        }
        Ok(())
    }

    /// Parses an element within the namespace declarations of its ancestors. `ancestors` is their number. Each ancestor
    /// that declares a namespace becomes a wrapper `<w>`, which is removed after parsing.
    fn parse(&mut self, text: &str, ancestors: usize) -> Result<Element, String> {
        let scopes =
            Vec::from_iter(self.namespace_scopes[..ancestors].iter().map(String::as_str).filter(|it| !it.is_empty()));
        let wrapped = [&scopes.concat(), text, &"</w>".repeat(scopes.len())].concat();
        let wrapped = repair_characters(&wrapped, &mut self.has_replaced_characters);
        let root = Element::parse(wrapped.as_bytes()).map_err(|error| format!("invalid XML: {error}"))?;
        let mut element = self.renames.element(root);
        for _ in &scopes {
            element = into_first_child(element).ok_or("invalid XML")?;
        }
        Ok(element)
    }
}

/// Copies the namespace declarations of a start tag to a wrapper tag `<w>`, inside which `Reader::parse` reads the
/// element's descendants. The result is empty if the tag declares no namespace.
fn namespace_scope(start_tag: &str, name: &str) -> String {
    let tag = quick_xml::events::BytesStart::from_content(start_tag, name.len());
    let declarations = tag.attributes().flatten().filter(|it| it.key.as_namespace_binding().is_some());
    let declarations = String::from_iter(
        declarations.map(|it| format!(" {}='{}'", it.key.into_inner(), it.value.replace('\'', "&apos;"))),
    );
    if declarations.is_empty() { declarations } else { format!("<w{declarations}>") }
}

/// Removes the wrapper around an element.
fn into_first_child(mut wrapper: Element) -> Option<Element> {
    let (namespace, name) = wrapper.children().next().map(|it| (it.namespace().to_owned(), it.name().to_owned()))?;
    wrapper.take_child(&namespace, &name)
}

/// Reads a small XML file, which may have a declaration and comments.
pub(crate) fn read_document(path: &Path) -> Result<Element> {
    let mut reader = Reader::open(path)?;
    reader.next_child()?.ok_or_else(|| input_error(path, "not an XML file"))?;
    reader.read_element()?.map_err(|reason| input_error(path, reason))
}

/// Checks that an XML file reaches the end of its root element.
pub fn check_complete(path: &Path) -> Result<()> {
    let mut reader = Reader::open(path)?;
    reader.next_child()?.ok_or_else(|| input_error(path, "not an XML file"))?;
    reader.skip()
}
