## Settings

key-modules-upload-enabled = Allow file uploads
    .help = Users can share pictures and files. This needs a public web address.
    .words = HTTP file upload, attachments
key-modules-upload-url = Web address for files
    .help = Such as `https://files.example.com`. If empty, the web listener's public address is used.
key-modules-upload-file_bytes_max = Maximum file size
    .help = Larger files are refused.
    .words = upload limit, plugin.httpfileupload.maxFileSize
key-modules-upload-account_bytes_max = Storage per user
    .help = The quota for all of a user's files together.
key-modules-upload-keep_seconds = Keep files for
    .help = 0 keeps them until their account is deleted.
    .words = retention, expiry
key-modules-upload-slot_seconds = Time to begin an upload
    .help = Counted from the client's request.

## Pages and forms

user-files = Uploaded files
    .note = The audit log records each view of this list.
    .empty = This user has no uploaded files.
    .name = File
    .size = Size
    .expires = Expires

## Audit log

audited-user-files = { $actor } listed the files of { $account }
audited-user-upload = { $actor } began an upload for { $account }
audited-user-delete-file = { $actor } deleted a file of { $account }

## Notices

upload-deleted = Deleted the file.
upload-not-found = There is no file "{ $id }".
