//! Reads and writes the styles of XMPP's plain text (XEP-0393), such as `*strong*`.

/// A style of a span of text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Style {
    Strong,
    Emphasis,
    Strike,
    /// It contains no other styles, so it is the last.
    Code,
}

impl Style {
    const ALL: [Self; 4] = [Self::Strong, Self::Emphasis, Self::Strike, Self::Code];

    fn directive(self) -> char {
        match self {
            Self::Strong => '*',
            Self::Emphasis => '_',
            Self::Strike => '~',
            Self::Code => '`',
        }
    }
}

/// A part of one line.
#[derive(Debug, PartialEq)]
pub(crate) enum Span<'a> {
    Text(&'a str),
    Styled(Style, Vec<Span<'a>>),
}

/// The position of the directive that ends the span at the start of `text`.
fn find_end(text: &str, directive: char) -> Option<usize> {
    let ends_span = |at: &usize| !text[..*at].ends_with(char::is_whitespace);
    text.match_indices(directive).skip(1).map(|(at, _)| at).find(ends_span)
}

/// Parses one line. A style cannot contain itself, which bounds the recursion.
pub(crate) fn parse_spans(line: &str) -> Vec<Span<'_>> {
    let mut spans = Vec::new();
    let mut text_start = 0;
    // Searching again for these would make the cost quadratic.
    let mut endless_styles = Vec::new();
    for (at, character) in line.char_indices() {
        let Some(style) = Style::ALL.into_iter().find(|it| it.directive() == character) else { continue };
        let may_begin = at >= text_start
            && (at == 0 || line[..at].ends_with(char::is_whitespace))
            && line[at + 1..].starts_with(|next: char| !next.is_whitespace() && next != character);
        if !may_begin || endless_styles.contains(&style) {
            continue;
        }
        let Some(length) = find_end(&line[at..], character) else {
            endless_styles.push(style);
            continue;
        };
        let content = &line[at + 1..at + length];
        let children = if style == Style::Code { vec![Span::Text(content)] } else { parse_spans(content) };
        spans.extend([Span::Text(&line[text_start..at]), Span::Styled(style, children)]);
        text_start = at + length + 1;
    }
    spans.push(Span::Text(&line[text_start..]));
    spans
}

/// Builds a styled text from pieces.
#[derive(Default)]
pub(crate) struct StyledText {
    finished: String,
    /// The last pieces, which have the same styles.
    run: String,
    run_styles: Vec<Style>,
}

impl StyledText {
    pub(crate) fn push(&mut self, text: &str, styles: &[Style]) {
        let styles = Vec::from_iter(Style::ALL.into_iter().filter(|style| styles.contains(style)));
        if styles != self.run_styles && !text.is_empty() {
            self.finish_run();
            self.run_styles = styles;
        }
        self.run.push_str(text);
    }

    pub(crate) fn last_character(&self) -> Option<char> {
        self.run.chars().next_back().or(self.finished.chars().next_back())
    }

    fn finish_run(&mut self) {
        for line in std::mem::take(&mut self.run).split_inclusive('\n') {
            let (before, rest) = line.split_at(line.len() - line.trim_start().len());
            let (content, after) = rest.split_at(rest.trim_end().len());
            self.finished.push_str(before);
            // A span cannot begin within a word, and some clients would take a directive for a part of a link.
            let can_be_styled =
                !content.is_empty() && !self.finished.ends_with(char::is_alphanumeric) && !content.contains("://");
            let styles = if can_be_styled { &self.run_styles[..] } else { &[] };
            self.finished.extend(styles.iter().map(|style| style.directive()));
            self.finished.push_str(content);
            self.finished.extend(styles.iter().rev().map(|style| style.directive()));
            self.finished.push_str(after);
        }
    }

    pub(crate) fn finish(mut self) -> String {
        self.finish_run();
        self.finished
    }
}

#[test]
fn directives_touch_their_text_and_stay_out_of_words_and_links() {
    let mut text = StyledText::default();
    text.push("a", &[]);
    text.push(" b\nc ", &[Style::Code, Style::Strong]);
    text.push("in", &[]);
    text.push("side https://a.example", &[Style::Strong]);
    assert_eq!(text.finish(), "a *`b`*\n*`c`* inside https://a.example");
}
