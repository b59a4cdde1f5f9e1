# Installs the programs that tests/run needs. `tests/run check` needs none of them.

packages=(redis-server redis-tools tcl tcl-tls openssl procps psmisc python3 python3-venv ca-certificates dpkg-dev gcc libc6-dev make
    podman runc conmon netavark uidmap iproute2 nftables mawk tzdata memcached libmemcached-tools python3-pylibmc python3-pymemcache)
long_packages=(ruby-sidekiq valgrind pkg-config prometheus prometheus-redis-exporter chromium mmdebstrap debian-archive-keyring qemu-user
    binutils-aarch64-linux-gnu ruby-redis-namespace nutcracker)

as_root() {
    if [ "$(id -u)" = 0 ]; then "$@"; else sudo -n "$@"; fi
}

missing_packages() {
    local package
    for package in "${packages[@]}"; do
        dpkg-query -W -f '${Status}' "$package" 2>/dev/null | grep -q 'ok installed' || echo "$package"
    done
    # Node.js from another source includes npm, which conflicts with the distribution's package.
    command -v node >/dev/null || echo nodejs
    command -v npm >/dev/null || echo npm
}

# Debian starts services when it installs their packages. A temporary policy prevents this. If the machine has
# a policy already, the service is stopped after the installation.
install_packages() {
    local policy=/usr/sbin/policy-rc.d ours=no status=0 service
    echo "installing: $*"
    as_root apt-get update -qq || echo "apt-get update failed, trying with what is known"
    if [ ! -e "$policy" ]; then
        ours=yes
        printf '#!/bin/sh\nexit 101\n' | as_root tee "$policy" >/dev/null
        as_root chmod 755 "$policy"
    fi
    as_root apt-get install -qq -y --no-install-recommends "$@" >"$CARGO_TARGET_DIR/apt.log" 2>&1 || status=$?
    [ "$ours" = no ] || as_root rm -f "$policy"
    [ "$status" = 0 ] || tail -n 20 "$CARGO_TARGET_DIR/apt.log"
    for service in redis-server memcached nutcracker prometheus prometheus-redis-exporter; do
        case " $* " in *" $service "*) as_root service "$service" stop >/dev/null 2>&1 || true ;; esac
    done
    return "$status"
}

prepare() {
    local missing status=0
    missing=$(missing_packages)
    # shellcheck disable=SC2086 # one word per package
    [ -z "$missing" ] || install_packages $missing || status=1
    command -v cargo >/dev/null || { echo "no cargo: install Rust from https://rustup.rs"; return 1; }
    if ! cargo fmt --version >/dev/null 2>&1 || ! cargo clippy --version >/dev/null 2>&1; then
        rustup component add rustfmt clippy || status=1
    fi
    cargo --version && redis-server --version || status=1
    return "$status"
}

# from_conda PROGRAM VERSION: prints the path of this program of conda-forge, which it installs below the target folder.
from_conda() {
    local folder=$CARGO_TARGET_DIR/tools/$1-$2
    if [ ! -x "$folder/bin/$1" ]; then
        command -v micromamba >/dev/null || return 1
        timeout 300 micromamba create -q -y -p "$folder" -c conda-forge "$1=$2" >&2 || return 1
    fi
    echo "$folder/bin/$1"
}
