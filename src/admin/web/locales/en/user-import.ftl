user-import = Import users
user-import-file = CSV file
    .help = Up to 2,000 users. The first line names the columns: `username` and `password`, and optionally `name` and `email`.
user-import-overwrite = Update existing users
    .help = They get the password, name and email address from the file.
user-import-dry_run = Only check the file
user-import-report = Import report
    .created = Created { $count } { $count ->
        [one] user
       *[other] users
    }.
    .checked = Nothing was changed. An import would create { $count } { $count ->
        [one] user
       *[other] users
    }.
    .outcome = Result
    .reason = Reason
    .subjects = Place in the file
    .changed = Changed: { $count }
    .skipped = Skipped: { $count }
    .unknown-column = Unknown column.
    .line = Line { $place }
    .more = and { $count } more

## Errors of the whole file

user-import-line = Line { $line }: { $rest }
    .matches = line { $line }: { $rest }
    .field = file
user-import-empty = The file is empty.
    .matches = the file is empty
    .field = file
user-import-spreadsheet = This is a spreadsheet file. Save it as CSV.
    .matches = this is a spreadsheet file; save it as CSV
    .field = file
user-import-compressed = The file is compressed. Unpack it with gunzip.
    .matches = the file is compressed; unpack it with gunzip
    .field = file
user-import-ldif = This is an LDIF file. Export CSV with `csvde -f users.csv -r objectCategory=user`, or connect the directory by LDAP.
    .matches = this is an LDIF file; export CSV with `csvde -f users.csv -r objectCategory=user`, or connect the directory by LDAP
    .field = file
user-import-xml = This is XML or HTML. Save a spreadsheet as CSV, or read a server's export with `vesta import xep0227`.
    .matches = this is XML or HTML; save a spreadsheet as CSV, or read a server's export with `vesta import xep0227`
    .field = file
user-import-json = This is JSON. Convert it to CSV with a header, for example with the filter @csv of jq.
    .matches = this is JSON; convert it to CSV with a header, for example with the filter @csv of jq
    .field = file
user-import-no-logon-names = This list has no logon names. Add the column "Pre-Windows 2000 Logon Name" to the view, and export it again.
    .matches = this list has no logon names; add the column "Pre-Windows 2000 Logon Name" to the view, and export it again
    .field = file
user-import-large = The file has { $count } users. Split it into files of at most 2,000.
    .matches = the file has { $count } users, and the limit is 2,000; use `vesta import csv`
    .field = file
user-import-mixed = The file is only partly { $encoding }. Save it as UTF-8.
    .matches = the file is partly { $encoding }, and partly not; save it as UTF-8
user-import-columns = The columns { $first } and { $second } mean the same. Keep one.
    .matches = the columns { $first } and { $second } mean the same; keep one
user-import-header = The header with the columns `username` and `password` is missing.
    .matches = expected a header with the columns "username" and "password" here or in the next lines
user-import-quote = A quotation mark is not closed.
    .matches = a quotation mark is not closed, so the following lines would be part of one field

## Reasons in the report

user-import-encoding = The file is not UTF-8, so it was read as Windows-1252 (Western European).
    .matches = not UTF-8, so it was read as Windows-1252 (Western European)
user-import-many-fields = The line has more fields than the header. Put a field with { $separator } in quotation marks.
    .matches = more fields than the header; put a field with { $separator } in quotation marks
user-import-one-field = The line has only one field. The header's separator is { $separator }.
    .matches = only one field; the header's separator is { $separator }
user-import-repeated-header = The line repeats the header.
    .matches = repeats the header
user-import-no-name = The user name is empty.
    .matches = the user name is empty
user-import-address = The address is invalid ({ $cause }).
    .matches = invalid address: { $cause }
user-import-no-password = The password is empty.
    .matches = the password is empty
user-import-bad-password = { $rest }
    .matches = the password is refused: { $rest }
user-import-other-domain = You cannot create users with passwords at { $domain }.
    .matches = { $domain } is not a domain with passwords here
user-import-duplicate = The user is also in line { $line }.
    .matches = the account is also in line { $line }
