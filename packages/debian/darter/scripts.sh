# shellcheck shell=sh
# Maintainer scripts of `darter`. They enable no unit, as Redis or darter-redis may have the port.

preinst() {
    if [ "$1" = install ]; then request_start; fi
}

postinst() {
    getent group darter >/dev/null || groupadd --system darter
    getent passwd darter >/dev/null || useradd --system --gid darter --home-dir /var/lib/darter --shell /usr/sbin/nologin darter
    [ -d /etc/darter ] || install -d -o root -g darter -m 2770 /etc/darter
    create_file darter.conf /etc/darter/darter.conf darter 640
    if [ "$1" = configure ]; then restart_units darter; fi
}

prerm() {
    [ "$1" = remove ] || return 0
    stop_units darter
    remove_unchanged darter.conf /etc/darter/darter.conf
}

postrm() {
    if [ "$1" = purge ]; then
        enable_links darter | xargs -r -d '\n' rm
        for folder in /etc/darter /var/lib/darter /var/lib/darter-*; do
            [ -d "$folder" ] || continue
            if [ "$folder" = /etc/darter ] && rmdir "$folder" 2>/dev/null; then continue; fi
            echo "Keeping $folder: delete it if you don't need it any more"
        done
    fi
    reload_units
}
