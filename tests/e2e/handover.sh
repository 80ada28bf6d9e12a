# shellcheck shell=bash disable=SC2154,SC2034  # the script that includes this one sets $flavour, and reads the roles
# The world of tests/e2e/handover: three nodes, three servers whose roles change, and clients that keep a ledger.
# Sourced after lib.sh and cluster.sh.
#
# $master, $heir and $third name the servers by their present roles. Between two scenarios both replicas read from a
# node, and no client writes.

NODES=3
export HOLDFAST_TARGET_PASSWORD=secret
declare -A PORT=() ADDRESS=() OWN_PORT=()
master=db1 heir=db2 third=db3 said='' loads=0

now_ms() { echo $((${EPOCHREALTIME/[.,]/} / 1000)); }
mariadb() { [ "${flavour%%-*}" = mariadb ]; }
# Like sql, but much faster, and without translation for old servers.
on() { "$CLIENT" --no-defaults -u root -S "$SCRATCH/$1/sock" -N -e "$2"; } # NAME SQL
variable() { on node1 "SHOW CLUSTER STATUS LIKE 'Holdfast_$1'" | cut -f 2; } # VARIABLE
value() { # VARIABLE: with its reason, if it has one
    local reason
    case $1 in
    change) echo "$(variable change_number), $(variable change_kind) from $(variable change_from) to $(variable change_to): $(variable change_step)" ;;
    failover | source_rewindable) reason=$(variable "$1_reason"); echo "$(variable "$1")${reason:+: $reason}" ;;
    *) variable "$1" ;;
    esac
}
value_has() { # VARIABLE PATTERN
    local now
    now=$(value "$1")
    echo "$1: $now"
    grep -qE -- "$2" <<<"$now"
}
await_value() { wait_until 60 "$1 has '$2'" value_has "$@"; } # VARIABLE PATTERN

# These two run a command, and leave its output in $said.
must() { said=$("$@" 2>&1 </dev/null) || fail "$*: $said"; } # COMMAND...
refused() { # PATTERN COMMAND...
    ! said=$("${@:2}" 2>&1 </dev/null) || fail "${*:2} is not refused: $said"
    says "$1"
}
says() { grep -qE -- "$1" <<<"$said" || fail "'$1' is missing in: $said"; } # PATTERN
ops() { hf 1 source "$@" --target-user ops; } # SUBCOMMAND ARGUMENT...
rewind() { hf 1 source rewind --data-dir "$SCRATCH/$1/data" --server-config "$SCRATCH/$1/my.cnf" "${@:2}"; } # NAME [OPTION]

make_accounts() {
    local grants="GRANT ALL ON *.* TO ops WITH GRANT OPTION"
    if ! old_words db1; then # exactly those that the documentation names
        grants=$(sed -n "s/^ *mysql> \(GRANT .* TO \)'ops'@'[^']*'/\1ops/p" "$E2E/../../docs/protect-a-source.md")
    fi
    load_prepare db1
    on db1 "CREATE USER ops IDENTIFIED BY 'secret'; CREATE USER app IDENTIFIED BY 'secret'; CREATE USER repl IDENTIFIED BY 'secret';
        GRANT ALL ON hf_load.* TO app; GRANT REPLICATION SLAVE ON *.* TO repl; $grants"
}

start_haproxy() { # NAME: its configuration is on standard input
    cat >"$SCRATCH/$1.cfg"
    "$HAPROXY" -db -n 200 -f "$SCRATCH/$1.cfg" >"$SCRATCH/$1.log" 2>&1 </dev/null &
    track $! "$1"
    disown $!
}

# With CABLES=1 the nodes and commands reach each server through a proxy of its own, so that a test can cut the server
# off. Clients still reach it.
make_server() { # NAME
    local dir=$SCRATCH/$1
    mkdir "$dir"
    printf '[mysqld]\ndatadir = %s\nlog-bin = %s\nread_only = ON\n' "$dir/data" "$dir/binlog/mysql-bin" >"$dir/my.cnf"
    start_server "$1" "$flavour" --no-wait
    OWN_PORT[$1]=$(port_of "$1")
    PORT[$1]=${OWN_PORT[$1]}
    if [ "$CABLES" = 1 ]; then
        PORT[$1]=$(free_port)
        start_haproxy "cable-$1" < <(printf 'listen db\n bind 127.0.0.1:%s\n server db 127.0.0.1:%s\n' "${PORT[$1]}" "${OWN_PORT[$1]}")
    fi
    ADDRESS[$1]=127.0.0.1:${PORT[$1]}
}

make_world() {
    local name id
    HAPROXY=$("$E2E/servers/fetch" --path haproxy)/bin/haproxy
    CLIENT=$(server path "$flavour" mysql)
    for name in db1 db2 db3; do make_server $name; done
    for id in 1 2 3; do HF_HTTP[id]=127.0.0.1:$(free_port); done
    hf_setup 3
    echo secret >"$SCRATCH/password"
    printf '#!/bin/sh\necho "$*" >>%s\n' "$SCRATCH/told" >"$SCRATCH/tell"
    chmod +x "$SCRATCH/tell"
    for id in 1 2 3; do
        printf '[failover]\nuser = ops\npassword_file = %s\ncommand = %s\n' "$SCRATCH/password" "$SCRATCH/tell" >>"$SCRATCH/node$id/holdfast.conf"
        hf_start $id
    done
    for name in db1 db2 db3; do server wait "$SCRATCH/$name"; done
    make_accounts
    wait_until 30 "a node leads" has_leader
    must ops protect "${ADDRESS[db1]}"
    on db1 'SET GLOBAL read_only = OFF'
    for name in db2 db3; do
        follow_directly $name
        catch_up db1 $name
        must ops rejoin "${ADDRESS[$name]}"
    done
    mariadb || refused 'lacks the semi-sync plugin' ops switch "${ADDRESS[db2]}"
    must ops prepare "${ADDRESS[db2]}" "${ADDRESS[db3]}"
    : >"$SCRATCH/ledger"
}

