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

preinst() {
    [ "$1" = install ] || return 0
    protect --add
    request_start
}

postinst() {
    # After an aborted removal the files need their protection again.
    protect --add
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
    for link in $(enable_links "$1") "/etc/systemd/system/$2.service"; do
        [ -e "$link" ] || rm -f "$link"
    done
}
