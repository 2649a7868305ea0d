//! The server's rules and limits, from `RPL_ISUPPORT` (numeric 005).

#[derive(Clone, Copy)]
enum CaseMapping {
    Ascii,
    Rfc1459,
    StrictRfc1459,
    Unicode,
}

pub(super) struct Features {
    case_mapping: CaseMapping,
    /// Ergo announces its mapping of other characters than ASCII in a separate token.
    has_utf8_mapping: bool,
    /// The symbols before a nickname in a NAMES reply.
    rank_symbols: String,
    line_bytes: usize,
    user_bytes: usize,
    host_bytes: usize,
    pub(super) nick_bytes: Option<usize>,
    pub(super) topic_bytes: Option<usize>,
}

impl Default for Features {
    fn default() -> Self {
        Self {
            case_mapping: CaseMapping::Rfc1459,
            has_utf8_mapping: false,
            rank_symbols: "~&@%+".into(),
            line_bytes: 512,
            user_bytes: 20,
            host_bytes: 64,
            nick_bytes: None,
            topic_bytes: None,
        }
    }
}

impl Features {
    /// Applies `NAME=VALUE`, or `-NAME`, which restores the default.
    pub(super) fn apply(&mut self, token: &str) {
        let (name, value) = token.split_once('=').unwrap_or((token, ""));
        let default = Self::default();
        let number = value.parse::<u16>().ok().filter(|it| *it > 0).map(usize::from);
        match name.trim_start_matches('-') {
            "CASEMAPPING" => {
                self.case_mapping = match value {
                    "" | "rfc1459" => CaseMapping::Rfc1459,
                    "strict-rfc1459" | "rfc1459-strict" => CaseMapping::StrictRfc1459,
                    "rfc7613" | "rfc8265" | "rfc3454" | "precis" => CaseMapping::Unicode,
                    _ => CaseMapping::Ascii,
                }
            }
            "UTF8MAPPING" => self.has_utf8_mapping = !value.is_empty(),
            "PREFIX" => {
                self.rank_symbols = value.split_once(')').map_or(default.rank_symbols, |(_, symbols)| symbols.into())
            }
            "LINELEN" => self.line_bytes = number.unwrap_or(default.line_bytes),
            "USERLEN" => self.user_bytes = number.unwrap_or(default.user_bytes),
            "HOSTLEN" => self.host_bytes = number.unwrap_or(default.host_bytes),
            "NICKLEN" => self.nick_bytes = number,
            "TOPICLEN" => self.topic_bytes = number,
            _ => {}
        }
    }

    /// The form in which the server compares nicknames and channel names.
    pub(super) fn fold(&self, name: &str) -> String {
        if self.has_utf8_mapping {
            return name.to_lowercase();
        }
        let last_upper_case = match self.case_mapping {
            CaseMapping::Unicode => return name.to_lowercase(),
            CaseMapping::Ascii => 'Z',
            CaseMapping::StrictRfc1459 => ']',
            CaseMapping::Rfc1459 => '^',
        };
        // In RFC 1459, `{|}~` are the lower case of `[\]^`. Like the letters, they are 32 code points apart.
        name.chars()
            .map(|it| if ('A'..=last_upper_case).contains(&it) { char::from(it as u8 + 32) } else { it })
            .collect()
    }

    pub(super) fn is_same(&self, one: &str, other: &str) -> bool {
        self.fold(one) == self.fold(other)
    }

    pub(super) fn strip_rank<'a>(&self, name: &'a str) -> &'a str {
        name.trim_start_matches(|it| self.rank_symbols.contains(it))
    }

    /// The longest command that the server can forward whole, after it has added the sender's prefix.
    pub(super) fn command_bytes(&self, nick: &str) -> usize {
        // The server forwards `:nick!~user@host COMMAND`, followed by a line break.
        self.line_bytes.saturating_sub(":!~@ \r\n".len() + nick.len() + self.user_bytes + self.host_bytes)
    }
}

#[test]
fn names_are_folded_as_the_server_announces() {
    let mut features = Features::default();
    for (token, folded) in [
        ("CASEMAPPING=ascii", "a[]^É"),
        ("CASEMAPPING=strict-rfc1459", "a{}^É"),
        ("CASEMAPPING=rfc7613", "a[]^é"),
        ("-CASEMAPPING", "a{}~É"),
    ] {
        features.apply(token);
        assert_eq!(features.fold("A[]^É"), folded);
    }
}
