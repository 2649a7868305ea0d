user-import = Import users
user-import-file = CSV file
    .help = Up to 2,000 users. The first line names the columns: `username` and `password`, and optionally `name` and `email`. Exports of Active Directory work too.
user-import-overwrite = Update existing users
    .help = They get the password, name and email address from the file. The file can lock them, but not unlock them.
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
    .more = and { $count } more

## Errors of the whole file

## Reasons in the report
