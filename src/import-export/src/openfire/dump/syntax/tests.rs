use super::*;

/// Each row's values joined by `|`, or `?` for a row that cannot be read.
fn rows(dialect: Dialect, text: &str) -> std::io::Result<Vec<String>> {
    let mut parser = Parser::new(text.as_bytes(), Session::new(dialect), Position::default())?;
    let mut record = Record::default();
    let mut rows = Vec::new();
    while parser.next_statement()?.is_some() {
        while parser.next_row(&mut record)? {
            rows.push(record.values().map_or("?".into(), |values| values.join("|")));
        }
    }
    Ok(rows)
}

#[test]
fn every_dialect_keeps_quotes_backslashes_and_characters() {
    for (dialect, text) in [
        (Dialect::Hsqldb, r"INSERT INTO T VALUES('''\ \ud83c\udf89\u000a',NULL,-1)"),
        (Dialect::Postgres, "INSERT INTO public.t (a, b, c) VALUES ('''\\ 🎉\n'::text, NULL, (-1));"),
        (Dialect::Postgres, r"INSERT INTO t VALUES (E'\'\\\040\U0001F389\n', NULL, -1) ON CONFLICT DO NOTHING;"),
        (Dialect::Postgres, "COPY t (a, b, c) FROM stdin;\n'\\\\ 🎉\\n\t\\N\t-1\n\\.\n"),
        (Dialect::MySql, r"REPLACE INTO `t` VALUES (_binary '\'\\ 🎉\n',NULL,0x2D31);"),
        (Dialect::SqlServer, r"INSERT [dbo].[t] VALUES (N'''\ 🎉' + CHAR(10), NULL, CAST(-1 AS Numeric(5, 0)))"),
        (
            Dialect::Oracle,
            r"Insert into T values (TO_CLOB(q'['\ ]')||UNISTR('\D83C\DF89')||CHR(10),EMPTY_CLOB(),'-1');",
        ),
        (Dialect::Csv, "\"'\\ 🎉\n\",NULL,-1\r\n"),
    ] {
        assert_eq!(rows(dialect, text).unwrap(), ["'\\ 🎉\n||-1"], "{text}");
    }
}

#[test]
fn an_unreadable_row_does_not_hide_the_next() {
    assert_eq!(rows(Dialect::MySql, "INSERT INTO t VALUES (md5('a'),1),(2);").unwrap(), ["?", "2"]);
    for damaged in ["('a", "(1,", "(1"] {
        let text = format!("INSERT INTO T VALUES{damaged}\nINSERT INTO T VALUES(2)");
        assert_eq!(rows(Dialect::Hsqldb, &text).unwrap(), ["?", "2"], "{text}");
    }
}

#[test]
fn every_cut_inside_an_insert_is_noticed() {
    let text = "INSERT INTO `t` (a, b) VALUES (1,'a'),(-2,NULL);";
    for length in 1..text.len() {
        assert!(rows(Dialect::MySql, &text[..length]).is_err(), "{}", &text[..length]);
    }
}

#[test]
fn the_body_of_a_routine_is_not_data() {
    for (dialect, start, end) in [
        (Dialect::Postgres, "CREATE FUNCTION f() AS $_$", "$_$;"),
        (Dialect::MySql, "DELIMITER ;;", "DELIMITER ;"),
        (Dialect::SqlServer, "CREATE PROCEDURE p AS", "GO"),
        (Dialect::Oracle, "CREATE OR REPLACE TRIGGER t", "/"),
    ] {
        let text = format!("{start}\nSELECT 1;\nINSERT INTO t VALUES (1);\n{end}\nINSERT INTO t VALUES (2);");
        assert_eq!(rows(dialect, &text).unwrap(), ["2"], "{text}");
    }
}
