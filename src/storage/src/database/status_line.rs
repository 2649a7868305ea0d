//! The lines of `vesta database status`.

/// One fact about the database.
#[derive(Clone, Debug)]
pub struct StatusLine {
    /// What the line is about. Several lines may have the same subject.
    pub subject: &'static str,
    /// The fact.
    pub text: String,
    /// Whether an operator must act.
    pub is_problem: bool,
}

impl StatusLine {
    pub(crate) fn new(subject: &'static str, text: impl Into<String>) -> Self {
        Self { subject, text: text.into(), is_problem: false }
    }

    pub(crate) fn problem(subject: &'static str, text: impl Into<String>) -> Self {
        Self { is_problem: true, ..Self::new(subject, text) }
    }
}
