#!/bin/bash
# Starts a server as the user `redis`, or runs any other program unchanged. Compose files for Redis call this script by its name.
set -euo pipefail

note() {
    echo "darter: $*" >&2
}

fail() {
    note "$@"
    exit 1
}

case ${1:--} in
    -* | *.conf | *.toml) set -- redis-server "$@" ;;
esac
case "${1##*/} ${2:-}" in
    "darter backup" | "darter restore" | "darter check" | "darter cluster" | "darter completions") exec "$@" ;;
    "darter "* | "redis-server "* | "redis-sentinel "* | "valkey-server "*) ;;
    *) exec "$@" ;;
esac

# The server takes `-` only as its first or last argument.
input=()
if [ "${!#}" = - ]; then
    input=(-)
    set -- "${@:1:$#-1}"
fi

if [ -n "${REDIS_PASSWORD_FILE:-}" ]; then
    if [ ${#input[@]} != 0 ] || [ "${2:-}" = - ]; then
        fail "REDIS_PASSWORD_FILE can't be combined with parameters on standard input"
    fi
    password=$(cat -- "$REDIS_PASSWORD_FILE") || fail "can't read REDIS_PASSWORD_FILE"
    [ -n "$password" ] || fail "REDIS_PASSWORD_FILE names an empty file"
    # Every user of the host could read a flag in the list of processes. In hexadecimal no byte needs quoting.
    escaped=$(printf %s "$password" | od -An -v -tx1 | tr -d '\n')
    exec <<<"requirepass \"${escaped// /\\x}\""
    input=(-)
fi

flags=()
if [ -n "${DARTER_EXTRA_FLAGS:-}" ]; then
    # xargs understands quotes, as in `--save ""`, and evaluates nothing.
    mapfile -d '' flags < <(printf '%s\n' "$DARTER_EXTRA_FLAGS" | xargs -r printf '%s\0')
    wait $! || fail "DARTER_EXTRA_FLAGS has unbalanced quotes"
fi

as_user=()
if [ "$EUID" = 0 ] && [ -z "${SKIP_DROP_PRIVS:-}" ]; then
    as_user=(setpriv --reuid redis --regid redis --clear-groups --no-new-privs)
    if ! "${as_user[@]}" true 2>/dev/null; then
        note "the server runs as root, because the container may not change its user"
        as_user=()
    elif [ -z "${SKIP_FIX_PERMS:-}" ]; then
        # A read-only file, such as a mounted configuration, is no reason to refuse the start.
        find /data ! -user redis -execdir chown --no-dereference redis:redis {} + || note "some files in /data keep their owner"
    fi
fi
# A cache needs no files, and `dir` may name another folder.
"${as_user[@]}" test -w . || note "user $("${as_user[@]}" id -u) can't write to $PWD, so the server can't save there"

# Another mask than the usual one is the operator's choice.
[ "$(umask)" != 0022 ] || umask 0077
exec "${as_user[@]}" "$@" "${flags[@]}" "${input[@]}"
