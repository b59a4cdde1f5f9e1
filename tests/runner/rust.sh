# shellcheck shell=bash
# shellcheck disable=SC2154 # steps.sh and tests/run set the variables
# The steps of tests/run that call cargo. They select the whole workspace: with a single package the features of dependencies
# would differ, and cargo would build those again.

# A step that runs in idle time may wait through most of a run, for a processor or for the lock of another such step.
readonly IDLE_STEP_SECONDS=4500

clippy() {
    # With `--tests`, cargo ignores `--test`.
    timeout "$IDLE_STEP_SECONDS" cargo clippy --workspace --lib --bins --tests --benches --examples -- -D warnings &&
        timeout "$IDLE_STEP_SECONDS" cargo clippy --workspace --test protocols -- -D warnings
}

docs() {
    timeout "$IDLE_STEP_SECONDS" env RUSTDOCFLAGS="-D warnings" cargo doc --workspace --lib --no-deps --keep-going
}

dependencies() {
    local program
    program=$(command -v cargo-deny || from_conda cargo-deny 0.19) || skip "no cargo-deny, and none from micromamba"
    cargo fetch --locked --quiet && "$program" --frozen --workspace check --hide-inclusion-graph licenses bans sources
}

build() {
    [ -z "$given_binary" ] || { "$DARTER" --version; return; }
    # If the build fails, later steps must not test the binary of an earlier build.
    timeout 1800 cargo build --release --message-format json-render-diagnostics >"$logs/artifacts" ||
        { rm -f "$DARTER"; return 1; }
}

# beside_release_build COMMAND..: the release build is mostly a chain of single-threaded compilations. Other compilations run with
# `nice`, so they take only the processors that it leaves. The build has ended before the first test with real processes.
beside_release_build() {
    launch hidden task "release build" build
    local release_step=$step_count
    "$@"
    report_hidden "$release_step"
}

# Shortens the builds of the tests in a new target folder, at the cost of the next build there.
build_once() {
    export CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=false
    share_libraries "${running[release_step]}"
}

# share_libraries JOB: waits until the release build has compiled jemalloc and AWS-LC, which takes minutes, and lets the debug
# builds link those. Not for a developer's target folder: cargo compiles a library again whenever its variables change.
share_libraries() {
    local folder
    folder=$(await_output_of tikv-jemalloc-sys "$1")
    if [ -n "$folder" ] && [ -f "$folder/lib/libjemalloc_pic.a" ]; then export JEMALLOC_OVERRIDE=$folder/lib/libjemalloc_pic.a; fi
    folder=$(await_output_of aws-lc-sys "$1")
    if [ -n "$folder" ] && install_aws_lc "$folder" "$folder/installed"; then
        export AWS_LC_SYS_SYSTEM_DIR=$folder/installed AWS_LC_SYS_USE_SYSTEM=1
    fi
}

# await_output_of CRATE JOB: prints the folder of the crate's build script once that has run; nothing if the build fails before.
await_output_of() {
    until grep -soP -m 1 "\"out_dir\":\"\K[^\"]*/build/$1/[^\"]*" "$logs/artifacts" || ! kill -0 "$2" 2>/dev/null; do sleep 1; done
}

# install_aws_lc BUILT FOLDER: gives a build of aws-lc-sys the layout of an installed AWS-LC, whose bindings have no inner attribute.
install_aws_lc() {
    mkdir -p "$2"/{lib,share/rust} && cp -rp "$1/include" "$2" && cp -p "$1"/libaws_lc_*_crypto.a "$2/lib/libcrypto.a" &&
        sed '/^#!\[allow($/,/^)]/d' "$(sed -n 's/^cargo:bindings=//p' "$1/../run/stdout")" >"$2/share/rust/aws_lc_bindings.rs"
}

