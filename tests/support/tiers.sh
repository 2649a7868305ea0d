# shellcheck shell=bash
# Selects Rust tests by their marks, and runs them. A test that plain `cargo test` must not run says why, and which command runs it:
#
#   #[ignore = "needs PostgreSQL: tests/run"]
#   #[ignore = "slow; needs PostgreSQL, Redis: tests/run --full extended"]
#
# The functions pass tests to each other as lines with four fields between tabs: package directory, binary, name and reason.

# list_tests [FILTER…]: prints all tests, or those that the filters of `cargo test` match.
list_tests() {
    local directory binary names ignored
    build_workspace --quiet --message-format json-render-diagnostics |
        sed -nE 's|.*"manifest_path":"([^"]*)/Cargo.toml".*"profile":\{[^}]*"test":true\}.*"executable":"([^"]*)".*|\1\t\2|p' | sort |
        while IFS=$'\t' read -r directory binary; do
            names=$("$binary" --list "$@" | sed -n 's/: test$//p') || exit
            mapfile -t ignored < <("$binary" --list --ignored "$@" | sed -n 's/: test$//p')
            # A test binary prints a reason only when it skips that test.
            { "$binary" --color never --exact '' "${ignored[@]}" && echo "$names"; } | awk -v prefix="$directory\t$binary" '
                / \.\.\. ignored/ { name = $2; sub(/.* \.\.\. ignored(, )?/, ""); reasons[name] = $0 == "" ? "ignored" : $0; next }
                NF == 1 { print prefix "\t" $1 "\t" reasons[$1] }'
        done
}

# in_tier PATTERN: passes on the tests whose command matches. That of an unmarked test is `cargo test`.
in_tier() {
    awk -F '\t' -v pattern=": ($1)$" '($4 == "" ? ": cargo test" : $4) ~ pattern'
}

# in_package DIRECTORY: passes on that package's tests.
in_package() {
    awk -F '\t' -v directory="$(realpath "$1")" '$1 == directory'
}

# Installs and starts what the tests on standard input need, and runs them.
run_tests() (
    tests=$(cat)
    [[ -n $tests ]] || { echo "no test matches" >&2 && exit 1; }
    mapfile -t needs < <(cut -f 4 <<<"$tests" | sed -nE 's/(^|.*; )needs ([^:]*):.*/\2/p' | sed 's/, /\n/g' | sort -u)
    tests/support/install "${needs[@]}"
    [[ " ${needs[*]} " != *" PostgreSQL "* ]] || start_postgres
    # Tests cannot ask for a password.
    [[ " ${needs[*]} " != *" root "* || $(id -u) == 0 ]] || sudo -v
    status=0
    while IFS=$'\t' read -r directory binary; do
        mapfile -t names < <(grep -F "$binary" <<<"$tests" | cut -f 3)
        (cd "$directory" && "$binary" --include-ignored --exact "${names[@]}" </dev/null) || status=1
    done < <(cut -f 1,2 <<<"$tests" | uniq)
    exit "$status"
)

# run_tier PATTERN [FILTER…]
run_tier() {
    list_tests "${@:2}" | in_tier "$1" | run_tests
}
