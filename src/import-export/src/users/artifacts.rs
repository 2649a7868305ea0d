//! Recognizes text that a spreadsheet, a database or an export has written in place of a value.

use std::sync::LazyLock;

use regex::RegexSet;

use crate::Notice;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Artifact {
    /// A database's mark for a missing value.
    Null,
    /// A word for a missing value that could also be somebody's name.
    NullWord,
    SpreadsheetError,
    RewrittenNumber,
    /// A date or a truth value in a spreadsheet's own format.
    RewrittenText,
    Mask,
    Hash,
}

/// Each pattern must match a whole cell. The first match wins.
const PATTERNS: &[(Artifact, &str)] = &[
    (Artifact::Null, r"NULL|\\N|(?i:[(<\[]null[)>\]])"),
    (Artifact::NullWord, r"(?i)null|nil|[(<]?(none|empty|blank|not set|na)[)>]?|nan|n/a|undefined|-+"),
    // In all languages, an error is `#` and words without lower case: #NAME?, #¡VALOR!, #DIV/0!, #Н/Д, #NV, #名前?.
    (Artifact::SpreadsheetError, r"#[¡¿]?[\p{Lu}\p{Lo}][\p{Lu}\p{Lo}\p{Lm}\p{M}_/. -]*([/.]0)?[!?！？]?"),
    (Artifact::SpreadsheetError, r"#(Error|Name\?|Num!|Deleted)|\p{L}+ ?: ?5[0-4]\d"),
    (Artifact::SpreadsheetError, r#"=(".*"|[A-Z][A-Z.]+\(.*\)|\$?[A-Z]{1,2}\$?\d+)"#),
    // A spreadsheet keeps 15 digits, and pandas appends `.0`.
    (Artifact::RewrittenNumber, r"-?\d([.,]\d+)?[Ee][+-]\d+|\d[.,]\d+E\d+|\d{15}0+|\d+[.,]00?|\d{1,3}(,\d{3})+"),
    (
        Artifact::RewrittenText,
        r"\d\d?(-|\. )MONTH(-\d\d)?|MONTH[- ]\d\d|TRUE|FALSE|WAHR|FALSCH|VRAI|FAUX|VERDADERO|FALSO",
    ),
    (Artifact::Mask, r"[*•●·#?]+|(?i:x{4,}|[(<\[*]+(hidden|redacted|masked|encrypted)[)>\]*]+)|REDACTED"),
    (Artifact::Mask, r"System\.(Security\.SecureString|\w+\[\])|Microsoft\.[A-Za-z.]+(PasswordProfile|Collection)"),
    (Artifact::Hash, r"!?\$([1567y]|2[abxy]?|apr1|argon2(i|d|id)|scrypt|pbkdf2[a-z0-9-]*)\$.{16,}|\$[PHS]\$.{31,}"),
    (Artifact::Hash, r"(?i)\{(s?sha|s?md5|[bs]?crypt|pbkdf2|argon2|sasl|scram)[a-z0-9_-]*\}.+"),
    (Artifact::Hash, r"(pbkdf2(_sha\d+)?|scrypt|scram|SCRAM-SHA-\d+)[$:].{16,}"),
    (Artifact::Hash, r"(\*|md5)?(?i:[0-9a-f]{32}|[0-9a-f]{40}|[0-9a-f]{56}|[0-9a-f]{64}|[0-9a-f]{96}|[0-9a-f]{128})"),
    // A database's binary column.
    (Artifact::Hash, r"(0x|\\x)[[:xdigit:]]{32,}"),
];
const MONTHS: &str = "(Jan|Feb|Mar|Mrz|Mär|Apr|May|Mai|Jun|Jul|Aug|Sep|Oct|Okt|Nov|Dec|Dez)";

static MATCHER: LazyLock<RegexSet> = LazyLock::new(|| {
    RegexSet::new(PATTERNS.iter().map(|(_, pattern)| format!("^(?:{})$", pattern.replace("MONTH", MONTHS))))
        .expect("the patterns are valid")
});

impl Artifact {
    pub(super) fn find(text: &str) -> Option<Self> {
        let first_match = MATCHER.matches(text.trim()).iter().next()?;
        let (artifact, _pattern) = PATTERNS[first_match];
        Some(artifact)
    }

    /// Finds only the artifacts that cannot be a name.
    pub(super) fn find_in_name(text: &str) -> Option<Self> {
        Self::find(text).filter(|it| match it {
            Self::Null | Self::SpreadsheetError => true,
            // A name may consist of digits only.
            Self::RewrittenNumber => !text.bytes().all(|it| it.is_ascii_digit()),
            _ => false,
        })
    }

    /// The cause and the remedy.
    pub(super) fn reason(self) -> Notice {
        let remedy = "format the column as text, and enter it again";
        match self {
            Self::Null | Self::NullWord => notice!("csv-cell-null", "it stands for a missing value; fill in the cell"),
            Self::SpreadsheetError => {
                notice!("csv-cell-formula", "it is a spreadsheet's error or formula; {remedy}")
            }
            Self::RewrittenNumber | Self::RewrittenText => {
                notice!("csv-cell-rewritten", "a spreadsheet has rewritten it as a number or date; {remedy}")
            }
            Self::Mask => {
                notice!("csv-cell-masked", "the export has masked it; fill in the cell, or remove the column")
            }
            Self::Hash => notice!(
                "csv-cell-hashed",
                "it looks like a hash; if it is the password itself, name the column \"verbatim password\""
            ),
        }
    }
}
