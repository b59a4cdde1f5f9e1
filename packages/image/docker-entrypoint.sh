#!/bin/bash
# Starts a server as the user `redis`, or runs any other program unchanged. Compose files for Redis call this script by its name.
set -efuo pipefail

note() {
    echo "darter: $*" >&2
}

fail() {
    note "$@"
    exit 1
}

# lookup NAME..: finds a setting that has these names, or NAME_FILE. Sets `value`, and `variable` to
# its source. A name that begins with _ stands for REDIS_.., VALKEY_.. and KEYDB_...
lookup() {
    local name names=() found
    value='' variable=''
    for name; do
        if [[ $name = _* ]]; then names+=({REDIS,VALKEY,KEYDB}"$name"); else names+=("$name"); fi
    done
    for name in "${names[@]}"; do
        found=${!name:-}
        local file=${name}_FILE
        if [ -n "${!file:-}" ]; then
            name=$file
            found=$(cat -- "${!file}") || fail "can't read $name"
            [ -n "$found" ] || fail "$name names an empty file"
        fi
        # Kubernetes sets REDIS_TLS_PORT=tcp://.. for a Service named redis-tls.
        [[ -n $found && $name=$found != *_PORT=tcp://* ]] || continue
        [[ -z $value || $value = "$found" ]] || fail "$variable and $name differ"
        value=$found variable=$name
    done
    [ -n "$value" ]
}

# lookup_switch NAME..: like lookup, and `value` becomes yes or no.
lookup_switch() {
    lookup "$@" || return
    case ${value,,} in
        yes | true | 1) value=yes ;;
        no | false | 0) value=no ;;
        *) fail "$variable must be yes or no" ;;
    esac
}

# configure PARAMETER WORD..: adds a line to the configuration, on behalf of `variable`.
configure() {
    local word
    lines+=$1
    for word in "${@:2}"; do
        word=${word//\\/\\\\}
        word=${word//\"/\\\"}
        lines+=" \"${word//$'\n'/\\n}\""
    done
    lines+=$'\n'
    [[ "$applied " = *" $variable "* ]] || applied+=" $variable"
}

# apply PARAMETER NAME..
apply() {
    if lookup "${@:2}"; then configure "$1" "$value"; fi
}

# refuse REMEDY NAME..
refuse() {
    ! lookup "${@:2}" || fail "$variable is not supported: $1, or name the variable in DARTER_IGNORE_VARIABLES"
}

# note_kept PATTERN: reports a line of the configuration file that `variable` does not undo. To undo it could open a server, or revert a failover.
note_kept() {
    local line
    if [ -f "$first_argument" ] && line=$(grep -Eis -m 1 "^\s*$1" -- "$first_argument"); then
        note "$variable=$value does not override this line of $first_argument: $line"
    fi
}

# apply_ports PREFIX
apply_ports() {
    if lookup_switch "$1_TLS_ENABLED" && [ "$value" = yes ]; then
        configure port 0
        configure tls-port "$default_port"
        configure tls-replication yes
        apply tls-port "$1"_TLS_PORT{_NUMBER,}
        local tls_port=${value:-$default_port}
        if lookup "$1_PORT_NUMBER" && [ "$value" != "$tls_port" ]; then configure port "$value"; fi
        apply tls-cert-file "$1_TLS_CERT_FILE"
        apply tls-key-file "$1_TLS_KEY_FILE"
        apply tls-key-file-pass "$1_TLS_KEY_FILE_PASS"
        apply tls-ca-cert-file "$1_TLS_CA_FILE"
        apply tls-ca-cert-dir "$1_TLS_CA_DIR"
        apply tls-auth-clients "$1_TLS_AUTH_CLIENTS"
    else
        [ -z "$value" ] || note_kept 'tls-port[ =]+[1-9]'
        apply port "$1_PORT_NUMBER"
    fi
}

# Only the server knows what all its files and flags amount to, so it checks that none of them cancels the password of `variable`.
require_password() {
    export DARTER_PASSWORD_REQUIRED_BY=$variable
}

# apply_password PROGRAM ARGUMENT..
apply_password() {
    local word previous='' flag=unset
    for word; do
        [ "$previous" != --requirepass ] || flag=${word:+set}
        previous=$word
    done
    if [ "$flag" = set ]; then
        # The flag usually repeats a variable. A rewritten file must not cancel it either.
        for variable in {REDIS,VALKEY,KEYDB}_PASSWORD{,_FILE} DFLY_{requirepass,PASSWORD}; do [ -z "${!variable:-}" ] || require_password; done
    elif lookup _PASSWORD DFLY_{requirepass,PASSWORD}; then
        [ -n "$flag" ] || fail "$variable is set, but an empty --requirepass overrides it"
        configure requirepass "$value"
        require_password
    fi
}

# Any file may have `with-sentinel`, so only the server knows whether it runs a Sentinel. The files of these variables need not exist here.
guard_child_sentinel() {
    local name
    if lookup ALLOW_EMPTY_PASSWORD && [[ ${value,,} =~ ^(no|false|0)$ ]]; then export DARTER_SENTINEL_PASSWORD_REQUIRED_BY=$variable; fi
    for name in {REDIS,VALKEY,KEYDB}_SENTINEL_{PASSWORD,ACLFILE,TLS_ENABLED,PORT_NUMBER}{,_FILE}; do
        [ -n "${!name:-}" ] || continue
        note "$name is only for redis-sentinel. A Sentinel of with-sentinel takes all parameters from its file"
        [[ ! $name =~ PASSWORD|ACLFILE ]] || export DARTER_SENTINEL_PASSWORD_REQUIRED_BY=$name
    done
}

apply_access() {
    local word
    apply aclfile _ACLFILE
    if lookup _DISABLE_COMMANDS; then
        for word in ${value//,/ }; do configure rename-command "$word" ""; done
    fi
    if lookup_switch _ALLOW_REMOTE_CONNECTIONS && [ "$value" = no ]; then configure bind 127.0.0.1 -::1; fi
    [ "$value" != yes ] || note_kept 'bind\s'
}

apply_persistence() {
    apply dir _DATA_DIR
    directory=${value:-$directory}
    if lookup_switch _AOF_ENABLED; then configure appendonly "$value"; fi
    if lookup_switch _RDB_POLICY_DISABLED && [ "$value" = yes ]; then configure save ""; fi
    if lookup _RDB_POLICY; then
        # Lines with save points add up.
        configure save ""
        configure save "${value//#/ }"
    fi
}

apply_replication() {
    apply masterauth _{MASTER,PRIMARY}_PASSWORD
    apply masteruser _{MASTER,PRIMARY}_USER
    lookup _REPLICATION_MODE || return 0
    local mode=$variable port=6379
    case $value in
        master | primary) note_kept '(replica|slave)of\s' ;;
        slave | replica)
            refuse "use --sentinels" _SENTINEL_HOST
            if lookup _{MASTER,PRIMARY}_PORT_NUMBER; then port=$value; fi
            lookup _{MASTER,PRIMARY}_HOST || fail "$mode needs REDIS_MASTER_HOST"
            configure replicaof "$value" "$port"
            ;;
        *) fail "$mode must be master or replica" ;;
    esac
    apply replica-announce-ip _REPLICA_IP
    apply replica-announce-port _REPLICA_PORT
}

