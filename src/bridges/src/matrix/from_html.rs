//! Converts Matrix's HTML to XMPP's styled text (XEP-0393).

use html5gum::{StartTag, Token, Tokenizer};

use crate::styling::{Style, StyledText};

/// Deeper tags have no effect.
const DEPTH_MAX: usize = 100;
const BLOCK_TAGS: [&str; 15] =
    ["p", "div", "blockquote", "pre", "ul", "ol", "li", "tr", "hr", "h1", "h2", "h3", "h4", "h5", "h6"];

/// An open tag.
struct Frame {
    name: String,
    /// The target of a link.
    href: Option<String>,
    /// The text of a link.
    text: String,
    /// The number of an ordered list's next item.
    next_number: u32,
}

#[derive(Default)]
struct Converter {
    output: StyledText,
    open: Vec<Frame>,
    /// Whether the current line has text.
    is_in_line: bool,
}

fn style_of(tag: &str) -> Option<Style> {
    match tag {
        "b" | "strong" | "h1" | "h2" | "h3" | "h4" | "h5" | "h6" => Some(Style::Strong),
        "i" | "em" => Some(Style::Emphasis),
        "del" | "s" | "strike" => Some(Style::Strike),
        "code" => Some(Style::Code),
        _ => None,
    }
}

fn attribute(tag: &StartTag<()>, name: &str) -> Option<String> {
    tag.attributes.get(name.as_bytes()).map(|value| String::from_utf8_lossy(value).into_owned())
}

impl Converter {
    fn is_within(&self, name: &str) -> bool {
        self.open.iter().any(|frame| frame.name == name)
    }

    /// Writes text without line breaks. A reply's quotation of the original is left out.
    fn write(&mut self, text: &str, styles: &[Style]) {
        if text.is_empty() || self.is_within("mx-reply") {
            return;
        }
        if !self.is_in_line {
            let depth = self.open.iter().filter(|frame| frame.name == "blockquote").count();
            self.output.push(&"> ".repeat(depth), &[]);
            self.is_in_line = true;
        }
        self.output.push(text, styles);
    }

    fn break_line(&mut self) {
        if !self.is_within("mx-reply") {
            self.output.push("\n", &[]);
            self.is_in_line = false;
        }
    }

    fn end_line(&mut self) {
        if self.is_in_line {
            self.break_line();
        }
    }

    fn write_fence(&mut self) {
        self.write("```", &[]);
        self.end_line();
    }

    fn on_text(&mut self, text: &str) {
        if let Some(link) = self.open.iter_mut().rfind(|frame| frame.href.is_some()) {
            link.text.push_str(text);
        }
        if self.is_within("pre") {
            for line in text.split_inclusive('\n') {
                self.write(line, &[]);
                self.is_in_line &= !line.ends_with('\n');
            }
            return;
        }
        let styles = Vec::from_iter(self.open.iter().filter_map(|frame| style_of(&frame.name)));
        for (position, word) in text.split(|it: char| it.is_ascii_whitespace()).enumerate() {
            if position > 0 && self.is_in_line && self.output.last_character() != Some(' ') {
                self.write(" ", &styles);
            }
            self.write(word, &styles);
        }
    }

    fn write_list_marker(&mut self) {
        let marker = match self.open.iter_mut().rfind(|frame| matches!(frame.name.as_str(), "ol" | "ul")) {
            Some(list) if list.name == "ol" => {
                let number = list.next_number;
                list.next_number = number.saturating_add(1);
                format!("{number}. ")
            }
            _ => "- ".into(),
        };
        self.write(&marker, &[]);
    }

    fn on_start_tag(&mut self, tag: &StartTag<()>) {
        let name = String::from_utf8_lossy(&tag.name).into_owned();
        let is_item_text = name == "p" && self.open.last().is_some_and(|parent| parent.name == "li");
        if BLOCK_TAGS.contains(&name.as_str()) && !is_item_text {
            self.end_line();
        }
        match name.as_str() {
            "br" => return self.break_line(),
            "hr" => return,
            "img" => return self.on_text(&attribute(tag, "alt").unwrap_or_default()),
            "pre" => self.write_fence(),
            "li" => self.write_list_marker(),
            "td" | "th" if self.is_in_line => self.write(" | ", &[]),
            "span" if attribute(tag, "data-mx-spoiler").is_some() => self.write("[spoiler] ", &[]),
            _ => {}
        }
        if self.open.len() < DEPTH_MAX {
            // A link to matrix.to is a mention.
            let href = attribute(tag, "href").filter(|it| !it.starts_with("https://matrix.to/#/@"));
            let next_number = attribute(tag, "start").and_then(|it| it.parse().ok()).unwrap_or(1);
            self.open.push(Frame { name, href, text: String::new(), next_number });
        }
    }

    fn on_end_tag(&mut self, name: &str) {
        let Some(position) = self.open.iter().rposition(|frame| frame.name == name) else { return };
        let Some(frame) = self.open.drain(position..).next() else { return };
        if let Some(href) = frame.href.filter(|href| *href != frame.text) {
            self.write(&format!(" ({href})"), &[]);
        }
        if BLOCK_TAGS.contains(&name) {
            self.end_line();
        }
        if name == "pre" {
            self.write_fence();
        }
    }
}

pub(super) fn from_html(html: &str) -> String {
    let mut converter = Converter::default();
    for Ok(token) in Tokenizer::new(html) {
        match token {
            Token::StartTag(tag) => converter.on_start_tag(&tag),
            Token::EndTag(tag) => converter.on_end_tag(&String::from_utf8_lossy(&tag.name)),
            Token::String(text) => converter.on_text(&String::from_utf8_lossy(&text)),
            _ => {}
        }
    }
    converter.output.finish().trim_end().to_owned()
}

#[test]
fn tags_become_styles() {
    for (html, text) in [
        ("<b>a <i>b</i></b> <del>c</del> <code>x &lt; y</code>", "*a* *_b_* ~c~ `x < y`"),
        ("<mx-reply><blockquote>old<br>text</blockquote></mx-reply>new", "new"),
        ("<blockquote>\n<p>a<br />b</p>\n</blockquote>\n<p>c</p>\n", "> a\n> b\nc"),
        ("<pre><code class=\"language-sh\">a  *b*\n\n c\n</code></pre>d", "```\na  *b*\n\n c\n```\nd"),
        ("<ol start=3>\n<li>a</li><li>\n<p>b</p></li></ol><ul><li>c</ul>", "3. a\n4. b\n- c"),
        (
            "<a href='https://a.example'>see</a> <a href='https://b.example'>https://b.example</a>",
            "see (https://a.example) https://b.example",
        ),
        ("<a href='https://matrix.to/#/@ann:a.example'>Ann</a>: <img alt=':)'></i>", "Ann: :)"),
    ] {
        assert_eq!(from_html(html), text, "{html}");
    }
    assert_eq!(from_html(&format!("{}a", "<b>".repeat(20_000))), "*a*");
}
