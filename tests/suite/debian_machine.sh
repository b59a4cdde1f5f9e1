# shellcheck shell=bash
# A bare Debian that runs systemd in a container without a network.
source tests/suite/containers.sh
root=$work/debian

# prepare_machine PACKAGE..: downloads the packages that the machine will install.
prepare_machine() {
    bare_debian
    echo 'APT::Keep-Downloaded-Packages "true";' >"$root/etc/apt/apt.conf.d/keep"
    logged run_container --rm --network host --rootfs "$root" sh -c "apt-get update && apt-get -y --download-only install $*"
    # On a fast machine the steps would exceed systemd's limit of five starts in ten seconds.
    echo DefaultStartLimitIntervalSec=0 >>"$root/etc/systemd/system.conf"
    # Debian's units for Redis ask for a user namespace, which systemd can't set up in this container. Darter's units don't.
    install -D -m 644 <(printf '[Service]\nPrivateUsers=no\n') "$root/etc/systemd/system/redis-.service.d/container.conf"
}

inside() {
    podman exec --env DEBIAN_FRONTEND=noninteractive machine "$@"
}

# There is no input, so a question of dpkg is an error.
apt_get() {
    logged inside apt-get -y "$@"
}

# SYS_ADMIN lets systemd set up the sandboxes of units.
boot() {
    logged run_container --detach --name machine --network none --systemd always --cap-add SYS_ADMIN \
        --security-opt apparmor=unconfined --rootfs "$root" /sbin/init
    await active inside systemctl is-active multi-user.target
}

reboot_machine() {
    logged podman rm --force --time 120 machine
    boot
}

# field NAME [PORT]
field() {
    inside redis-cli -p "${2:-6379}" info | tr -d '\r' | sed -n "s/^$1://p"
}

# programs PORT..: prints which server listens on each.
programs() {
    local port
    for port; do
        case $(inside redis-cli -p "$port" info server 2>&1) in
            *darter_*) echo darter ;;
            *redis_version*) echo redis ;;
            *) echo none ;;
        esac
    done | xargs
}
