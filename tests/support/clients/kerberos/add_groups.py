"""add_groups.py USER_DN COUNT: puts a user into many new groups of the Samba domain in SMB_CONF_PATH."""

import sys

from samba.auth import system_session
from samba.param import LoadParm
from samba.samdb import SamDB

parameters = LoadParm()
parameters.load_default()
database = SamDB(parameters.samdb_url(), session_info=system_session(), lp=parameters)
database.transaction_start()
for number in range(int(sys.argv[2])):
    database.add({"dn": f"CN=team{number},CN=Users,{database.domain_dn()}", "objectClass": "group", "member": sys.argv[1]})
database.transaction_commit()
