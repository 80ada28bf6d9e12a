# shellcheck shell=bash disable=SC2154  # $here and $keep are set by the script
# roots.sh: fresh Debian roots for tests; sourced by fresh-root and package.
#
# The script sets: here (the source tree), SUITE, keep (1: leave the roots), args (its arguments), and maybe servers and work_tree, as
# fresh-root explains them.
#
# Everything runs in a mount and pid namespace of its own, which the kernel clears away, and the roots are in a temporary directory. No host is
# named here: the archive's address and apt's settings are those of this machine.

NAME=${0##*/}
say() { printf '%s: [%d:%02d] %s\n' "$NAME" $((SECONDS / 60)) $((SECONDS % 60)) "$*"; }
cannot() { printf '%s: cannot be run here: %s\n' "$NAME" "$*" >&2; exit 77; }
fail() {
    printf '%s: FAILED: %s\n' "$NAME" "$1" >&2
    if [ -s "${2:-}" ]; then
        printf -- '---- the end of %s\n' "$2" >&2
        tail -n 60 "$2" >&2
    fi
    exit 1
}

# Starts the script again in namespaces that end with it, and ends. In that second run it returns.
# shellcheck disable=SC2120  # fresh-root needs nothing besides
own_namespaces() { # PROGRAM...: what the script needs besides
    local program status=0
    if [ -n "${FRESH_ROOT-}" ]; then
        ROOT=$FRESH_ROOT/root LOG=$FRESH_ROOT/log
        return
    fi
    [ "$(id -u)" -eq 0 ] || cannot "it wants root"
    for program in debootstrap git unshare apt-get "$@"; do
        command -v "$program" >/dev/null 2>&1 || cannot "there is no $program"
    done
    FRESH_ROOT=$(mktemp -d "${TMPDIR:-/tmp}/holdfast-root.XXXXXX")
    export FRESH_ROOT
    # shellcheck disable=SC2317  # a trap calls it
    remove() {
        trap - EXIT
        trap '' INT TERM HUP
        if [ "$keep" = 1 ]; then echo "kept: $FRESH_ROOT"; else rm -rf --one-file-system "$FRESH_ROOT"; fi
    }
    trap remove EXIT
    # unshare is deaf to SIGTERM; all in its namespace ends with it.
    trap 'kill -KILL "$child" 2>/dev/null; wait "$child" 2>/dev/null; exit 130' INT TERM HUP
    unshare --mount --propagation private --pid --fork --kill-child "$0" "${args[@]}" &
    child=$!
    wait "$child" || status=$?
    exit "$status"
}

in_root() { # COMMAND...
    env -i HOME=/root PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C TERM=dumb \
        ${CI:+CI="$CI"} chroot "$ROOT" "$@" </dev/null
}

# shellcheck source=../tools/dev/apt.sh
. "$here/tools/dev/apt.sh"

# The parts of the suite that this machine's apt knows, as lines of a sources list; of another release than its own, the main part
# and the security updates. Debian 12 has Clang 22 only among the latter.
sources() { # BASE
    local known
    # shellcheck disable=SC2016,SC2153  # SUITE comes from the script that includes this one
    known=$(apt-get indextargets --format '$(REPO_URI) $(RELEASE)' 'Created-By: Packages' |
        awk -v suite="$SUITE" 'index($2, suite) == 1 && !seen[$0]++ { print "deb", $1, $2, "main" }')
    [ -z "$known" ] || { echo "$known"; return; }
    echo "deb $1 $SUITE main"
    apt-get --print-uris update | sed -n "s,^'\(.*/\)dists/[a-z]*-security/InRelease.*,deb \1 $SUITE-security main,p" | sed -n 1p
}

make_root() {
    local base
    base=$(archive_bases | head -n 1)
    [ -n "$base" ] || cannot "apt knows no archive with $SUITE"
    say "debootstrap, variant minbase, $SUITE"
    debootstrap --variant=minbase --include=ca-certificates "$SUITE" "$ROOT" "$base" >"$LOG" 2>&1 ||
        fail "debootstrap" "$LOG"
    sources "$base" >"$ROOT/etc/apt/sources.list"
    # How this machine's apt gets at its archive (proxies, dates of frozen lists) holds in the root too.
    apt-config dump | grep -E '^Acquire::(Check-|http|https|Retries|ForceIP)' \
        >"$ROOT/etc/apt/apt.conf.d/99machine" || true
    cp -L /etc/resolv.conf "$ROOT/etc/resolv.conf"
    printf '127.0.0.1 localhost\n' >"$ROOT/etc/hosts"
    rm -rf "$ROOT"/var/lib/apt/lists/*
    mount -t proc proc "$ROOT/proc"
    mount -t tmpfs -o mode=755 none "$ROOT/dev"
    local node
    for node in null zero full random urandom tty; do
        : >"$ROOT/dev/$node"
        mount --bind "/dev/$node" "$ROOT/dev/$node"
    done
    ln -s /proc/self/fd "$ROOT/dev/fd"
    ln -s /proc/self/fd/0 "$ROOT/dev/stdin"
    ln -s /proc/self/fd/1 "$ROOT/dev/stdout"
    ln -s /proc/self/fd/2 "$ROOT/dev/stderr"
    mkdir "$ROOT/dev/shm" "$ROOT/dev/pts"
    mount -t tmpfs none "$ROOT/dev/shm"
    mount -t devpts -o newinstance,ptmxmode=0666 none "$ROOT/dev/pts"
    ln -s pts/ptmx "$ROOT/dev/ptmx"
    if [ -n "${servers:-}" ]; then
        mkdir -p "$ROOT/root/.cache/holdfast/servers"
        mount --bind "$servers" "$ROOT/root/.cache/holdfast/servers"
    fi
    say "$(in_root dpkg-query -f '.\n' -W | wc -l) packages in it; compiler: $(in_root which gcc clang cc || echo none)"
}

copy_source() {
    mkdir -p "$ROOT/home/visitor"
    if [ "${work_tree:-0}" = 1 ]; then
        say "copying the work tree"
        mkdir "$ROOT/root/holdfast"
        git -C "$here" ls-files -z -c -o --exclude-standard |
            tar -C "$here" --null --ignore-failed-read -T - -cf - 2>/dev/null | tar -C "$ROOT/root/holdfast" -xf -
    else
        say "cloning $(git -C "$here" rev-parse --short HEAD)"
        git clone -q --no-hardlinks "$here" "$ROOT/root/holdfast" 2>"$LOG" || fail "git clone" "$LOG"
    fi
    cp -r "$ROOT/root/holdfast" "$ROOT/home/visitor/holdfast"
}

# Nothing of this machine is left in the root: neither mounts nor apt's settings.
leave_root() {
    umount "$ROOT/dev/shm" "$ROOT/dev/pts" "$ROOT"/dev/{null,zero,full,random,urandom,tty} "$ROOT/dev" "$ROOT/proc"
    rm "$ROOT/etc/apt/apt.conf.d/99machine" "$ROOT/etc/apt/sources.list" "$ROOT/etc/resolv.conf"
}
