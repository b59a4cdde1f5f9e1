# shellcheck shell=bash
# Shared by the tests that run containers. They need root, podman and runc, and DARTER names the binary.
[ "$(id -u)" = 0 ] || { echo "needs root"; exit 77; }
command -v podman >/dev/null || { echo "no podman"; exit 77; }
unshare --mount --net true || { echo "no namespaces can be created"; exit 77; }
DARTER=$(realpath "${DARTER:-target/release/darter}")
work=$(mktemp -d)
touch "$work/log"

# tests/run unpacks podman and its files below UNPACKED. Without the variable they are installed.
seccomp_profile=${UNPACKED:-}/usr/share/containers/seccomp.json
install -D "${UNPACKED:-}/etc/containers/policy.json" "$work/home/.config/containers/policy.json"
cat >"$work/containers.conf" <<END
[containers]
seccomp_profile = "$seccomp_profile"
[engine]
conmon_path = ["$(command -v conmon)"]
helper_binaries_dir = ["${UNPACKED:-}/usr/lib/podman"]
events_logger = "file"
lock_type = "file"
tmp_dir = "$work/libpod"
[network]
network_backend = "netavark"
network_config_dir = "$work/networks"
END

# A store of its own keeps the test away from the user's images and volumes, which may have the same names.
podman() {
    HOME=$work/home CONTAINERS_CONF=$work/containers.conf \
        command podman --root "$work/store" --runroot "$work/run" --runtime "$(command -v runc)" "$@"
}

clean_up() {
    podman rm --all --force --volumes --time 0 >/dev/null || true
    # podman cleans up after a container in the background, and may leave its store mounted.
    await "" pgrep --full -- "--root $work/store"
    umount "$work/store/overlay" 2>/dev/null || true
    rm -rf --one-file-system "$work"
}
trap clean_up EXIT

# A container that runs within another one can't set higher limits.
limits=(--ulimit nofile=2000:2000 --ulimit nproc=9000:9000)

run_container() {
    podman run "${limits[@]}" "$@"
}

fail() {
    echo "FAULT: $*"
    tail -n 40 "$work/log" | sed 's/^/    /'
    exit 1
}

# expect WANTED FOUND WHAT
expect() {
    [ "$1" = "$2" ] || fail "$3: '$2' instead of '$1'"
}

expect_log() {
    grep -qF -- "$1" "$work/log" || fail "the output lacks '$1'"
}

# logged COMMAND..: shows its output only if it fails.
logged() {
    "$@" >"$work/log" 2>&1 || fail "status $? from $*"
}

# refused MESSAGE COMMAND..
refused() {
    if "${@:2}" >"$work/log" 2>&1; then fail "no error from ${*:2}"; fi
    expect_log "$1"
}

# await OUTPUT COMMAND..
await() {
    local end=$((SECONDS + 120))
    until [ "$("${@:2}" 2>&1)" = "$1" ]; do
        [ $SECONDS -lt $end ] || fail "no '$1' from ${*:2}"
        sleep 0.05
    done
}

# Unpacks a Debian 12 with only apt, systemd and logrotate to $work/debian. Its archive stays in the target folder.
bare_debian() {
    local archive=${CARGO_TARGET_DIR:-target}/tools/debian-12.tar
    if [ ! -e "$archive" ]; then
        command -v mmdebstrap >/dev/null || { echo "no mmdebstrap"; exit 77; }
        logged unshare --mount mmdebstrap --variant=apt --include=systemd,systemd-sysv,logrotate bookworm "$work/debian.tar"
        install -D -m 644 "$work/debian.tar" "$archive.new"
        mv "$archive.new" "$archive"
    fi
    mkdir "$work/debian"
    tar -xf "$archive" -C "$work/debian" --numeric-owner --exclude './dev/*'
}
