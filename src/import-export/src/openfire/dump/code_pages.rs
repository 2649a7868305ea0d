//! Undoes the damage of Windows PowerShell's `>`, which decodes a program's UTF-8 output with the console's code page.

use std::collections::HashMap;
use std::io::{self, BufRead, Write};

use encoding_rs::{IBM866, WINDOWS_1250, WINDOWS_1251, WINDOWS_1252};

/// The characters for the bytes from 128, in the code pages that `encoding_rs` lacks.
const DOS_CODE_PAGES: [(&str, &str); 3] = [
    (
        "437",
        "ÇüéâäàåçêëèïîìÄÅÉæÆôöòûùÿÖÜ¢£¥₧ƒáíóúñÑªº¿⌐¬½¼¡«»░▒▓│┤╡╢╖╕╣║╗╝╜╛┐└┴┬├─┼╞╟╚╔╩╦╠═╬╧╨╤╥╙╘╒╓╫╪┘┌█▄▌▐▀αßΓπΣσµτΦΘΩδ∞φε∩≡±≥≤⌠⌡÷≈°∙·√ⁿ²■\u{a0}",
    ),
    (
        "850",
        "ÇüéâäàåçêëèïîìÄÅÉæÆôöòûùÿÖÜø£Ø×ƒáíóúñÑªº¿®¬½¼¡«»░▒▓│┤ÁÂÀ©╣║╗╝¢¥┐└┴┬├─┼ãÃ╚╔╩╦╠═╬¤ðÐÊËÈıÍÎÏ┘┌█▄¦Ì▀ÓßÔÒõÕµþÞÚÛÙýÝ¯´\u{ad}±‗¾¶§÷¸°¨·¹³²■\u{a0}",
    ),
    (
        "852",
        "ÇüéâäůćçłëŐőîŹÄĆÉĹĺôöĽľŚśÖÜŤťŁ×čáíóúĄąŽžĘę¬źČş«»░▒▓│┤ÁÂĚŞ╣║╗╝Żż┐└┴┬├─┼Ăă╚╔╩╦╠═╬¤đĐĎËďŇÍÎě┘┌█▄ŢŮ▀ÓßÔŃńňŠšŔÚŕŰýÝţ´\u{ad}˝˛ˇ˘§÷¸°¨˙űŘř■\u{a0}",
    ),
];

pub(super) struct CodePage {
    pub name: &'static str,
    /// The byte of each character that is not ASCII.
    bytes: HashMap<char, u8>,
}

impl CodePage {
    fn new(name: &'static str, upper_half: &str) -> Self {
        Self { name, bytes: upper_half.chars().zip(128..=255).collect() }
    }

    /// Finds the code page that has garbled the text: encoded back into it, all lines are valid UTF-8. That is
    /// practically never so for undamaged text, unless it is ASCII. `None` if the text seems undamaged.
    pub fn detect(text: impl BufRead) -> io::Result<Option<Self>> {
        let upper_half = Vec::from_iter(128..=255);
        let mut candidates = Vec::from(DOS_CODE_PAGES.map(|(name, characters)| Self::new(name, characters)));
        for encoding in [IBM866, WINDOWS_1252, WINDOWS_1250, WINDOWS_1251] {
            let (characters, _) = encoding.decode_without_bom_handling(&upper_half);
            candidates.push(Self::new(encoding.name(), &characters));
        }
        let mut is_ascii = true;
        for line in text.split(b'\n') {
            let line = line?;
            if !without_mark(&line).is_ascii() {
                is_ascii = false;
                candidates.retain(|page| page.original(&line).is_some());
            }
            if candidates.is_empty() {
                break;
            }
        }
        if is_ascii {
            return Ok(None);
        }
        Ok(candidates.into_iter().next())
    }

    /// Encodes a line back into this code page. `None` unless the resulting bytes are valid UTF-8.
    fn original(&self, line: &[u8]) -> Option<String> {
        let characters = str::from_utf8(without_mark(line)).ok()?.chars();
        let bytes = characters.map(|it| if it.is_ascii() { Some(it as u8) } else { self.bytes.get(&it).copied() });
        String::from_utf8(bytes.collect::<Option<_>>()?).ok()
    }

    pub fn repair(&self, text: impl BufRead, output: &mut dyn Write) -> io::Result<()> {
        for line in text.split(b'\n') {
            let original = self.original(&line?).ok_or(io::ErrorKind::InvalidData)?;
            writeln!(output, "{original}")?;
        }
        Ok(())
    }
}

/// Removes a byte order mark.
fn without_mark(line: &[u8]) -> &[u8] {
    line.strip_prefix("\u{feff}".as_bytes()).unwrap_or(line)
}
