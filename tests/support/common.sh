# shellcheck shell=bash
# Functions for tests/run, tests/support/full and .ci/run, which source this file in the repository's root.

# shellcheck source=tests/support/tiers.sh
source tests/support/tiers.sh

timings=()
failed_stages=()

# stage NAME COMMAND…: runs the command and records its duration. The caller's `set -e` ends the script if it fails.
stage() {
    local name=$1 start=$SECONDS
    shift
    echo "== $name"
    "$@"
    timings+=("$(printf '%6d s  %s' $((SECONDS - start)) "$name")")
}

# independent_stage NAME COMMAND…: like `stage`, but in a subshell. A failure ends only that, and adds NAME to `failed_stages`.
independent_stage() {
    local name=$1 start=$SECONDS status result=passed
    shift
    echo "== $name"
    # In the condition of an `if` or before `||`, Bash would ignore the subshell's `set -e`.
    set +e
    (
        set -e
        "$@"
    )
    status=$?
    set -e
    if [[ $status != 0 ]]; then
        result=FAILED
        failed_stages+=("$name")
    fi
    timings+=("$(printf '%6d s  %s: %s' $((SECONDS - start)) "$name" "$result")")
    echo "== $name: $result after $((SECONDS - start)) s"
}

summary() {
    echo "== $1 in $SECONDS s"
    printf '%s\n' "${timings[@]}"
}

# Huge pages in rustc's allocator, jemalloc, save almost a tenth of the time for large crates.
cargo() {
    MALLOC_CONF=${MALLOC_CONF-thp:always,metadata_thp:always} command cargo "$@"
}

# prepare [NEED…]: installs before it builds, so that sudo asks for a password at the start.
prepare() {
    type -P cargo >/dev/null || { echo "Rust is missing: see https://rustup.rs" >&2 && return 1; }
    stage install tests/support/install cc "$@"
    stage build build_workspace
}

build_workspace() {
    # Always the whole workspace: any other selection changes the dependencies' features and compiles them again.
    cargo build --bins --tests --examples --locked "$@"
}

# unoptimised_cargo ARGUMENT…: for builds of other sources than the checkout, such as a release. They override the sources' profiles, so
# that they compile quickly and share their dependencies, and they do not replace the binary that the other tests use.
unoptimised_cargo() {
    local package settings=()
    for package in '"*"' aws-lc-sys libsqlite3-sys; do
        settings+=("--config=profile.dev.package.$package."{opt-level=0,debug=false,codegen-units=1})
    done
    CARGO_TARGET_DIR=$(unoptimised_target) CARGO_PROFILE_DEV_DEBUG=false CARGO_INCREMENTAL=0 cargo "$@" "${settings[@]}"
}

unoptimised_target() {
    realpath -m "${CARGO_TARGET_DIR:-target}/unoptimised"
}

start_postgres() {
    [[ -z ${VESTA_TEST_POSTGRES:-} ]] || return 0
    postgres_parent=$(mktemp -d)
    # PostgreSQL may run as another user.
    chmod 755 "$postgres_parent"
    trap stop_postgres EXIT
    VESTA_TEST_POSTGRES=$(VESTA_POSTGRES_DIR=$postgres_parent/server tests/support/services/postgres start)
    export VESTA_TEST_POSTGRES
}

stop_postgres() {
    VESTA_POSTGRES_DIR=$postgres_parent/server tests/support/services/postgres stop
    rm -rf "$postgres_parent"
}

# parallel_pytest SUITE ARGUMENT…: runs tests/SUITE/run on two workers. The tests of one file share a worker, and so their fixtures.
# The arguments can override both.
parallel_pytest() {
    local directory
    # pytest's own directory would make the paths of the servers' Unix sockets too long. This one stays if a test fails.
    directory=$(mktemp -d -t vesta.XXXX)
    "tests/$1/run" --numprocesses 2 --dist loadfile --basetemp "$directory" "${@:2}" && rm -rf "$directory"
}