# Without arguments, the variables of another image are all the configuration there is.
# With arguments, they may come from an env_file that several services share.
refuse_other_setups() {
    local remedy="run redis-sentinel with a configuration file"
    refuse "use --cluster-enabled yes and redis-cli --cluster create" _NODES
    if ! lookup _REPLICATION_MODE; then
        for name in _{MASTER,PRIMARY}_{HOST,SET} _SENTINEL_{PASSWORD,QUORUM,TLS_ENABLED,ACLFILE}; do refuse "$remedy" "$name"; done
    fi
}

# has_only DIRECTORY PATTERN..: succeeds if each name in the directory matches one of the patterns.
has_only() {
    local pattern others=()
    for pattern in lost+found "${@:2}"; do others+=(! -name "$pattern"); done
    [ -d "$1" ] && [ -z "$(find "$1/" -mindepth 1 -maxdepth 1 "${others[@]}" -print -quit 2>&1)" ]
}

# check_mounts ARGUMENT..: reports the mounts that only another image uses by itself.
check_mounts() {
    local path report=fail words=" $* ${flags[*]} "
    # A command or a file of the operator may use a mount in ways that this script can't see.
    [[ $# = 0 && ${flags[0]:--} = -* && $words != *" --include"* ]] || report=note
    set +f
    for path in /redis-stack.conf /opt/bitnami/*/{mounted-etc,etc}/*.conf /etc/keydb/keydb.conf; do
        [[ ! -e $path || $words$lines = *"$path"* ]] || $report "this image does not read $path by itself: give it as the command"
    done
    # A server that has saved here before may have a volume here, too.
    [[ ! -e dump.rdb && ! -e appendonlydir ]] || report=note
    for path in /bitnami/*/data /bitnami/{redis,valkey,keydb} /bitnami; do
        [[ $path = */data && -d $path ]] || has_only "$path" || continue
        [[ $words = *" --dir"[\ =]* || $path -ef . ]] || lookup _DATA_DIR ||
            $report "this image does not use $path by itself: mount it at /data, and set REDIS_AOF_ENABLED"
    done
    set -f
}

# A read-only file, such as a mounted configuration, is no reason to refuse the start.
give_to_redis() {
    find "$1/" ! -user redis -execdir chown --no-dereference redis:redis {} + || note "some files in $1 keep their owner"
}

case ${1:--} in
    -* | *.conf | *.toml) set -- redis-server "$@" ;;
esac
case "${1##*/} ${2:-}" in
    "darter import" | "darter backup" | "darter restore" | "darter check" | "darter cluster" | "darter completions") exec "$@" ;;
    "darter "* | "redis-server "* | "redis-sentinel "* | "valkey-server "*) ;;
    *) exec "$@" ;;
