  # Goes behind ejabberd.yml: the last of its modules.
  mod_mam:
    db_type: sql
    default: always
    assume_mam_usage: true
    user_mucsub_from_muc_archive: @room_archive@
