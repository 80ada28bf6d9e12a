# shellcheck shell=bash
# apt with a state of its own, for packages of another Debian release or architecture.
#
# Nothing is installed and nothing of the machine's own apt is changed. Signatures, dates of lists and proxies are treated as apt treats them
# here. No host is named: the archive's address is the one that apt itself is configured with, or $HOLDFAST_DEBIAN_BASE.

DEBIAN_KEYRING=/usr/share/keyrings/debian-archive-keyring.gpg

# Prints the base addresses of the main archive that apt knows, the likeliest first.
archive_bases() {
    if [ -n "${HOLDFAST_DEBIAN_BASE:-}" ]; then
        printf '%s\n' "$HOLDFAST_DEBIAN_BASE"
        return
    fi
    # This also works before the first apt-get update, as on a system that was just installed.
    apt-get --print-uris update 2>/dev/null | sed -n "s,^'\(.*/\)dists/.*,\1,p" | awk '!/security/ && !seen[$0]++' || true
}

# Sets APT_OPTS for a private apt that knows one suite of one archive. Its state is in the directory given.
private_apt() { # DIR SUITE BASE
    local dir=$1
    rm -rf "$dir"
    mkdir -p "$dir/lists/partial" "$dir/cache/archives/partial"
    : >"$dir/status"
    printf 'deb [signed-by=%s] %s %s main\n' $DEBIAN_KEYRING "$3" "$2" >"$dir/sources.list"
    APT_OPTS=(-o "Dir::State::Lists=$dir/lists" -o "Dir::State::Status=$dir/status" -o "Dir::Cache=$dir/cache"
        -o "Dir::Etc::SourceList=$dir/sources.list" -o Dir::Etc::SourceParts=/dev/null
        -o Dir::Etc::Preferences=/dev/null -o Dir::Etc::PreferencesParts=/dev/null
        -o APT::Sandbox::User=root -o Acquire::Languages=none -o Acquire::IndexTargets::deb::Contents-deb::DefaultEnabled=false
        -o Acquire::Retries=2 -o Acquire::http::Timeout=30 -o Acquire::https::Timeout=30)
}

# A private apt for SUITE whose lists are loaded, whichever of the known archives has that suite. Otherwise prints why not, and fails.
open_suite() { # DIR SUITE
    local dir=$1 suite=$2 base bases
    command -v apt-get >/dev/null || { echo "it comes as a Debian package and there is no apt-get here"; return 1; }
    if [ ! -r $DEBIAN_KEYRING ]; then
        echo "it is a Debian package; install debian-archive-keyring, and set HOLDFAST_DEBIAN_BASE to a Debian mirror"
        return 1
    fi
    bases=$(archive_bases)
    [ -n "$bases" ] || { echo "apt knows no package archive (apt-get --print-uris update prints none)"; return 1; }
    while read -r base; do
        private_apt "$dir/apt" "$suite" "$base"
        if apt-get "${APT_OPTS[@]}" -qq --error-on=any update >"$dir/apt.log" 2>&1 </dev/null; then
            return 0
        fi
    done <<<"$bases"
    sed -n '1,5s/^/    /p' "$dir/apt.log" >&2
    if grep -q 'is expired' "$dir/apt.log"; then
        echo "the archive's lists of suite '$suite' are past their date (a frozen mirror, or this clock is ahead);" \
            "whoever accepts that says so in apt's own configuration (Acquire::Check-Valid-Until)"
    else
        echo "no archive that apt knows answers with Debian's suite '$suite' (no network?); HOLDFAST_DEBIAN_BASE can name a Debian mirror"
    fi
    return 1
}