esac

# The server takes `-` only as its first or last argument.
input=()
if [ "${!#}" = - ]; then
    input=(-)
    set -- "${@:1:$#-1}"
fi

for name in ${DARTER_IGNORE_VARIABLES:-}; do unset "$name"; done
lines='' applied='' flags=() directory=$PWD first_argument=${2:-}
[ $# != 1 ] || [ -n "${DARTER_EXTRA_FLAGS:-}${input[*]}" ] || refuse_other_setups
for name in REDIS_ARGS {REDIS,VALKEY,KEYDB}_EXTRA_FLAGS; do
    # shellcheck disable=SC2206 # The other images split at spaces, and know no quotes.
    if lookup "$name"; then flags+=($value) applied+=" $variable"; fi
done
if [ -n "${DARTER_EXTRA_FLAGS:-}" ]; then
    # xargs understands quotes, as in `--save ""`, and evaluates nothing.
    mapfile -d '' -O ${#flags[@]} flags < <(printf '%s\n' "$DARTER_EXTRA_FLAGS" | xargs -r printf '%s\0')
    wait $! || fail "DARTER_EXTRA_FLAGS has unbalanced quotes"
fi
for variable in REDIS_ARGS {REDIS,VALKEY,KEYDB,DARTER}_EXTRA_FLAGS; do
    if lookup "$variable" && [[ $value =~ --requirepass[[:space:]=]+[\"\']?[^-[:space:]\"\'] ]]; then require_password; fi
done

if [[ ${1##*/} = redis-sentinel || " $* ${flags[*]} " = *" --sentinel "* ]]; then
    default_port=26379
    # In a Sentinel's container, REDIS_PASSWORD is usually that of the monitored servers.
    apply requirepass _SENTINEL_PASSWORD
    [ -n "$value" ] || REDIS_PASSWORD='' VALKEY_PASSWORD='' KEYDB_PASSWORD='' apply requirepass _PASSWORD
    [ -z "$value" ] || require_password
    [ -n "$value" ] || ! lookup _PASSWORD || note "$variable is not for a Sentinel: set REDIS_SENTINEL_PASSWORD or requirepass"
    apply aclfile _SENTINEL_ACLFILE
    apply_ports _SENTINEL
else
    default_port=6379
    for name in "${!DFLY_@}"; do
        [[ $name =~ ^DFLY_(requirepass|[A-Z]) ]] || refuse "use DARTER_EXTRA_FLAGS" "$name"
    done
    guard_child_sentinel
    apply_access
    apply_ports ''
    apply_persistence
    apply_replication
    apply include _OVERRIDES_FILE
    apply_password "$@" "${flags[@]}"
fi
if [ -z "${DARTER_PASSWORD_REQUIRED_BY:-}" ] && lookup_switch ALLOW_EMPTY_PASSWORD && [ "$value" = no ]; then require_password; fi
check_mounts "${@:2}" "${input[@]}"
if [ -n "$lines" ]; then
    if [ ${#input[@]} != 0 ] || [ "${2:-}" = - ]; then
        fail "parameters on standard input can't be combined with$applied"
    fi
    # Every user of the host could read a flag in the list of processes.
    exec <<<"$lines"
    input=(-)
fi
[ -z "$applied" ] || note "applying$applied"

as_user=()
if [ "$EUID" = 0 ] && [ -z "${SKIP_DROP_PRIVS:-}" ]; then
    as_user=(setpriv --reuid redis --regid redis --clear-groups --no-new-privs)
    if ! "${as_user[@]}" true 2>/dev/null; then
        note "the server runs as root, because the container may not change its user"
        as_user=()
    elif [ -z "${SKIP_FIX_PERMS:-}" ]; then
        give_to_redis /data
        # Only root may be able to read a mounted configuration.
        folder=${first_argument%/*}
        if [[ -f $first_argument && ! -k $folder ]] && ! "${as_user[@]}" test -r "$first_argument" && has_only "$folder" "${first_argument##*/}"; then
            give_to_redis "$folder"
        fi
        # A directory that is shared, as /tmp, or has other files, as / or a mounted project, is not the server's own.
        if [[ ! $directory -ef /data && ! -k $directory ]] && has_only "$directory" appendonlydir '*.'{rdb,aof,conf,toml,acl,log}{,'.*'}; then
            give_to_redis "$directory"
        fi
    fi
fi
# A cache needs no files, and `dir` may name another folder.
"${as_user[@]}" test -w "$directory" || note "user $("${as_user[@]}" id -u) can't write to $directory, so the server can't save there"

# Another mask than the usual one is the operator's choice.
[ "$(umask)" != 0022 ] || umask 0077
exec "${as_user[@]}" "$@" "${flags[@]}" "${input[@]}"
