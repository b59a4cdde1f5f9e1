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
        apply port "$1_PORT_NUMBER"
    fi
}

# read_access FILE [DEPTH]: sets `acl_file`, `default_user` and `file_password` from a configuration
# file and those that it includes, or from an ACL file.
read_access() {
    local name rest
    [ -f "$1" ] && [ -r "$1" ] && [ "${2:-0}" -lt 8 ] || return 0
    while read -r name rest || [ -n "$name" ]; do
        rest=${rest//[$'"\'\r']/}
        case ${name,,} in
            include) read_access "$rest" $((${2:-0} + 1)) ;;
            aclfile) acl_file=$rest ;;
            requirepass) file_password=$rest ;;
            user) [[ $rest != default[[:space:]]* ]] || default_user=" ${rest//$'\t'/ } " ;;
        esac
    done <"$1"
}

# apply_access PROGRAM ARGUMENT..
apply_access() {
    local word previous='' password=unset acl_file='' default_user='' file_password=''
    read_access "${2:-}"
    apply aclfile _ACLFILE
    acl_file=${value:-$acl_file}
    if lookup _OVERRIDES_FILE; then read_access "$value"; fi
    for word; do
        case $previous in
            --requirepass) password=${word:+set} ;;
            --aclfile) acl_file=$word ;;
            --include) read_access "$word" ;;
        esac
        previous=$word
    done
    read_access "$acl_file"
    if [ "$password" != set ] && lookup _PASSWORD DFLY_{requirepass,PASSWORD}; then
        [ -n "$password" ] || fail "$variable is set, but an empty --requirepass overrides it"
        if [[ -f $acl_file && -z $default_user ]]; then
            fail "$variable has no effect beside an ACL file: add the user default to $acl_file"
        elif [[ $default_user = *" nopass "* && $default_user = *" on "* ]]; then
            fail "$variable has no effect, because a file gives the user default the rule nopass"
        fi
        configure requirepass "$value"
    elif [[ $password != set && -z $acl_file$default_user$file_password ]] && lookup_switch ALLOW_EMPTY_PASSWORD && [ "$value" = no ]; then
        fail "$variable is no, but REDIS_PASSWORD is empty"
    fi
    if lookup _DISABLE_COMMANDS; then
        for word in ${value//,/ }; do configure rename-command "$word" ""; done
    fi
    if lookup_switch _ALLOW_REMOTE_CONNECTIONS && [ "$value" = no ]; then configure bind 127.0.0.1 -::1; fi
}

apply_persistence() {
    apply dir _DATA_DIR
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
        master | primary) ;;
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

# Without arguments, the variables and files of another image are all the configuration there is.
# With arguments, they may come from an env_file that several services share.
refuse_other_setups() {
    local file remedy="run redis-sentinel with a configuration file"
    refuse "use --cluster-enabled yes and redis-cli --cluster create" _NODES
    if ! lookup _REPLICATION_MODE; then
        for name in _{MASTER,PRIMARY}_{HOST,SET} _SENTINEL_{PASSWORD,QUORUM,TLS_ENABLED,ACLFILE}; do refuse "$remedy" "$name"; done
    fi
    set +f
    for file in /redis-stack.conf /opt/bitnami/*/{mounted-etc,etc}/*.conf /etc/keydb/keydb.conf; do
        [ ! -e "$file" ] || fail "this image does not read $file by itself: give it as the command"
    done
    for file in /bitnami/*/data; do
        [ ! -d "$file" ] || lookup _DATA_DIR || fail "this image does not use $file: mount it at /data, and set REDIS_AOF_ENABLED"
    done
    set -f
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
lines='' applied='' flags=()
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

if [[ ${1##*/} = redis-sentinel || " $* ${flags[*]} " = *" --sentinel "* ]]; then
    default_port=26379
    # In a Sentinel's container, REDIS_PASSWORD is usually that of the monitored servers.
    apply requirepass _SENTINEL_PASSWORD
    [ -n "$value" ] || REDIS_PASSWORD='' apply requirepass REDIS_PASSWORD
    [ -n "$value" ] || ! lookup _PASSWORD || note "$variable is not for a Sentinel: set REDIS_SENTINEL_PASSWORD or requirepass"
    apply aclfile _SENTINEL_ACLFILE
    apply_ports _SENTINEL
else
    default_port=6379
    for name in "${!DFLY_@}"; do
        [[ $name =~ ^DFLY_(requirepass|[A-Z]) ]] || refuse "use DARTER_EXTRA_FLAGS" "$name"
    done
    apply_access "$@" "${flags[@]}"
    apply_ports ''
    apply_persistence
    apply_replication
    apply include _OVERRIDES_FILE
fi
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
        # A read-only file, such as a mounted configuration, is no reason to refuse the start.
        find /data ! -user redis -execdir chown --no-dereference redis:redis {} + || note "some files in /data keep their owner"
    fi
fi
# A cache needs no files, and `dir` may name another folder.
"${as_user[@]}" test -w . || note "user $("${as_user[@]}" id -u) can't write to $PWD, so the server can't save there"

# Another mask than the usual one is the operator's choice.
[ "$(umask)" != 0022 ] || umask 0077
exec "${as_user[@]}" "$@" "${flags[@]}" "${input[@]}"
