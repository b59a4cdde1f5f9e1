# shellcheck shell=sh
# Maintainer scripts of `darter-redis`. Its units have the names of Debian's, so they stay enabled or disabled in both directions.

helper_state=/var/lib/systemd/deb-systemd-helper-enabled

# protect --add|--remove: a purge of the removed Redis packages would delete the configuration in use, and disable the units.
# dpkg does not purge a diverted conffile, and deb-systemd-helper only deletes the links that its state file lists.
protect() {
    for file in /etc/redis/redis.conf /etc/redis/sentinel.conf /etc/logrotate.d/redis-server /etc/logrotate.d/redis-sentinel; do
        dpkg-divert --quiet --no-rename --divert "$file.disabled" "$1" "$file"
    done
    for file in "$helper_state/redis-server.service.dsh-also" "$helper_state/redis-sentinel.service.dsh-also"; do
        dpkg-divert --quiet --rename --divert "$file.disabled" "$1" "$file"
    done
}

# Redis's packages list these units below /lib or /usr/lib, depending on the distribution. dpkg takes the two paths for different files, so
# it would delete the new package's units together with the old package. Therefore dpkg does not own Darter's.
install_units() {
    install -D -m 644 -t /lib/systemd/system /usr/share/darter/units/*.service
}

# dpkg may have unpacked Redis's units over them already.
remove_units() {
    for name in redis-server redis-server@ redis-sentinel redis-sentinel@; do
        file=/lib/systemd/system/$name.service
        if grep -qs '^Description=Darter as ' "$file"; then rm "$file"; fi
    done
}

# process_field PID NUMBER: a field of /proc/PID/stat. The second one, the name, may have spaces.
process_field() {
    sed 's/.*) //' "/proc/$1/stat" | cut -d ' ' -f "$(($2 - 2))"
}

# Prints the time at which this run of apt or dpkg began, in milliseconds.
run_start() {
    [ -e "/proc/$PPID/stat" ] || { echo 0; return; }
    installer=$PPID
    [ -z "${DPKG_FRONTEND_LOCKED:-}" ] || installer=$(process_field "$PPID" 4)
    echo $(($(date +%s%3N) - ($(process_field self 22) - $(process_field "$installer" 22)) * 1000 / $(getconf CLK_TCK)))
}

# changed_at PACKAGE: the time of its installation or removal, in milliseconds; 0 if dpkg does not know it.
changed_at() {
    date -r "${DPKG_ADMINDIR:-/var/lib/dpkg}/info/$1.list" +%s%3N 2>/dev/null || echo 0
}

# is_replaced PACKAGE: apt removes the package before preinst runs, and dpkg alone afterwards.
is_replaced() {
    [ -e "/lib/systemd/system/$1.service" ] || [ "$(changed_at "$1")" -gt "$(run_start)" ]
}

# A package that was removed earlier leaves its units enabled. They would run again with their outdated files, and such a Sentinel
# turns its former servers into replicas.
disable_leftovers() {
    if is_replaced redis-sentinel; then
        is_replaced redis-server || disable_missing redis-server redis
    elif is_replaced redis-server || [ "$(changed_at redis-sentinel)" -ge "$(changed_at darter-redis)" ]; then
        disable_missing redis-sentinel sentinel
    fi
}

preinst() {
    [ "$1" = install ] || return 0
    disable_leftovers
    protect --add
    request_start
}

postinst() {
    # After an aborted removal the files need their protection again.
    protect --add
    install_units
    if [ ! -e /etc/redis/redis.conf ] && [ ! -e /etc/redis/sentinel.conf ]; then
        if [ -z "${2:-}" ] && command -v systemctl >/dev/null; then systemctl enable redis-server.service; fi
        create_file redis.conf /etc/redis/redis.conf redis 640
    fi
    create_file logrotate /etc/logrotate.d/redis-server root 644
    [ "$1" = configure ] || return 0
    # Older Redis packages mask their units when they are removed. Masks of the operator stay.
    deb-systemd-helper unmask redis-server.service redis-sentinel.service
    restart_units redis-server redis-sentinel
    if [ -z "$(running_units redis-server redis-sentinel)" ]; then
        echo "No unit of darter-redis is running. To start the server: systemctl start redis-server"
    fi
}

prerm() {
    [ "$1" = remove ] || return 0
    stop_units redis-server redis-sentinel
    # postrm would be too late for the following: dpkg may unpack redis-server before it.
    protect --remove
    # Completes a purge that has missed the state file.
    for name in redis-server redis-sentinel; do
        case $(dpkg-query --show --showformat '${db:Status-Status}' "$name" 2>/dev/null) in
            "" | not-installed) rm -f "$helper_state/$name.service.dsh-also" ;;
        esac
    done
    # A first installation of redis-server would ask about these files.
    remove_unchanged redis.conf /etc/redis/redis.conf
    remove_unchanged logrotate /etc/logrotate.d/redis-server
}

postrm() {
    case $1 in
        abort-install) protect --remove ;;
        remove) remove_units ;;
        purge)
            disable_unless_known redis-server redis
            disable_unless_known redis-sentinel sentinel
            ;;
    esac
    reload_units
}

# disable_unless_known NAME ALIAS: the links belong to Debian's package if that is installed, or removed but not purged.
disable_unless_known() {
    [ ! -e "$helper_state/$1.service.dsh-also" ] || return 0
    disable_missing "$@"
}

# disable_missing NAME ALIAS: removes the links to units whose files are gone.
disable_missing() {
    for link in $(enable_links "$1") "/etc/systemd/system/$2.service"; do
        [ -L "$link" ] && [ ! -e "$link" ] || continue
        echo "Disabling ${link##*/}, as its package was removed"
        rm "$link"
    done
}