follow_directly() { # NAME
    sql "$1" 'STOP REPLICA'
    HOLDFAST_REPLICA_TLS=0 server replica-to "$SCRATCH/$1" 127.0.0.1 "${OWN_PORT[$master]}" repl secret gtid
}

# Sets the roles anew after a change: the old master is $third.
find_master() {
    case $(value source) in
    "${ADDRESS[$heir]}") read -r master heir third <<<"$heir $third $master" ;;
    "${ADDRESS[$third]}") read -r master third <<<"$third $master" ;;
    esac
}

# ---- clients -------------------------------------------------------------------------------------------------------------

writers_start() { # CLIENTS PAUSE-US [PORT...]: by default they try one server after the other
    local ports=("${@:3}")
    [ $# -gt 2 ] || ports=("${OWN_PORT[$master]}" "${OWN_PORT[$heir]}" "${OWN_PORT[$third]}")
    loads=$((loads + 1)) # each load has ids of its own; otherwise a later one would write a lost row again
    "$BUILD/tests/e2e/writer" $((loads * 100000000)) "$1" "$2" "${ports[@]}" >>"$SCRATCH/ledger" &
    track $! writer
    disown $!
    commits_go_on
}
writers_stop() {
    local pid
    if pid=$(tracked_pid writer); then kill "$pid"; fi
    wait_until 10 "the clients end" process_gone writer
}
commits() { ledger_size "$SCRATCH/ledger"; }
commits_go_on() { wait_until 60 "clients commit" ledger_has "$SCRATCH/ledger" $(($(commits) + 40)); }
# The longest time between two commits of one client, in ms, and when that pause ended.
longest_gap() { # FROM-LINE
    tail -n "+$1" "$SCRATCH/ledger" | awk '{ if (last[$3] && $2 - last[$3] > max) { max = $2 - last[$3]; end = $2 } last[$3] = $2 } END { print max + 0, end }'
}
first_commit_after() { awk -v t="$1" '$2 > t { print $2; exit }' "$SCRATCH/ledger"; } # MS

# ---- all servers are equal -------------------------------------------------------------------------------------------------

content() { # NAME
    on "$1" "SELECT COUNT(*), SUM(CRC32(CONCAT(id, filler))) FROM hf_load.commits;
        SELECT table_name, column_name FROM information_schema.columns WHERE table_schema = 'hf_load' ORDER BY 1, 2; XA RECOVER"
}
equals_master() { diff <(content "$master") <(content "$1"); } # NAME
# Every commit that has returned is on the master, the replicas equal it, and only the master is writable.
all_equal() {
    local name
    writers_stop
    cut -d ' ' -f 1 "$SCRATCH/ledger" >"$SCRATCH/ids"
    [ ! -s "$SCRATCH/ids" ] || must ledger_check "$SCRATCH/ids" "$master"
    for name in "$heir" "$third"; do
        wait_until 60 "$name equals the master $master" equals_master "$name"
        [ "$(on "$name" 'SELECT @@read_only + 0')" = 1 ] || fail "$name is writable beside $master"
    done
    : >"$SCRATCH/ledger"
    on "$master" 'TRUNCATE hf_load.commits'
}

# ---- servers that come back ---------------------------------------------------------------------------------------------------

# Starts a server once with the options that `source rewind` has printed into $said.
start_closed() { # NAME
    local word words options=()
    read -ra words < <(grep -e '--event-scheduler' <<<"$said")
    for word in "${words[@]}"; do options+=(--opt "$word"); done
    cp "$SCRATCH/$1/server.conf" "$SCRATCH/options"
    server start "$SCRATCH/$1" "${options[@]}"
    cp "$SCRATCH/options" "$SCRATCH/$1/server.conf"
}
bring_back() { # NAME
    must rewind "$1"
    start_closed "$1"
    must ops rejoin "${ADDRESS[$1]}"
}

# Replaces a server's data by a copy of a replica's.
rebuild() { # NAME FROM
    local to=$SCRATCH/$1 from=$SCRATCH/$2
    server kill "$to"
    catch_up "$master" "$2"
    sql "$2" 'STOP REPLICA; RESET REPLICA ALL'
    server kill "$from"
    rm -rf "$to/data" "$to/binlog" "$to"/relay/*
    cp -r "$from/data" "$from/binlog" "$to"
    rm -f "$to/data/auto.cnf"
    sed -i "s,$from,$to," "$to/binlog/mysql-bin.index"
    server start "$to" --no-wait
    server start "$from"
    server wait "$to"
    must ops rejoin "${ADDRESS[$2]}" --no-checksum
    must ops rejoin "${ADDRESS[$1]}" --no-checksum
}

# ---- times --------------------------------------------------------------------------------------------------------------------

took() { echo "$2" >>"$SCRATCH/times.$1"; } # NAME MS
# SLOW multiplies the limits, for a machine that does other work at the same time.
times_below() { # NAME TEXT MEDIAN-MS [WORST-MS]
    local median worst n
    read -r median worst n < <(sort -n "$SCRATCH/times.$1" | awk '{ v[NR] = $1 } END { print v[int((NR + 1) / 2)], v[NR], NR }')
    if [ "$median" -ge $(($3 * ${SLOW:-1})) ] || [ "$worst" -gt $((${4:-$worst} * ${SLOW:-1})) ]; then
        fail "$2: median $median ms, worst $worst ms, of $n"
    fi
    ok "$2: median $median ms, worst $worst ms, of $n"
}
