# shellcheck shell=bash
# The steps of tests/run that call scripts and the test suites of Redis.

# with_options OPTIONS COMMAND..: each Darter of the command gets these options, too.
with_options() {
    DARTER_OPTIONS="${DARTER_OPTIONS:+$DARTER_OPTIONS }$1" "${@:2}"
}

# on_epoll COMMAND..: its servers use epoll, as in most containers, which refuse io_uring.
on_epoll() {
    with_options "--io-backend epoll" "$@"
}

# spread COMMAND..: all cores of its servers hold keys and serve, as under a high load. A test's own load needs only one.
spread() {
    with_options "--serving-cores 64" "$@"
}

# shuffled COMMAND..: the keys and clients of its servers move between the cores all the time.
shuffled() {
    with_options "--shuffle-cores-us 2000" "$@"
}

# with_cold_values COMMAND..: its servers move all values to a tier.
with_cold_values() {
    with_options "--tier-dir $TMPDIR --tier-always yes" "$@"
}

# script_steps PATH..: runs each executable file as a step.
script_steps() {
    local script seconds network
    for script; do
        [[ -f $script && -x $script || ! -e $script ]] || continue
        [[ $script = tests/long/@(install_manual|kubernetes|portable|rolling_upgrade) ]] && seconds=3600 || seconds=900
        # Scripts side by side would take the same ports. Those that download something enter a namespace afterwards.
        [[ $script = tests/real/!(container) ]] && network=(tests/suite/own_network --if-possible) || network=()
        [[ $script != tests/real/@(newer|sources) ]] || has_newer_servers "$script" || continue
        [ "$script" != tests/real/s3 ] || has_object_store "$script" || continue
        [[ $script != tests/real/@(tls|plain|readers) ]] || find_newer_servers
        [[ $script != tests/clients/*_programs ]] || has_program npm "$script" || continue
        step "$script" timeout "$seconds" "${network[@]}" "$script"
    done
}

# has_object_store STEP: without one the step counts as skipped.
has_object_store() {
    WEED=${WEED:-$(from_conda seaweedfs 4.18 weed)} || { step "$1" skip "no SeaweedFS from micromamba"; return 1; }
    export WEED
}

# has_program PROGRAM STEP: without it the step counts as skipped.
has_program() {
    command -v "$1" >/dev/null || { step "$2" skip "no $1"; return 1; }
}

# Checks the releases in the folder RELEASES that tests/data/releases does not have yet. They may have new kinds of files, so
# the folder brings its own programs, which use fixed ports.
further_releases() {
    local folder=${RELEASES:-} path name program
    [ -n "$folder" ] || return 0
    for path in "$folder"/stored/*/ "$folder"/offered/*.txt; do
        name=${path#"$folder"/}
        if [ ! -e "$path" ] || diff -r "$path" "tests/data/releases/$name" >/dev/null 2>&1; then continue; fi
        if [ -d "$path" ]; then program=stored/check; else program=offered/list; fi
        step "release: $name" check_release "$folder/$program" "$path"
    done
}

# check_release PROGRAM PATH: only its status is known to tell the result, so the check counts as a test.
check_release() {
    timeout 300 tests/suite/own_network "$1" "$DARTER" "$2" && echo "ok $2"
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

# Lints all scripts of the repository.
script_lint_steps() {
    task "shellcheck" lint_shell_scripts
    task "ruff" lint_python_scripts
}

# scripts_of INTERPRETER SUFFIX: prints the files that have this suffix, or whose first line matches this regular expression.
scripts_of() {
    { git ls-files "*.$2" && git grep -nIE "^#!.*\b$1" | sed -n 's/:1:#!.*//p'; } | sort -u
}

lint_shell_scripts() {
    git rev-parse --git-dir >/dev/null 2>&1 || skip "no git repository"
    scripts_of '(ba)?sh\b' sh | xargs shellcheck --external-sources --severity warning
}

lint_python_scripts() {
    local program
    git rev-parse --git-dir >/dev/null 2>&1 || skip "no git repository"
    program=$(command -v ruff || from_conda ruff 0.16) || skip "no ruff, and none from micromamba"
    scripts_of python py | xargs "$program" check --no-cache
}