# rust_tests TARGET..: the tests that need no binary of the server.
rust_tests() {
    if cargo nextest --version >/dev/null 2>&1; then
        timeout "$IDLE_STEP_SECONDS" cargo nextest run --no-fail-fast --workspace "$@"
    else
        timeout "$IDLE_STEP_SECONDS" cargo test --no-fail-fast --workspace "$@"
    fi
}

rust_tests_outside_shifts() {
    # shellcheck disable=SC2046 # one word per option
    rust_tests --tests -- --skip groups::seeds:: $(SHIFT=all slow_rust_tests printf ' --skip %s')
}

# slow_rust_step PART OF A NAME..
slow_rust_step() {
    step "slow tests: $*" rust_tests --tests -- "$@"
}

doc_tests() {
    timeout "$IDLE_STEP_SECONDS" cargo test --workspace --doc --quiet
}

# No other test repays the time that it takes to optimize the two state machines.
protocol_simulations() {
    timeout "$IDLE_STEP_SECONDS" cargo test --workspace --test protocols --config=profile.dev.package.darter-{cluster,sentinel-protocol}.opt-level=2
}

# build_tests TARGET..: notes the paths of the programs, so that steps side by side need neither cargo nor its lock.
build_tests() {
    nice timeout 1800 cargo test --workspace --no-run --message-format json-render-diagnostics "$@" >>"$logs/test_programs"
}

# test_program NAME: prints its path, if `build_tests` has built it.
test_program() {
    grep -soP -m 1 "\"executable\":\"\K[^\"]*/out/$1-[^\"]*" "$logs/test_programs"
}

# Several packages have a test program with this name.
simulation_program() {
    grep -F '/tests/tests/simulation/main.rs' "$logs/test_programs" | grep -oP '"executable":"\K[^"]*' | tail -n 1
}

group_simulation() {
    timeout "$IDLE_STEP_SECONDS" "$(simulation_program)" groups::seeds::
}

need_test_program() {
    test_program "$1" >/dev/null || task "build of the tests: $1" build_tests --test "$1"
}

# ignored_tests PROGRAM [OPTION OF THE TEST PROGRAM]..: tests named `soak_..` run only if `with_soaks` is set.
ignored_tests() {
    local seconds=600 options=(--skip soak_)
    [ -z "${with_soaks:-}" ] || seconds=7200 options=()
    timeout "$seconds" "$(test_program "$1")" --include-ignored "${options[@]}" "${@:2}"
}

process_tests() {
    ignored_tests process --list | sed -n 's/: test$//p'
}

# modules_except [MODULE]..: prints all other modules of the process tests.
# shellcheck disable=SC2120 # tests/run passes modules
modules_except() {
    process_tests | cut -d: -f1 | uniq | grep -vxFf <(printf '%s\n' "$@")
}

