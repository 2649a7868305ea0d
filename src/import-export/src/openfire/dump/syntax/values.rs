//! Reads the rows of an `INSERT`: literals, and the expressions that export tools wrap them in.

use std::io::{self, BufRead};

use super::dialect::Dialect;
use super::escapes;
use super::lexer::{Lexer, Token};
use super::lines::check_size;
use super::record::Record;

/// Bounds the recursion.
const DEPTH_MAX: usize = 32;

/// Reads one list of values in parentheses. If it does not understand a value, it marks the record as faulty and skips
/// the rest of the list.
pub(super) fn read_row(lexer: &mut Lexer<impl BufRead>, record: &mut Record) -> io::Result<()> {
    lexer.depth = 0;
    let mut is_valid = lexer.advance()? == Token::Symbol(b'(');
    record.begin(lexer.lines.number());
    while is_valid {
        is_valid = read_expression(lexer, &mut record.bytes)?;
        record.end_value()?;
        if !lexer.accept(b',')? {
            break;
        }
    }
    if !is_valid || !lexer.accept(b')')? {
        record.fault = Some("a value is not a complete SQL literal");
        lexer.close_to(0)?;
    }
    Ok(())
}

/// Appends an expression's value to `text`. Like the functions below, it returns false if it does not understand the
/// expression.
fn read_expression(lexer: &mut Lexer<impl BufRead>, text: &mut Vec<u8>) -> io::Result<bool> {
    while lexer.depth < DEPTH_MAX && read_term(lexer, text)? {
        check_size(text.len())?;
        match lexer.peek()? {
            // The terms of a concatenation are joined by `||` or, in SQL Server, by `+`.
            Token::Symbol(b'|') => while lexer.accept(b'|')? {},
            Token::Symbol(b'+') if lexer.dialect() == Dialect::SqlServer => {
                lexer.advance()?;
            }
            Token::Symbol(b':') => {
                skip_cast(lexer)?;
                return Ok(true);
            }
            _ => return Ok(true),
        }
    }
    Ok(false)
}

/// Skips PostgreSQL's `::type`.
fn skip_cast(lexer: &mut Lexer<impl BufRead>) -> io::Result<()> {
    let depth = lexer.depth;
    while matches!(lexer.peek()?, Token::Word | Token::QuotedName | Token::Symbol(b':' | b'(')) {
        lexer.advance()?;
        lexer.close_to(depth)?;
    }
    Ok(())
}

/// Reads a literal, a function call, or an expression in parentheses. NULL adds no text.
fn read_term(lexer: &mut Lexer<impl BufRead>, text: &mut Vec<u8>) -> io::Result<bool> {
    if lexer.accept(b'-')? {
        text.push(b'-');
    }
    if lexer.starts_line && lexer.is_at_statement_end()? {
        return Ok(false);
    }
    match lexer.advance()? {
        Token::String | Token::QuotedName => text.extend_from_slice(&lexer.text),
        Token::Symbol(b'(') => return Ok(read_expression(lexer, text)? && lexer.accept(b')')?),
        Token::Word => match &lexer.text[..] {
            b"null" => {}
            [b'0', b'x', digits @ ..] => return Ok(escapes::decode_hex(digits, text)),
            [b'0'..=b'9', ..] => text.extend_from_slice(&lexer.text),
            b"true" => text.push(b'1'),
            b"false" => text.push(b'0'),
            word => {
                let word = word.to_vec();
                return if lexer.accept(b'(')? {
                    read_call(lexer, &word, text)
                } else {
                    read_prefixed(lexer, &word, text)
                };
            }
        },
        _ => return Ok(false),
    }
    Ok(true)
}

/// Reads the literal after a word such as `_binary`.
fn read_prefixed(lexer: &mut Lexer<impl BufRead>, prefix: &[u8], text: &mut Vec<u8>) -> io::Result<bool> {
    let is_charset = prefix == b"_binary" || prefix.starts_with(b"_utf8");
    match (prefix, lexer.peek()?) {
        (b"x", Token::String) => {
            lexer.advance()?;
            Ok(escapes::decode_hex(&lexer.text, text))
        }
        (b"date" | b"timestamp", Token::String) => read_term(lexer, text),
        (b"b", Token::String) if lexer.text.len() == 1 => read_term(lexer, text),
        (_, Token::String | Token::QuotedName) if is_charset => read_term(lexer, text),
        (_, Token::Word) if is_charset && (lexer.text.starts_with(b"0x") || lexer.text == b"x") => {
            read_term(lexer, text)
        }
        _ => Ok(false),
    }
}

/// Reads a function's arguments and the closing parenthesis.
fn read_call(lexer: &mut Lexer<impl BufRead>, function: &[u8], text: &mut Vec<u8>) -> io::Result<bool> {
    if lexer.accept(b')')? {
        return Ok(matches!(function, b"empty_clob" | b"empty_blob"));
    }
    let mut argument = Vec::new();
    let mut is_valid = read_expression(lexer, &mut argument)?;
    while is_valid && function == b"concat" && lexer.accept(b',')? {
        is_valid = read_expression(lexer, &mut argument)?;
    }
    if !is_valid {
        return Ok(false);
    }
    match function {
        b"cast" | b"to_date" | b"to_timestamp" | b"to_timestamp_tz" => {
            text.append(&mut argument);
            // The rest of the call, a type or a format, is ignored.
            lexer.close_to(lexer.depth.saturating_sub(1))?;
            return Ok(true);
        }
        b"to_clob" | b"to_nclob" | b"concat" => text.append(&mut argument),
        b"unistr" => escapes::decode(&argument, escapes::unistr, text),
        b"unhex" | b"hextoraw" => is_valid = escapes::decode_hex(&argument, text),
        b"chr" | b"char" | b"nchar" => match String::from_utf8_lossy(&argument).parse().ok().and_then(char::from_u32) {
            // Beyond ASCII, `CHR` and `CHAR` depend on the database's character set.
            Some(character) if character.is_ascii() || function == b"nchar" => escapes::push_character(character, text),
            _ => is_valid = false,
        },
        _ => is_valid = false,
    }
    Ok(is_valid && lexer.accept(b')')?)
}
