# The steps of tests/run that call scripts and the test suites of Redis.

# on_epoll COMMAND..: its servers use epoll, as in most containers, which refuse io_uring.
on_epoll() {
    DARTER_OPTIONS="--io-backend epoll" "$@"
}

# with_cold_values COMMAND..: its servers move all values to a tier.
with_cold_values() {
    DARTER_OPTIONS="${DARTER_OPTIONS:+$DARTER_OPTIONS }--tier-dir ${TMPDIR:-/tmp} --tier-always yes" "$@"
}

# script_steps PATH..: runs each executable file as a step.
script_steps() {
    local script seconds
    for script; do
        [[ $script = tests/long/@(kubernetes|portable) ]] && seconds=3600 || seconds=900
        [ "$script" != tests/real/newer ] || has_newer_servers "$script" || continue
        [ "$script" != tests/real/tls ] || has_newer_servers "certificate chains beside Redis 8.8" || true
        if [ -f "$script" ] && [ -x "$script" ]; then step "$script" timeout "$seconds" "$script"; fi
    done
}

# Checks the releases in the folder RELEASES that tests/data/releases does not have yet. They may have new kinds of files, so
# the folder brings its own programs, which use fixed ports.
further_releases() {
    local folder=${RELEASES:-../shared/data} path name program
    for path in "$folder"/stored/*/ "$folder"/offered/*.txt; do
        name=${path#"$folder"/}
        if [ ! -e "$path" ] || diff -r "$path" "tests/data/releases/$name" >/dev/null 2>&1; then continue; fi
        if [ -d "$path" ]; then program=stored/check; else program=offered/list; fi
        step "release: $name" timeout 300 tests/suite/own_network "$folder/$program" "$DARTER" "$path"
    done
}

# suite [sentinel|cluster] [UNIT|OPTION]..
suite() {
    local tree group=sentinel units=() options=()
    tree=$(tests/suite/fetch) || return 1
    if [[ ${1:-} =~ ^(sentinel|cluster)$ ]]; then
        group=$1
        shift
        [[ ${1:--} != -* ]] || units=("$group")
    fi
    while [ $# -gt 0 ]; do
        case $1 in
            unit/* | integration/* | sentinel/* | cluster/*) units+=("$1") ;;
            [0-9][0-9]-* | [0-9][0-9].[0-9]-*) units+=("$group/$1") ;;
            *) options+=("$1") ;;
        esac
        shift
    done
    [ ${#units[@]} = 0 ] || options+=(--units "${units[*]}")
    timeout 3600 python3 tests/suite/run.py --suite "$tree" --server "$DARTER" "${options[@]}"
}