user-import-exists = The user exists already.
    .matches = already there; overwrite replaces its password
user-import-updated = The user gets the password and profile from the file.
    .matches = got the new password and profile
user-import-no-rows = No rows follow the header.
    .matches = no rows follow the header
user-import-other-column = The column { $column } is used instead.
    .matches = the column { $column } is used instead
user-import-no-heading = The column has no heading.
    .matches = the column has no heading
user-import-few-fields = Fewer fields than the header. Write { $separator } also for an empty field.
    .matches = fewer fields than the header; write { $separator } also for an empty field
user-import-stray-quote = Text follows a closing quotation mark. Write a quotation mark inside a field twice.
    .matches = text follows a closing quotation mark; write a quotation mark inside a field twice
user-import-password-quotes = The password has unpaired, single or typographic quotation marks. Enclose it in straight double ones.
    .matches = the password has unpaired, single or typographic quotation marks; enclose it in straight double ones
user-import-password-spaces = The spaces before or after the password are part of it.
    .matches = the spaces before or after the password are part of it
user-import-cell-password = The password cannot be used: { $rest }
    .matches = the password cannot be used: { $rest }
user-import-cell-name = The user name is refused: { $rest }
    .matches = the user name is refused: { $rest }
user-import-cell-profile = A name or email address is left out: { $rest }
    .matches = a name or email address is left out: { $rest }
user-import-null = It stands for a missing value. Fill in the cell.
    .matches = it stands for a missing value; fill in the cell
user-import-formula = It is a spreadsheet's error or formula. Format the column as text, and enter it again.
    .matches = it is a spreadsheet's error or formula; format the column as text, and enter it again
user-import-number = A spreadsheet has rewritten it as a number or date. Format the column as text, and enter it again.
    .matches = a spreadsheet has rewritten it as a number or date; format the column as text, and enter it again
user-import-mask = The export has masked it. Fill in the cell, or remove the column.
    .matches = the export has masked it; fill in the cell, or remove the column
user-import-hash = It looks like a hash. If it is the password itself, name the column "verbatim password".
    .matches = it looks like a hash; if it is the password itself, name the column "verbatim password"
user-import-only-hash = The file has only a hash of the password. Remove the password column.
    .matches = the file has only a hash of the password; remove the password column
user-import-openfire = Openfire keeps this password encrypted or hashed. Use `vesta import openfire`.
    .matches = Openfire keeps this password encrypted or hashed; use `vesta import openfire`
user-import-initial-account = This is Openfire's initial account, whose password everybody knows.
    .matches = this is Openfire's initial account, whose password everybody knows
user-import-controls = Control characters in the name or email address are replaced.
    .matches = control characters in the name or email address are replaced
user-import-not-user = Not a user, but a computer, group or other object of the directory.
    .matches = not a user, but a computer, group or other object of the directory
user-import-guest = A guest from another organization.
    .matches = a guest from another organization
user-import-example = The template's example row.
    .matches = the template's example row
user-import-sign-in-domain = The sign-in domain { $old } is replaced by { $new }.
    .matches = the sign-in domain { $old } is replaced by { $new }
user-import-disabled = Locked, because it is disabled or expired in the file.
    .matches = locked, because it is disabled or expired in the file
user-import-unknown-state = Locked, because the value in the column { $column } is not understood. Unlock it if it is in use.
    .matches = locked, because the value in the column { $column } is not understood; unlock it if it is in use
user-import-no-state = Not locked, because the file does not say which accounts are disabled.
    .matches = not locked, because the file does not say which accounts are disabled
user-import-expiry = The account no longer expires. Lock it at that time.
    .matches = the account no longer expires; lock it at that time
user-import-needs-password = The file has no password. The user needs a new one, or an external provider.
    .matches = no password in the input; it needs a new one, or an external provider
user-import-updated-profile = The user gets the profile from the file, and keeps the password.
    .matches = got the new profile, and keeps its password
user-import-refused-name = The address is invalid ({ $cause }). Change the name in the file.
    .matches = invalid address: { $cause }; give it a new name with --rename-map
