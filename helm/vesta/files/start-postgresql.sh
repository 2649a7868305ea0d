# shellcheck shell=sh
# Starts the throw-away PostgreSQL. The arguments go to `postgres`.
set -eu

# Runs one statement per line on a stopped server. A failed statement is not logged, because it may hold the password.
run_sql() {
    postgres --single -D "$1" -c exit_on_error=on -c log_min_error_statement=panic postgres >/dev/null
}

# The directory gets its name last, so that an interrupted first start begins again.
if [ ! -d "$PGDATA" ]; then
    rm -rf "$PGDATA.new"
    initdb --pgdata "$PGDATA.new" --username postgres --encoding UTF8 --locale C.UTF-8 --auth reject --no-instructions
    printf '%s\n' 'local all all trust' 'host vesta vesta all scram-sha-256' >"$PGDATA.new/pg_hba.conf"
    printf '%s\n' 'CREATE ROLE vesta LOGIN' 'CREATE DATABASE vesta OWNER vesta' | run_sql "$PGDATA.new"
    mv "$PGDATA.new" "$PGDATA"
fi
# Kubernetes may make a volume's files group-writable, which PostgreSQL refuses.
chmod 700 "$PGDATA"

# At every start, because the volume can outlive the Secret.
password=$(sed "s/'/''/g" /etc/vesta/postgresql/secret)
printf "ALTER ROLE vesta PASSWORD '%s'\n" "$password" | run_sql "$PGDATA"
exec postgres "$@"
