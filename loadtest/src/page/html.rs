//! Minimal HTML helpers for the page. All text passes through [`Escaped`].

use std::fmt::{self, Display, Write as _};

/// Text escaped for HTML and SVG, both between tags and in quoted attributes.
pub struct Escaped<T>(pub T);

impl<T: Display> Display for Escaped<T> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        for character in self.0.to_string().chars() {
            match character {
                '&' => formatter.write_str("&amp;")?,
                '<' => formatter.write_str("&lt;")?,
                '>' => formatter.write_str("&gt;")?,
                '"' => formatter.write_str("&quot;")?,
                '\'' => formatter.write_str("&#39;")?,
                _ => formatter.write_char(character)?,
            }
        }
        Ok(())
    }
}

/// A cell of a table.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cell {
    /// The main text.
    pub text: String,
    /// An optional note in smaller type.
    pub note: Option<String>,
}

impl Cell {
    /// Creates a cell without a note.
    pub fn new(text: impl Into<String>) -> Self {
        Self { text: text.into(), note: None }
    }
}

impl Display for Cell {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}", Escaped(&self.text))?;
        match &self.note {
            Some(note) => write!(out, " <small>{}</small>", Escaped(note)),
            None => Ok(()),
        }
    }
}

/// A table. Each row has a header, and one cell for every column after the first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Table {
    /// The table's caption.
    pub caption: String,
    /// The column headers. The first one belongs to the column of row headers.
    pub columns: Vec<String>,
    /// The rows: header and cells.
    pub rows: Vec<(Cell, Vec<Cell>)>,
    /// Whether the cells are numbers, which are right-aligned.
    pub is_numeric: bool,
}

impl Display for Table {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let class = if self.is_numeric { "numbers" } else { "words" };
        let caption = Escaped(&self.caption);
        // A scrollable region must be reachable by keyboard.
        writeln!(out, "<div class=\"scroll\" tabindex=\"0\" role=\"region\" aria-label=\"{caption}\">")?;
        writeln!(out, "<table class=\"{class}\"><caption>{caption}</caption>\n<thead><tr>")?;
        for column in &self.columns {
            write!(out, "<th scope=\"col\">{}</th>", Escaped(column))?;
        }
        writeln!(out, "</tr></thead>\n<tbody>")?;
        for (header, cells) in &self.rows {
            write!(out, "<tr><th scope=\"row\">{header}</th>")?;
            for cell in cells {
                write!(out, "<td>{cell}</td>")?;
            }
            writeln!(out, "</tr>")?;
        }
        writeln!(out, "</tbody></table></div>")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn html_special_characters_are_escaped() {
        let text = Escaped(r#"<script>alert("1")</script> & 'x'"#).to_string();
        assert_eq!(text, "&lt;script&gt;alert(&quot;1&quot;)&lt;/script&gt; &amp; &#39;x&#39;");
    }

    #[test]
    fn table_has_row_and_column_headers_and_escapes_all_text() {
        let cell = Cell { text: "1.5".into(), note: Some("1–2 <b>".into()) };
        let table = Table {
            caption: "A & B".into(),
            columns: vec!["server".into(), "p99 <ms>".into()],
            rows: vec![(Cell::new("<vesta>"), vec![cell])],
            is_numeric: true,
        };
        let html = table.to_string();
        assert!(html.contains("<caption>A &amp; B</caption>"), "{html}");
        assert!(html.contains(r#"<th scope="col">p99 &lt;ms&gt;</th>"#), "{html}");
        assert!(
            html.contains(r#"<th scope="row">&lt;vesta&gt;</th><td>1.5 <small>1–2 &lt;b&gt;</small></td>"#),
            "{html}"
        );
    }
}
