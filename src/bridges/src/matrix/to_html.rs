//! Converts XMPP's styled text (XEP-0393) to Matrix's HTML.

use crate::styling::{Span, Style, parse_spans};

const FENCE: &str = "```";
/// Deeper quotations stay text.
const QUOTATION_DEPTH_MAX: usize = 8;

fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

fn write_spans(spans: &[Span<'_>], html: &mut String) {
    for span in spans {
        match span {
            Span::Text(text) => html.push_str(&escape(text)),
            Span::Styled(style, children) => {
                let tag = match style {
                    Style::Strong => "strong",
                    Style::Emphasis => "em",
                    Style::Strike => "del",
                    Style::Code => "code",
                };
                html.push_str(&format!("<{tag}>"));
                write_spans(children, html);
                html.push_str(&format!("</{tag}>"));
            }
        }
    }
}

fn without_quotation_mark(line: &str) -> &str {
    let line = line.strip_prefix('>').unwrap_or(line);
    line.strip_prefix(' ').unwrap_or(line)
}

fn write_blocks(lines: &[&str], depth: usize, html: &mut String) {
    let mut lines = lines.iter().copied().peekable();
    let mut needs_break = false;
    while let Some(line) = lines.next() {
        // A line such as "```code```" would lose its text as the start of a block.
        if line.strip_prefix(FENCE).is_some_and(|rest| !rest.contains([' ', '`'])) {
            let code = Vec::from_iter(lines.by_ref().take_while(|it| *it != FENCE));
            html.push_str(&format!("<pre><code>{}</code></pre>", escape(&code.join("\n"))));
            needs_break = false;
        } else if line.starts_with('>') && depth < QUOTATION_DEPTH_MAX {
            let later_lines = std::iter::from_fn(|| lines.next_if(|it| it.starts_with('>')));
            let quoted = Vec::from_iter(std::iter::once(line).chain(later_lines).map(without_quotation_mark));
            html.push_str("<blockquote>");
            write_blocks(&quoted, depth + 1, html);
            html.push_str("</blockquote>");
            needs_break = false;
        } else {
            if needs_break {
                html.push_str("<br>");
            }
            write_spans(&parse_spans(line), html);
            needs_break = true;
        }
    }
}

/// `None` if the text has no styles.
pub(super) fn to_html(text: &str) -> Option<String> {
    let mut html = String::new();
    write_blocks(&Vec::from_iter(text.lines()), 0, &mut html);
    let has_styles = html.replace("<br>", "").contains('<');
    has_styles.then_some(html)
}

#[test]
fn styles_become_tags_and_text_stays_text() {
    for (text, html) in [
        ("*a _b_* ~c~ `*d*`", Some("<strong>a <em>b</em></strong> <del>c</del> <code>*d*</code>")),
        ("*<img src=x>*\n&", Some("<strong>&lt;img src=x&gt;</strong><br>&amp;")),
        ("> a\n>> b\nc", Some("<blockquote>a<blockquote>b</blockquote></blockquote>c")),
        ("```rust\n*a* <\n```\nb", Some("<pre><code>*a* &lt;</code></pre>b")),
        ("2 * 3 * 4, snake_case_name, ** *a\nb*", None),
        ("```one line```", None),
    ] {
        assert_eq!(to_html(text).as_deref(), html, "{text}");
    }
    assert!(to_html(&">".repeat(20_000)).is_some());
}
