# shellcheck shell=sh
# Functions for the maintainer scripts of both packages. A NAME stands for NAME.service and all instances of NAME@.service.

has_systemd() {
    [ -d /run/systemd/system ]
}

reload_units() {
    if has_systemd; then systemctl daemon-reload; fi
}

# running_units NAME..
running_units() {
    has_systemd || return 0
    for name; do
        systemctl list-units --plain --no-legend --full --state=active,activating "$name.service" "$name@*.service" | cut -d ' ' -f 1
    done
}

# enable_links NAME..: the links by which the units start at boot. systemctl can't list enabled instances.
enable_links() {
    for name; do
        for link in /etc/systemd/system/*.wants/"$name.service" /etc/systemd/system/*.wants/"$name"@*.service; do
            if [ -L "$link" ]; then echo "$link"; fi
        done
    done
}

# restart_units NAME..: gives running servers the new binary. Enabled ones are started, too, unless this is an upgrade: then
# the operator has stopped them.
restart_units() {
    has_systemd || return 0
    reload_units
    units=$({ running_units "$@"; [ ! -e "$failed_units" ] || cat "$failed_units"; } | sort -u)
    rm -f "$failed_units"
    if [ -e "$start_mark" ]; then
        units=$({ echo "$units"; enable_links "$@"; } | sed 's|.*/||' | sort -u)
    fi
    status=0
    for unit in $units; do
        deb-systemd-invoke restart "$unit" && continue
        echo "$unit does not start. The reason is in its log file, or in: journalctl -u $unit" >&2
        echo "$unit" >>"$failed_units"
        status=1
    done
    [ "$status" = 0 ] || exit "$status"
    rm -f "$start_mark"
}

# stop_units NAME..
stop_units() {
    rm -f "$failed_units"
    for unit in $(running_units "$@"); do
        echo "Stopping $unit"
        deb-systemd-invoke stop "$unit"
    done
}

# The arguments of postinst are the same for an upgrade and for an installation after a removal. Those of preinst differ.
start_mark=/run/$DPKG_MAINTSCRIPT_PACKAGE.start-units
# Lists the units whose restart has failed. They no longer run, but the next attempt must start them.
failed_units=/run/$DPKG_MAINTSCRIPT_PACKAGE.failed-units

request_start() {
    if has_systemd; then touch "$start_mark"; fi
}

# create_file TEMPLATE PATH OWNER MODE: servers rewrite their files, so these are no conffiles, about which upgrades would ask.
create_file() {
    [ -e "$2" ] || [ -L "$2" ] || install -D -o "$3" -g "$3" -m "$4" "/usr/share/darter/$1" "$2"
}

# remove_unchanged TEMPLATE PATH
remove_unchanged() {
    if cmp -s "/usr/share/darter/$1" "$2"; then rm "$2"; fi
}
