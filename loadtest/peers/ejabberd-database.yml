sql_type: pgsql
sql_server: "127.0.0.1"
sql_port: @database_port@
sql_database: postgres
sql_username: vesta
sql_password: ""
sql_pool_size: 10