# process_steps [MODULE]..: each module is a step.
process_steps() {
    local module
    need_test_program process || return
    # shellcheck disable=SC2046 # one word per module
    [ $# != 0 ] || set -- $(modules_except)
    [ $# != 0 ] || step "list of the process tests" process_tests
    choose_reference
    for module; do
        [[ $module != newer_* ]] || has_newer_servers "process: $module" || continue
        step "process: $module${DARTER_OPTIONS:+ $DARTER_OPTIONS}" process_module "$module"
    done
}

process_module() {
    local names
    # The filter `scripts::` would also select `runaway_scripts::`.
    mapfile -t names < <(process_tests | grep "^$1::")
    [ ${#names[@]} != 0 ] || { echo "no tests in a module $1"; return 1; }
    ignored_tests process --exact "${names[@]}"
}

# Chooses the server whose replies Darter must match, unless REDIS_SERVER names it.
choose_reference() {
    if [ -z "${REDIS_SERVER:-}" ] && ! REDIS_SERVER=$(from_conda redis-server 7.2); then
        step "comparison with Redis 7.2" skip "none from micromamba, so replies are compared with Redis 7.0"
        REDIS_SERVER=redis-server
    fi
    export REDIS_SERVER
}

# Finds Redis 8.8 and Valkey 9.1, unless the variables name them.
find_newer_servers() {
    export REDIS8_SERVER=${REDIS8_SERVER:-$(from_conda redis-server 8.8)} VALKEY_SERVER=${VALKEY_SERVER:-$(from_conda valkey-server 9.1)}
}

# has_newer_servers STEP: without them the step counts as skipped.
has_newer_servers() {
    find_newer_servers
    [ -z "$REDIS8_SERVER" ] || [ -z "$VALKEY_SERVER" ] || return 0
    step "$1" skip "no Redis 8.8 and Valkey 9.1 from micromamba"
    return 1
}

# Only long runs repay the time for an optimized build of the tests.
many_seeds_steps() {
    local first seeds=${SIM_SEEDS:-20000} batch=2000 run=(timeout 3600 cargo test --no-fail-fast --workspace --profile quick)
    # A seed of these takes tens or hundreds of milliseconds, so they get fewer.
    local slow=(runs::acknowledged:: runs::forwarding::) slowest=(cluster::)
    step "fast simulations" env SIM_SEEDS="$seeds" "${run[@]}" --test simulation --test protocols -- --include-ignored \
        --skip=whole_server:: --skip=groups:: "${slow[@]/#/--skip=}" "${slowest[@]/#/--skip=}"
    step "slow simulations" env SIM_SEEDS=$((seeds / 5)) "${run[@]}" --test protocols -- --include-ignored "${slow[@]}"
    step "simulations of the cluster bus" env SIM_SEEDS=$((seeds / 20)) "${run[@]}" --test protocols -- --include-ignored "${slowest[@]}"
    step "simulation of groups and clusters" env SIM_SEEDS=$((seeds / 4)) "${run[@]}" --test simulation groups::seeds::new -- --ignored
    # The threads of a simulated server that was killed keep their stacks, so one process would run out of memory mappings.
    for ((first = 0; first < seeds; first += batch)); do
        step "simulation of the whole server, from its seed $first" env SIM_SEEDS=$batch SIM_FIRST=$((SIM_FIRST + first)) \
            "${run[@]}" --test simulation whole_server:: -- --include-ignored
    done
    step "fuzzing" env FUZZ_ITERATIONS=1000000 ACL_SEEDS=1000 "${run[@]}" --test hand_driven --test broken_files
    step "fuzzing of requests" timeout 3600 cargo test --workspace --lib -- --ignored fuzz_request
}

# Each step takes a few minutes. The build is not optimized, so that overflows and debug assertions fail.
fuzz_steps() {
    local run=(timeout 3600 cargo test --workspace)
    step "fuzzing of memcached" env PROPTEST_CASES=1000000 timeout 3600 cargo test -p darter-memcached --lib fuzz::
    step "fuzzing of JSON" env PROPTEST_CASES=500000 "${run[@]}" --lib json::fuzz
    step "fuzzing of the journal" env FUZZ_ITERATIONS=1000000 "${run[@]}" --lib no_damage_makes
    step "fuzzing of the tier's records" env PROPTEST_CASES=3000000 "${run[@]}" --lib tier::record
    step "fuzzing of cold values" env FUZZ_ITERATIONS=5000000 "${run[@]}" --test broken_files cold
    step "fuzzing of forwarded requests" env FUZZ_ITERATIONS=500000 "${run[@]}" --test hand_driven fuzz_links
    step "fuzzing of forwarded replies" env FUZZ_ITERATIONS=100000 timeout 3600 tests/real/plain -k Fuzz
    FUZZ_ITERATIONS=200000 with_soaks=yes process_steps lua_library json_sources
}

# Checks all interleavings of the mesh's protocol. The flag changes dependencies, too, so the build has its own folder.
loom_tests() {
    RUSTFLAGS="--cfg loom" timeout 1200 cargo test -p darter-loom --lib --target-dir "$CARGO_TARGET_DIR/loom"
}

# Tests packed data and tables, which contain the engine's unsafe code.
miri_tests() {
    [ $# != 0 ] || set -- thin:: appender:: packed:: table:: ranked:: keyspace::slabs keyspace::model::entries keyspace::chunk value::hash value::set
    cargo +nightly miri --version >/dev/null 2>&1 || skip "no Miri: rustup toolchain install nightly --component miri,rust-src"
    # Tables store exposed addresses, so Miri must not require strict provenance. Property tests read seeds of earlier failures
    # from files, so it must not isolate them. Tests take about a thousand times as long under Miri.
    PROPTEST_CASES=${PROPTEST_CASES:-1} MIRIFLAGS="-Zmiri-disable-isolation -Zmiri-permissive-provenance" \
        cargo +nightly miri test -p darter-data --lib --target-dir "$CARGO_TARGET_DIR/miri" -- "$@"
}

# coverage whole_server|groups [PATH]..: prints the lines of the product that a simulation reaches, by file. The lines themselves are
# in target/coverage/lines.txt.
coverage() {
    local folder=$CARGO_TARGET_DIR/coverage version profdata program paths path status=0
    [[ ${1:-} = @(whole_server|groups) ]] || { echo "name a simulation: whole_server or groups"; return 2; }
    version=$(rustc -vV | sed -n 's/^LLVM version: \([0-9]*\).*/\1/p')
    profdata=$(command -v "llvm-profdata-$version" || from_conda llvm-tools "$version" llvm-profdata) ||
        skip "no llvm-profdata-$version, and none from micromamba"
    rm -rf "$folder" && mkdir -p "$folder" || return
    export LLVM_PROFILE_FILE=$folder/build/%p.profraw RUSTC_WORKSPACE_WRAPPER=$PWD/tests/runner/instrumented
    "profile_$1" || status=1
    [ $# = 1 ] || paths=("${@:2}")
    "$profdata" merge -sparse "$folder"/*.profraw -o "$folder/all.profdata" || return
    local cov=("${profdata/llvm-profdata/llvm-cov}") data=("$program" -instr-profile "$folder/all.profdata")
    "${cov[@]}" show "${data[@]}" --show-instantiations=false "${paths[@]}" >"$folder/lines.txt" || return
    for path in "${paths[@]}"; do
        printf '\n%-50s %6s %6s %8s\n' "$path" lines missed reached
        "${cov[@]}" report "${data[@]}" "$path" | awk '$10 ~ /%$/ { printf "  %-48s %6s %6s %8s\n", $1, $8, $9, $10 }'
    done
    return "$status"
}

# These two write their profiles into the `folder` of `coverage`, and set its `program` and its usual `paths`.
profile_whole_server() {
    local test runs=() status=0
    paths=(engine/src/order server/src/sessions server/src/pubsub)
    build_tests --test simulation && program=$(simulation_program) || return
    # Threads of one process would lose each other's counts. The other tests of the module repeat seeds, or break rules on purpose.
    for test in features_keep clients_of only_abort; do
        LLVM_PROFILE_FILE=$folder/$test.profraw SIM_THREADS=1 "$program" "whole_server::$test" &
        runs+=($!)
    done
    for test in "${runs[@]}"; do wait "$test" || status=1; done
    return "$status"
}

profile_groups() {
    paths=(replication cluster/src/machine cluster/sentinel server/src/replication server/src/cluster)
    program=$CARGO_TARGET_DIR/quick/simulate_groups
    cargo build --workspace --profile quick --bin simulate_groups || return
    # Seeds that break a rule count, too.
    LLVM_PROFILE_FILE=$folder/%2m.profraw "$program" "0..${SIM_SEEDS:-1000}" | grep -c ' ok '
    [ "${PIPESTATUS[0]}" -le 1 ]
}
