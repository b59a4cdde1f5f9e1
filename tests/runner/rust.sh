# The steps of tests/run that call cargo. They select the whole workspace: with a single package the features of dependencies
# would differ, and cargo would build those again.

# Fails if clippy does.
lint_steps() {
    step "format" cargo fmt --all --check
    step "clippy" timeout 1500 cargo clippy --workspace --all-targets -- -D warnings || return
    step "docs" timeout 900 env RUSTDOCFLAGS="-D warnings" cargo doc --workspace --lib --no-deps --keep-going
    return 0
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

# beside_release_build COMMAND..: the release build leaves all processors but one idle for minutes, so other steps compile
# meanwhile. It has ended before the first test that depends on time.
beside_release_build() {
    build >"$logs/release" 2>&1 &
    local job=$!
    [ -z "${BUILD_ONCE:-}" ] || share_libraries "$job"
    "$@"
    wait "$job"
    step "release build" replay $? "$logs/release"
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
    until grep -soP -m 1 "\"out_dir\":\"\K[^\"]*/$1-[^\"]*" "$logs/artifacts" || ! kill -0 "$2" 2>/dev/null; do sleep 1; done
}

# install_aws_lc BUILT FOLDER: gives a build of aws-lc-sys the layout of an installed AWS-LC, whose bindings have no inner attribute.
install_aws_lc() {
    mkdir -p "$2"/{lib,share/rust} && cp -rp "$1/include" "$2" && cp -p "$1"/libaws_lc_*_crypto.a "$2/lib/libcrypto.a" &&
        sed '/^#!\[allow($/,/^)]/d' "$(sed -n 's/^cargo:bindings=//p' "$1/../output")" >"$2/share/rust/aws_lc_bindings.rs"
}

# replay STATUS LOG
replay() {
    cat "$2"
    return "$1"
}

# rust_tests TARGET..: the tests that need no binary of the server.
rust_tests() {
    if cargo nextest --version >/dev/null 2>&1; then
        timeout 1800 cargo nextest run --no-fail-fast --workspace "$@"
    else
        timeout 1800 cargo test --no-fail-fast --workspace "$@"
    fi
}

# ignored_tests PROGRAM [OPTION OF THE TEST PROGRAM]..
ignored_tests() {
    local seconds=600
    [ -z "${with_soaks:-}" ] || seconds=7200
    timeout "$seconds" cargo test --workspace --test "$1" -- --include-ignored "${@:2}"
}

# process_steps [MODULE]..: each module is a step, so its tests never run beside those of another. Tests named `soak_..` run
# only if `with_soaks` is set.
process_steps() {
    local module
    step "list of the process tests" list_process_tests || return
    # shellcheck disable=SC2046 # one word per module
    [ $# != 0 ] || set -- $(cut -d: -f1 "$logs/process" | uniq)
    choose_reference
    for module; do
        [[ $module != newer_* ]] || has_newer_servers "process: $module" || continue
        step "process: $module${DARTER_OPTIONS:+ $DARTER_OPTIONS}" process_module "$module"
    done
}

list_process_tests() {
    local options=()
    [ -n "${with_soaks:-}" ] || options=(--skip soak_)
    cargo test --workspace --test process -- --list "${options[@]}" | sed -n 's/: test$//p' >"$logs/process" && [ -s "$logs/process" ]
}

process_module() {
    local names
    # The filter `scripts::` would also select `runaway_scripts::`.
    mapfile -t names < <(grep "^$1::" "$logs/process")
    [ ${#names[@]} != 0 ] || { echo "no tests in a module $1"; return 1; }
    ignored_tests process --exact "${names[@]}"
}

# Chooses the server whose replies Darter must match, unless REDIS_SERVER names it.
choose_reference() {
    if [ -z "${REDIS_SERVER:-}" ] && ! REDIS_SERVER=$(from_conda redis-server 7.2); then
        step "comparison with Redis 7.2" skip "none from micromamba, so replies are compared with the installed redis-server"
        REDIS_SERVER=redis-server
    fi
    export REDIS_SERVER
}

# has_newer_servers STEP: finds Redis 8.8 and Valkey 9.1, unless the variables name them. Without them the step counts as skipped.
has_newer_servers() {
    export REDIS8_SERVER=${REDIS8_SERVER:-$(from_conda redis-server 8.8)} VALKEY_SERVER=${VALKEY_SERVER:-$(from_conda valkey-server 9.1)}
    [ -z "$REDIS8_SERVER" ] || [ -z "$VALKEY_SERVER" ] || return 0
    step "$1" skip "no Redis 8.8 and Valkey 9.1 from micromamba"
    return 1
}

# Only long runs repay the time for an optimized build of the tests.
many_seeds_steps() {
    local run=(timeout 3600 cargo test --no-fail-fast --workspace --profile quick)
    step "simulations with many seeds" env SIM_SEEDS="${SIM_SEEDS:-20000}" "${run[@]}" --test simulation -- --include-ignored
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
    [ $# != 0 ] || set -- packed:: table:: ranked:: keyspace::slabs keyspace::model::entries keyspace::chunk value::hash value::set
    cargo +nightly miri --version >/dev/null 2>&1 || skip "no Miri: rustup toolchain install nightly --component miri,rust-src"
    # Tables store exposed addresses, so Miri must not require strict provenance. Property tests read seeds of earlier failures
    # from files, so it must not isolate them. Tests take about a thousand times as long under Miri.
    PROPTEST_CASES=${PROPTEST_CASES:-1} MIRIFLAGS="-Zmiri-disable-isolation -Zmiri-permissive-provenance" \
        cargo +nightly miri test -p darter-data --lib --target-dir "$CARGO_TARGET_DIR/miri" -- "$@"
}
