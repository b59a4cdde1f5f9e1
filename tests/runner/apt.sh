# shellcheck shell=bash
# Downloads packages of Debian or Ubuntu without root. Lists and sources are private, so the machine's apt stays as it is.
# The caller sets `apt_home`, the folder for them.

# with_apt STATE PROGRAM ARGUMENT..: runs apt-get or apt-cache with the private lists named STATE.
with_apt() {
    LC_ALL=C "$2" -c "${apt_home:?}/$1/conf" "${@:3}"
}

# update_lists STATE [SOURCES]: downloads the lists of these lines of a sources.list, or else of the machine's sources.
update_lists() {
    local state=$apt_home/$1
    [ -z "$(find "$state/updated" -mmin -60 2>/dev/null)" ] || return 0
    mkdir -p "$state"/{lists,archives}/partial
    {
        # The machine's hooks would clean or update its own caches.
        printf '#clear APT::Update::%s;\n' Pre-Invoke Post-Invoke Post-Invoke-Success
        printf '%s "%s";\n' Dir::State::lists "$state/lists" Dir::Cache "$state" APT::Sandbox::User "$(id -un)" \
            Dir::Cache::pkgcache pkgcache.bin Dir::Cache::srcpkgcache srcpkgcache.bin \
            APT::Install-Recommends false Acquire::Languages none Acquire::Retries 3
        if [ $# = 2 ]; then
            echo "$2" >"$state/sources.list"
            printf '%s "%s";\n' Dir::Etc::sourcelist "$state/sources.list" APT::Default-Release '' \
                Dir::Etc::sourceparts /dev/null Dir::State::status /dev/null
        fi
    } >"$state/conf"
    if with_apt "$1" apt-get update -qq --error-on=any >&2; then
        touch "$state/updated"
    else
        echo "some sources of apt have failed; trying with the others" >&2
    fi
}

# Turns lines of `ORIGIN ADDRESS SUITE` into sources for the release that has Redis 7.0, on the same mirrors.
redis_sources() {
    local origin address suite release component pocket type
    while read -r origin address suite; do
        case $origin in
            Debian) release=bookworm component=main ;;
            Ubuntu) release=noble component=universe ;;
            *) continue ;;
        esac
        pocket=${suite#"${suite%%-*}"}
        [[ $pocket =~ ^(-updates|-security)?$ ]] || continue
        for type in deb deb-src; do
            echo "$type [signed-by=/usr/share/keyrings/${origin,}-archive-keyring.gpg] $address $release$pocket $component"
        done
    done | sort -u
}

# Updates the lists named `redis`. Tests expect Redis 7.0 and its suite, whichever version the machine's release has.
update_redis_lists() {
    update_lists machine
    # shellcheck disable=SC2016 # apt expands these fields
    update_lists redis "$(with_apt machine apt-get indextargets --format '$(ORIGIN) $(REPO_URI) $(RELEASE)' | redis_sources)"
}

# plan PACKAGE..: prints `new NAME`, `upgrade NAME` or `remove NAME` for each change that their installation would make.
plan() {
    with_apt machine apt-get install --simulate -qq "$@" |
        awk '$1 == "Inst" { print ($3 ~ /^\[/ ? "upgrade" : "new"), $2 } $1 == "Remv" { print "remove", $2 }'
}

# download STATE FOLDER PACKAGE..: replaces the folder by one with the files of exactly these packages.
download() {
    rm -rf "$2" && mkdir -p "$2" && (cd "$2" && with_apt "$1" apt-get download -qq "${@:3}")
}

# unpack STATE FOLDER PACKAGE..: extracts exactly these packages. None of their scripts runs.
unpack() {
    local file
    download "$1" "$2/debs" "${@:3}" || return
    for file in "$2"/debs/*.deb; do dpkg-deb --extract "$file" "$2" || return; done
    rm -r "$2/debs"
}

# unpack_with_dependencies FOLDER PACKAGE..: also extracts the dependencies that the machine lacks.
unpack_with_dependencies() {
    local names
    update_lists machine
    # Another C library would not fit the machine's loader.
    names=$(plan "${@:2}" | awk '$1 != "remove" && $2 != "libc6" { print $2 }') || return
    # shellcheck disable=SC2046,SC2086 # one word per package
    unpack machine "$1" $(printf '%s\n' "${@:2}" $names | sort -u)
}
