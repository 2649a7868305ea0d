"""Writes tables in the style of export tools that the tests cannot run."""

import csv

from openfire import literal


def sql_server(tables):
    """Management Studio's Generate Scripts."""

    def value(it):
        return f"CAST({it} AS Numeric(19, 0))" if isinstance(it, int) else "NULL" if it is None else "N" + literal(it)

    lines = ["USE [master]", "GO", "ALTER DATABASE [chat] SET ANSI_NULLS OFF", "GO", "USE [chat]", "GO"]
    for name, (columns, _) in tables.items():
        lines += [f"/****** Object:  Table [dbo].[{name}] ******/", "SET ANSI_NULLS ON", "GO"]
        lines += [f"CREATE TABLE [dbo].[{name}](", *(f"\t[{it}] [nvarchar](max) NULL," for it in columns.split())]
        lines += [" CONSTRAINT [pk] PRIMARY KEY CLUSTERED", "([a] ASC)WITH (PAD_INDEX = OFF)", ") ON [PRIMARY]", "GO"]
    for name, (columns, rows) in tables.items():
        names = ", ".join(f"[{it}]" for it in columns.split())
        lines += [f"INSERT [dbo].[{name}] ({names}) VALUES ({', '.join(map(value, row))})" for row in rows]
    lines += ["ALTER TABLE [dbo].[ofUser] ADD  DEFAULT ((0)) FOR [iterations]", "GO", ""]
    return "\r\n".join(lines)


def oracle(tables):
    """SQL Developer's format `insert`."""

    def value(it):
        if isinstance(it, str) and it.startswith("<"):
            return "\n|| ".join(f"TO_CLOB(q'[{it[start : start + 500]}]')" for start in range(0, len(it), 500))
        return literal(it)

    lines = []
    for name, (columns, rows) in tables.items():
        table, names = name.upper(), columns.upper().split()
        definitions = ", \n\t".join(f'"{it}" VARCHAR2(64 BYTE)' for it in names)
        lines += [f'  CREATE TABLE "CHAT"."{table}" \n   (\t{definitions}\n   ) STORAGE(INITIAL 65536) ;']
        lines += [f"REM INSERTING into CHAT.{table}", "SET DEFINE OFF;"]
        lines += [f"Insert into CHAT.{table} ({','.join(names)}) values ({','.join(map(value, it))});" for it in rows]
        lines += [f'  ALTER TABLE "CHAT"."{table}" MODIFY ("{names[0]}" NOT NULL ENABLE);']
    return "\n".join(lines)


def mysql_rows(rows):
    def escape(text):
        return text.replace("\\", "\\\\").replace("\n", "\\n")

    return ",\n".join(f"\t({','.join(literal(it, escape) for it in row)})" for row in rows)


def mysqldump(tables):
    lines = ["mysqldump: [Warning] A password was on the command line.", "-- MySQL dump 10.13  Distrib 8.0.36"]
    for name, (columns, rows) in tables.items():
        lines += [f"CREATE TABLE `{name}` (", *(f"`{it}` text," for it in columns.split()), "KEY `k` (`a`(9)));"]
        lines += [f"INSERT INTO `{name}` VALUES {mysql_rows(rows)};"]
    return "\n".join([*lines, "-- Dump completed"])


def write_dbeaver(directory, tables):
    """Nothing in these files says that they are MySQL's."""
    for name, (columns, rows) in tables.items():
        text = f"INSERT INTO chat.{name} ({','.join(columns.split())}) VALUES\n{mysql_rows(rows)};\n"
        (directory / f"{name}_202401011200.sql").write_text(text)


def write_csv(directory, tables):
    for name, (columns, rows) in tables.items():
        with (directory / f"dbo.{name}.csv").open("w", encoding="utf-8-sig", newline="") as file:
            marked = (["NULL" if it is None else it for it in row] for row in rows)
            csv.writer(file, delimiter=";").writerows([columns.upper().split(), *marked])
