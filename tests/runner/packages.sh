# shellcheck shell=bash
# Provides the programs that tests/run needs. `tests/run check` needs none of them.
#
# Servers and container tools are unpacked below the target folder. Compilers, interpreters and basic tools work only in their
# usual place, so missing ones are installed, unless that would change another package or add a service.

tools=$CARGO_TARGET_DIR/tools
apt_home=$tools/apt
source tests/runner/apt.sh
export UNPACKED=$tools/debian PATH=$tools/bin:$PATH:/usr/sbin:/sbin

installed=(curl dpkg-dev openssl iproute2 python3 tcl tcl-tls nodejs npm)
unpacked=(memcached libmemcached-tools python3-pylibmc python3-pymemcache python3-redis python3-pip-whl nftables procps shellcheck
    podman runc conmon netavark golang-github-containers-common)
programs=(memcached memccapable nft ps pgrep kill sysctl podman runc conmon shellcheck)

add_long_packages() {
    installed+=(ruby-sidekiq ruby-redis-namespace ruby-dalli libsasl2-modules valgrind pkg-config mmdebstrap debian-archive-keyring qemu-user binutils-aarch64-linux-gnu python3-venv)
    unpacked+=(prometheus prometheus-redis-exporter nutcracker php-cli php-memcached)
    programs+=(prometheus promtool prometheus-redis-exporter nutcracker)
    # Ubuntu has Chromium only as a snap.
    if grep -qx ID=debian /etc/os-release; then unpacked+=(chromium) programs+=(chromium); fi
}

compiler_step() {
    task "C compiler" install_missing gcc libc6-dev make ca-certificates
}

program_steps() {
    task "interpreters and basic tools" install_missing "${installed[@]}"
    task "servers and container tools" unpack_programs
    task "Redis 7.0" unpack_redis
}

as_root() {
    if [ "$(id -u)" = 0 ]; then "$@"; else sudo -n "$@"; fi
}

is_installed() {
    case $1 in
        # Node.js from another source includes npm, which conflicts with the distribution's package.
        nodejs | npm) command -v "${1%js}" >/dev/null ;;
        *) dpkg-query -W -f '${Status}' "$1" 2>/dev/null | grep -q 'ok installed' ;;
    esac
}

# install_missing PACKAGE..
install_missing() {
    local package missing=() refused=()
    for package; do is_installed "$package" || missing+=("$package"); done
    [ ${#missing[@]} != 0 ] || return 0
    as_root true || skip "no root rights; some tests need: apt-get install ${missing[*]}"
    update_lists machine
    for package in "${missing[@]}"; do
        if is_harmless "$package"; then install_downloaded "$package" || return; else refused+=("$package"); fi
    done
    [ ${#refused[@]} = 0 ] || skip "it would change other packages or services, but some tests need: apt-get install ${refused[*]}"
}

# is_harmless PACKAGE: downloads it with its dependencies. Fails, and prints why, unless all are new and have no service.
is_harmless() {
    local changes file
    changes=$(plan "$1") || return
    [ -n "$changes" ] || return 0
    ! grep -v '^new ' <<<"$changes" || return
    # shellcheck disable=SC2086 # one word per package
    download machine "$apt_home/machine/archives" ${changes//new /} || return
    mkdir -p "$apt_home/machine/archives/partial"
    for file in "$apt_home"/machine/archives/*.deb; do
        ! dpkg-deb --contents "$file" | grep -E ' \./(etc/init\.d/.|.*/systemd/(system|user)/.*\.(service|socket|timer|path)$)' || return
    done
}

install_downloaded() {
    echo "installing $1"
    as_root env DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=yes \
        apt-get -c "$apt_home/machine/conf" install -qq --no-download --no-remove --no-upgrade "$1" >"$apt_home/log" 2>&1 ||
        { tail -n 20 "$apt_home/log"; return 1; }
}

# put_on_path NAME FILE [VARIABLE=VALUE]: only this program gets the unpacked libraries. It keeps the name by which it is
# called, from which Redis takes its mode.
put_on_path() {
    local libraries
    libraries=lib/$(uname -m)-linux-gnu
    mkdir -p "$tools/bin"
    {
        echo '#!/bin/bash'
        printf 'export %q\n' "LD_LIBRARY_PATH=$UNPACKED/usr/$libraries:$UNPACKED/$libraries:$UNPACKED/usr/$libraries/pulseaudio" "${@:3}"
        # shellcheck disable=SC2016 # the new script expands them
        printf 'exec -a "$0" %q "$@"\n' "$2"
    } >"$tools/bin/$1.$$"
    # Another run may be using the script.
    chmod +x "$tools/bin/$1.$$" && mv "$tools/bin/$1.$$" "$tools/bin/$1"
}

unpack_programs() {
    local name file missing
    mkdir -p "$UNPACKED"
    touch "$UNPACKED/packages"
    mapfile -t missing < <(printf '%s\n' "${unpacked[@]}" | grep -vxFf "$UNPACKED/packages")
    if [ ${#missing[@]} != 0 ]; then
        echo "unpacking ${missing[*]}"
        unpack_with_dependencies "$UNPACKED" "${missing[@]}" || return
        printf '%s\n' "${missing[@]}" >>"$UNPACKED/packages"
    fi
    for name in "${programs[@]}"; do
        file=$(PATH=$UNPACKED/usr/lib/$name:$UNPACKED/usr/bin:$UNPACKED/usr/sbin:$UNPACKED/bin:$UNPACKED/sbin type -P "$name") ||
            { echo "no package has $name"; return 1; }
        put_on_path "$name" "$file"
    done
    put_on_path debian-python3 /usr/bin/python3 PYTHONHOME=/usr "PYTHONPATH=$UNPACKED/usr/lib/python3/dist-packages"
}

# An installed redis-server is never used: it may have any version, or be Darter.
unpack_redis() {
    local name folder=$UNPACKED/usr/bin
    if [ ! -x "$folder/redis-server" ]; then
        unpack_with_dependencies "$UNPACKED" libatomic1 libjemalloc2 liblzf1 || return
        update_redis_lists
        unpack redis "$UNPACKED" redis-server redis-tools || return
    fi
    for name in redis-{server,cli,benchmark,check-aof,check-rdb}; do put_on_path "$name" "$folder/$name"; done
    redis-server --version | grep -F ' v=7.0.'
}

rust_tools() {
    command -v cargo >/dev/null || { echo "no cargo: install Rust from https://rustup.rs"; return 1; }
    { cargo fmt --version && cargo clippy --version; } || rustup component add rustfmt clippy
}

# from_conda PACKAGE VERSION [PROGRAM]: prints the path of this program of conda-forge, which it installs below the target folder.
from_conda() {
    local folder=$tools/$1-$2
    if [ ! -x "$folder/bin/${3:-$1}" ]; then
        command -v micromamba >/dev/null || return 1
        timeout --foreground 300 micromamba create -q -y -p "$folder" -c conda-forge "$1=$2" >&2 || return 1
    fi
    echo "$folder/bin/${3:-$1}"
}
