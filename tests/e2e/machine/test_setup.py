"""`holdfast init`, `holdfast join` and their tokens, on "machines" without systemd."""

import contextlib
import hmac
import os
import re
import shutil
import socket
import struct
import subprocess
import threading
import time
import urllib.request
from pathlib import Path

import pytest

from harness import MARIADB, PASSWORD, flavours, need_program, wait_for, wait_until
from status.test_json import differences, promised

KEY_SHARE = 51  # an extension of TLS 1.3


def three_nodes(world, name="shop"):
    hosts = [world.host(number) for number in (1, 2, 3)]
    invitation = hosts[0].init(name)
    for host in hosts[1:]:
        host.join(invitation)
    return hosts


def join_words(host, invitation, through=None):
    return ["join", through or invitation["join_address"], invitation["token"], "--address", host.address]


def roles(host):
    return {member["id"]: member["role"] for member in host.json("member", "list")}


def uses_left(host, invitation):
    return next(token["uses_left"] for token in host.json("token", "list") if token["id"] == invitation["token_id"])


def retention(host):
    return int(
        next(row["value"] for row in host.json("setting", "list") if row["name"].endswith("binlog_expire_logs_seconds"))
    )


def cluster_id_of(host):
    return host.json("sql", "SHOW GLOBAL STATUS LIKE 'Holdfast_cluster_id'")["rows"][0][1]


def secret(host):
    return (host.dir / "shop/secret").read_text().strip()


def files(host):
    return {path: path.read_bytes() for path in host.dir.rglob("*") if path.is_file()}


def has_processes(host):
    """Also finds a process that was just forked, and has not locked its pid file yet."""
    for path in Path("/proc").glob("[0-9]*/cmdline"):
        with contextlib.suppress(OSError):
            if str(host.dir) in path.read_text(errors="replace"):
                return True
    return False


def key_of(invitation):
    return hmac.digest(bytes.fromhex(invitation["token"][:32]), b"holdfast token key\0", "sha256")


def split(address):
    host, port = address.split(":")
    return host, int(port)


class Wiretap:
    """A proxy that records each connection. From connection number `lose_from` on, the answers are lost."""

    def __init__(self, world, target, lose_from=None):
        self.target, self.lose_from, self.recordings = split(target), lose_from, []
        self.address = f"127.0.0.1:{world.port()}"
        self.listener = world.cleanup.enter_context(socket.create_server(split(self.address)))
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                client, server = self.listener.accept()[0], socket.create_connection(self.target)
                asked, answered = [], []
                self.recordings.append((asked, answered))
                loses = self.lose_from and len(self.recordings) >= self.lose_from
                threading.Thread(target=self.copy, args=(client, server, asked, False), daemon=True).start()
                threading.Thread(target=self.copy, args=(server, client, answered, loses), daemon=True).start()

    @staticmethod
    def copy(sender, receiver, recording, loses):
        with contextlib.suppress(OSError):
            while data := sender.recv(65536):
                recording.append(data)
                if not loses or len(recording) == 1:  # the first part is the server's half of the handshake
                    receiver.sendall(data)
            if not loses:
                receiver.shutdown(socket.SHUT_WR)


def speak_tls(world, address, identity, key, data, *options):
    """Returns what a member answers to a client with this pre-shared key."""
    need_program("openssl", "version")
    return subprocess.run(
        ["openssl", "s_client", "-quiet", "-connect", address, "-psk_identity", identity, "-psk", key.hex(), *options],
        input=data,
        capture_output=True,
        timeout=30,
    ).stdout


def extensions_of(server_hello):
    at = 44 + server_hello[43] + 5  # after the session's id, the cipher, the compression and a length
    while at < 5 + int.from_bytes(server_hello[3:5], "big"):
        kind, length = struct.unpack_from(">HH", server_hello, at)
        yield kind
        at += 4 + length


def request(kind=0, uses=False, address=b"", server_id=0, lock=b""):
    body = struct.pack("<B?16sB", kind, uses, os.urandom(16), len(address)) + address
    body += struct.pack("<IB", server_id, len(lock)) + lock
    return struct.pack("<H", len(body)) + body


# ---- the way in


def test_three_commands_make_a_cluster(world):
    one, two, three = map(world.host, (1, 2, 3))
    printed = one.holdfast(
        "init", "--name", "shop", "--address", f"{one.address}:4400", "--client-port", "3400", "--site", "a"
    ).out
    member, token = re.search(r"(?m)holdfast join (\S+)\n.*: ([0-9a-f]{32})$", printed).groups()
    second = two.json("join", member, token, "--address", two.address, "--site", "b")
    third = three.json("join", second["member_address"], "--address", three.address, "--site", "c", input=token)

    assert sorted(differences(third, list(promised("join")))) == []
    assert (third["name"], third["node_id"], third["changed"]) == ("shop", 3, True)
    assert (third["member_address"], third["client_address"]) == (f"{three.address}:4400", f"{three.address}:3400")
    assert [(row["role"], row["site"]) for row in three.json("member", "list")] == [
        ("voter", "a"),
        ("voter", "b"),
        ("voter", "c"),
    ]
    assert retention(three) == 30 * 86400
    assert secret(one) == secret(three) != token and (three.dir / "shop/secret").stat().st_mode & 0o777 == 0o600
    wait_until(lambda: b'"shop"' in urllib.request.urlopen(third["page"] + "clusters.json").read())
    key = key_of({"token": token})
    for host in (one, two, three):
        assert not list(host.dir.glob("*.pending"))
        for path, content in files(host).items():
            assert not [
                word for word in (token.encode(), bytes.fromhex(token), key, key.hex().encode()) if word in content
            ], path


@pytest.mark.full
def test_both_commands_can_be_repeated(world):
    one, two = world.host(1), world.host(2)
    first = one.init("shop", "--uses", "1")
    two.join(first)
    one.holdfast("setting", "set", "binlog_expire_logs_seconds=0")
    one.holdfast("token", "revoke", first["token"])
    configs, pid = [(host.dir / "shop.conf").read_text() for host in (one, two)], one.pid("shop")

    again = one.init("shop")
    assert sorted(differences(again, list(promised("init")))) == []
    assert not again["changed"] and one.pid("shop") == pid and retention(one) == 0
    two.kill("shop", "watch")
    assert not two.join(first)["changed"] and two.pid("shop") and two.pid("watch")
    assert not two.join({**again, "join_address": f"{two.address}:4307"})["changed"]
    assert [(host.dir / "shop.conf").read_text() for host in (one, two)] == configs and uses_left(one, again) == 2
    assert world.host(3).join(again)["node_id"] == 3


def test_a_dry_run_changes_nothing(world):
    one, two = world.host(1), world.host(2)
    one.dir.rmdir()
    assert "shop.conf" in one.holdfast("init", "--name", "shop", "--address", one.address, "--dry-run").out
    assert not one.dir.exists()
    invitation = one.init("shop")
    planned = two.join(invitation, "--dry-run")
    assert (planned["name"], planned["member_address"]) == ("shop", f"{two.address}:4307")
    assert not list(two.dir.iterdir()) and uses_left(one, invitation) == 2 and roles(one) == {1: "voter"}


@pytest.mark.full
def test_a_node_joins_a_cluster_that_was_configured_by_hand(world):
    cluster = world.cluster()
    invitation = cluster.followers()[0].json("token", "create")
    host = world.host(4)
    template = "# a comment of the package\n[node]\n#id = 1\n"
    (host.dir / "holdfast.conf").write_text(template)
    joined = host.join(invitation)
    assert (joined["name"], joined["node_id"]) == ("holdfast", 4)
    assert (host.dir / "holdfast.conf").read_text().startswith(template)


def test_nodes_leave_and_come_back(world):
    one, two, three = three_nodes(world)
    said = three.holdfast("member", "remove", "3").out
    assert "this machine" in said and f"{three.dir}/shop.conf" in said
    wait_until(lambda: not three.pid("shop"))
    invitation = one.json("token", "create", "--uses", "3")
    three.refused("name_taken", *join_words(three, invitation))
    (three.dir / "shop.conf").unlink()
    three.refused("name_taken: shop/data", *join_words(three, invitation))
    shutil.rmtree(three.dir / "shop")
    assert three.join(invitation)["node_id"] == 4

    one.kill()
    shutil.rmtree(one.dir / "shop/data")
    one.refused("name_taken", "init", "--name", "shop", "--address", one.address)
    shutil.rmtree(one.dir / "shop")
    (one.dir / "shop.conf").unlink()
    invitation["join_address"] = f"{two.address}:4307"
    one.refused("token_refused: node 1.*member replace", *join_words(one, invitation))
    assert uses_left(two, invitation) == 2
    two.holdfast("member", "replace", "1", "--no-wait")
    assert one.join(invitation)["node_id"] == 1

    four = world.host(4)
    said = two.holdfast("member", "remove", "4").out
    assert "shop" not in said and f"{three.address}:4307" in said  # there, "shop" may be another cluster
    two.holdfast("member", "add", "9", f"{four.address}:4307", "--standby", "--no-wait")
    four.join(invitation)
    assert roles(two) == {1: "voter", 2: "voter", 9: "standby"}


@pytest.mark.full
@pytest.mark.parametrize("interrupted", [False, True])
def test_the_first_node_forms_no_second_cluster_after_it_has_lost_its_data(world, interrupted):
    one, two, _ = three_nodes(world)
    cluster_id = cluster_id_of(two)
    one.kill()
    shutil.rmtree(one.dir / "shop/data")
    if interrupted:
        (one.dir / "shop.pending").touch()
    one.refused("name_taken", "init", "--name", "shop", "--address", one.address)
    two.holdfast("member", "replace", "1", "--no-wait")
    assert one.join(two.json("token", "create"))["node_id"] == 1
    assert cluster_id_of(one) == cluster_id and roles(one) == {1: "voter", 2: "voter", 3: "voter"}


@pytest.mark.full
def test_join_does_not_mistake_a_node_of_an_earlier_cluster_at_the_same_address(world):
    one, two, _ = three_nodes(world)
    one.kill("shop", "watch")
    shutil.rmtree(one.dir)
    invitation = one.init("shop")
    two.refused("name_taken", *join_words(two, invitation))
    two.refused("token_refused", *join_words(two, {**invitation, "token": "0" * 32}))
    one.holdfast("member", "add", "2", f"{two.address}:4307", "--no-wait")
    two.refused("other_cluster", *join_words(two, invitation))


# ---- names, ports and files


@pytest.mark.full
def test_ports_are_free_also_of_stopped_nodes_and_of_commands_that_run_at_once(world):
    host = world.host(1)
    world.cleanup.enter_context(socket.create_server((host.address, 4307)))
    (host.dir / "stopped.conf").write_text(
        f"[node]\nid = 1\n[mysql]\nlisten = 0.0.0.0\n[raft]\ninitial_cluster = 1@{host.address}:4308\n"
    )
    neighbour = world.host(2)  # another directory on the same machine
    neighbour.address = host.address
    made = [world.background(where.init, name) for where, name in [(host, "a"), (host, "b"), (neighbour, "c")]]
    ports = {split(done.result()[which])[1] for done in made[:2] for which in ("member_address", "client_address")}
    assert len(ports) == 4 and not ports & {3307, 4307, 4308}
    assert not ports & {split(made[2].result()[which])[1] for which in ("member_address", "client_address")}
    host.refused("cannot_listen: 4308", "init", "--name", "d", "--address", f"{host.address}:4308")
    host.refused("usage", "init", "--name", "d", "--address", "192.0.2.1")


@pytest.mark.full
def test_a_joining_node_avoids_the_ports_of_outgoing_connections(world):
    last = int(Path("/proc/sys/net/ipv4/ip_local_port_range").read_text().split()[1])
    if last > 65000:
        pytest.skip("the kernel uses the highest ports for outgoing connections")
    invitation = world.host(1).init("shop", "--client-port", str(last - 1))
    assert split(world.host(2).join(invitation)["client_address"])[1] == last + 1


@pytest.mark.full
def test_nothing_of_somebody_else_is_touched(world):
    one, two = world.host(1), world.host(2)
    invitation = one.init("shop")
    two.init("shop")
    two.kill("shop", "watch")
    (two.dir / "draft.conf").write_text("[node]\nsite = a\n")
    (two.dir / "key").mkdir()
    (two.dir / "key/secret").write_text("of a person")
    before = files(two)

    two.refused("name_taken", *join_words(two, invitation))
    two.refused("name_taken", "init", "--name", "shop", "--address", one.address)
    for name, reason in [
        ("draft", "name_taken: draft.conf"),
        ("key", "name_taken: secret"),
        ("../x", "usage"),
        ("watch", "usage"),
    ]:
        two.refused(reason, *join_words(two, invitation), "--name", name)
        two.refused(reason, "init", "--name", name, "--address", two.address)
    two.refused("usage", *join_words(two, invitation), "--name", "other", "--site", "East")
    assert files(two) == before and uses_left(one, invitation) == 2
    assert two.join(invitation, "--name", "other")["member_address"] == f"{two.address}:4308"
    assert two.join(invitation, "--name", "twin")["name"] == "other"  # a machine has one node of a cluster


# ---- interruptions


@pytest.mark.full
def test_a_join_whose_answer_was_lost_is_repeated_without_a_second_use(world):
    one, two, stranger = map(world.host, (1, 2, 3))
    invitation = one.init("shop", "--uses", "1")
    tap = Wiretap(world, invitation["join_address"], lose_from=2)
    joining = world.start(*two.command(*join_words(two, invitation, tap.address)), log="join.log")
    wait_for(lambda: roles(one), {1: "voter", 2: "none yet"})
    assert invitation["token"] not in Path(f"/proc/{joining.pid}/cmdline").read_text()
    joining.kill()
    assert uses_left(one, invitation) == 0 and not (two.dir / "shop").exists()

    stranger.refused("token_refused", *join_words(two, invitation))  # has the token and the address, but not the claim
    (stranger.dir / "shop.pending").write_text((two.dir / "shop.pending").read_text())
    stranger.refused("token_refused", *join_words(stranger, invitation))  # a claim is good for one address
    assert two.init("neighbour")["member_address"] == f"{two.address}:4308"
    assert two.join(invitation)["node_id"] == 2 and roles(one) == {1: "voter", 2: "voter"}


@flavours(full=[MARIADB])
def test_joins_that_are_killed_do_not_stop_a_source_that_is_in_use(world):
    one = world.host(1)
    invitation = one.init("shop")
    source = world.server("source")
    source.add_user("follower")
    world.ledger.prepare(source)
    source.enable_semi_sync()
    one.holdfast(
        "source",
        "set",
        f"host={source.host}",
        f"port={source.port}",
        "user=follower",
        "password=-",
        "acknowledge=on",
        input=PASSWORD,
    )
    one.holdfast("source", "start")
    with world.load(source):
        for host in (world.host(2), world.host(3)):
            words = join_words(host, invitation)
            for path in ("shop.pending", "shop/secret", "shop.conf", "shop/pid", "shop/data/node"):
                joining = world.start(*host.command(*words), log="join.log")
                while joining.running and not (host.dir / path).exists():
                    time.sleep(0.0005)
                joining.kill()
                wait_until(lambda: host.kill("shop", "watch") or not has_processes(host))
                assert list(roles(one).values()).count("voter") == host.number - 1
                world.ledger.wait_commits()
            assert host.join(invitation)["node_id"] == host.number
        wait_until(lambda: one.json("status")["protected"])
        one.kill()
        world.ledger.wait_commits()
    assert uses_left(world.host(2), invitation) == 0


# ---- nobody else gets in


@pytest.mark.full
def test_a_wrong_expired_revoked_or_used_up_token_gets_nobody_in(world):
    one, two, stranger = map(world.host, (1, 2, 3))
    used = one.init("shop", "--uses", "1")
    two.join(used)
    revoked, gate = one.json("token", "create"), one.json("token", "create", "--for", "gate")
    expired = one.json("token", "create", "--expires", "1s")
    two.holdfast("token", "revoke", revoked["token_id"])
    wait_until(lambda: "expired" in [token["state"] for token in one.json("token", "list")])
    other_cluster = world.host(4).init("other")

    refused = ["0" * 32, secret(one)[:32], *(made["token"] for made in (other_cluster, revoked, expired, used, gate))]
    for token, reason in [*((token, "token_refused") for token in refused), (used["token_id"], "usage")]:
        for member in (one, two):
            stranger.refused(reason, *join_words(stranger, {"token": token}, f"{member.address}:4307"))
    assert not list(stranger.dir.glob("[!.]*")) and roles(one) == {1: "voter", 2: "voter"}
    # The id is public, and the right key opens the same door.
    assert b"shop" not in speak_tls(world, used["join_address"], f"guest-{used['token_id']}", bytes(32), request())
    assert b"shop" in speak_tls(world, used["join_address"], f"guest-{used['token_id']}", key_of(used), request())


@pytest.mark.full
def test_a_removed_member_cannot_repeat_its_use_of_a_token(world):
    one, two = world.host(1), world.host(2)
    invitation = one.init("shop")
    pending, claim = two.dir / "shop.pending", f"claim = {'ab' * 16}\n"
    for left in (1, 0):
        pending.write_text(claim)
        one.holdfast("member", "remove", str(two.join(invitation)["node_id"]))
        assert uses_left(one, invitation) == left
        two.kill()
        shutil.rmtree(two.dir / "shop")
        (two.dir / "shop.conf").unlink()
    pending.write_text(claim)
    two.refused("token_refused", *join_words(two, invitation))


@pytest.mark.full
def test_of_joins_that_race_at_different_members_only_one_gets_the_last_use(world):
    members = three_nodes(world)
    invitation = members[0].json("token", "create", "--uses", "1")
    racers = [world.host(number) for number in (4, 5, 6)]
    runs = [
        world.background(racer.holdfast, *join_words(racer, invitation, f"{member.address}:4307"), check=False)
        for racer, member in zip(racers, members)
    ]
    assert sorted(run.result().status for run in runs) == [0, 1, 1]
    assert sum((racer.dir / "shop/secret").exists() for racer in racers) == 1 and len(roles(members[0])) == 4


@pytest.mark.full
def test_without_a_majority_the_secret_stays_in_the_cluster(world):
    one, two, three = three_nodes(world)
    invitation = one.json("token", "create")
    two.pause()
    three.pause()
    late = world.host(4)
    assert late.holdfast(*join_words(late, invitation), "--timeout", "3", check=False).status > 0
    assert not (late.dir / "shop").exists()
    two.resume()
    three.resume()
    late.join(invitation)
    assert uses_left(one, invitation) == 1


@pytest.mark.full
def test_a_recording_of_a_join_gets_nobody_in(world):
    one, two = world.host(1), world.host(2)
    invitation = one.init("shop")
    tap = Wiretap(world, invitation["join_address"])
    two.holdfast(*join_words(two, invitation, tap.address))
    hidden = [
        secret(one).encode(),
        bytes.fromhex(secret(one)),
        invitation["token"].encode(),
        bytes.fromhex(invitation["token"]),
        key_of(invitation),
        b"shop",
        two.address.encode(),
    ]
    log = one.log_text("shop")
    assert log.count("a token was used") == 1

    for asked, answered in tap.recordings[:2]:
        assert not [word for word in hidden if word in b"".join(asked) + b"".join(answered)]
        assert KEY_SHARE in extensions_of(answered[0])  # so the token does not decrypt the recording later
        with socket.create_connection(split(invitation["join_address"]), 10) as replay:
            replay.sendall(asked[0])
            heard = replay.recv(65536)
            replay.sendall(b"".join(asked[1:]))
            with contextlib.suppress(ConnectionResetError):
                while data := replay.recv(65536):
                    heard += data
        assert len(heard) < len(answered[0]) + 100  # a handshake and an alert, but no answer
    assert one.log_text("shop").count("a token was used") == 1 and uses_left(one, invitation) == 1

    with socket.create_server(("127.0.0.1", world.port())) as impostor:  # answers in the member's place

        def answer_from_the_recording():
            while True:
                client = impostor.accept()[0]
                client.recv(65536)
                client.sendall(b"".join(tap.recordings[0][1]))

        world.background(answer_from_the_recording)
        three = world.host(3)
        three.refused("token_refused", *join_words(three, invitation, f"127.0.0.1:{impostor.getsockname()[1]}"))


@pytest.mark.full
def test_a_session_with_a_token_can_only_redeem_it(world):
    one = world.host(1)
    invitation = one.init("shop")
    door = (world, invitation["join_address"], f"guest-{invitation['token_id']}", key_of(invitation))
    assert b"shop" in speak_tls(*door, request(), "-sess_out", world.dir / "ticket")
    assert not (world.dir / "ticket").exists()  # with a ticket, the next session would count as a member's
    assert b"invalid address" in speak_tls(*door, request(uses=True, address=b"a:1' AS STANDBY #"))
    assert b"invalid" in speak_tls(*door, request(uses=True))
    assert speak_tls(*door, request(kind=7)) == speak_tls(*door, b"\xff" * 100) == b""
    assert roles(one) == {1: "voter"} and uses_left(one, invitation) == 2


@pytest.mark.full
def test_members_with_certificates_refuse_tokens_for_nodes(world):
    certificate, key = world.certificate("member")
    cluster = world.cluster(
        config={"raft": {"ssl_ca": certificate, "ssl_cert": certificate, "ssl_key": key, "ssl_name": "member"}}
    )
    cluster.refused("invalid_argument: member add", "token", "create")
    gate = cluster.json("token", "create", "--for", "gate")
    door = (world, gate["join_address"], f"guest-{gate['token_id']}", key_of(gate), request(kind=1))
    assert b"holdfast" in speak_tls(*door, "-ciphersuites", "TLS_AES_128_GCM_SHA256")
    assert speak_tls(*door, "-tls1_2", "-cipher", "PSK-AES128-GCM-SHA256") == b""  # it has no key exchange


@pytest.mark.full
def test_a_replaced_node_keeps_its_id_although_the_nodes_share_an_address(world):
    hosts = [world.host(number) for number in (1, 2, 3, 4)]
    first, second, third, new = hosts
    for host in hosts:
        host.address = first.address
    invitation = first.init("shop")
    second.join(invitation)
    third.join(invitation)
    first.kill()
    wait_until(lambda: second.holdfast("member", "replace", "1", "--no-wait", check=False).status == 0)
    address = next(member["address"] for member in second.json("member", "list") if member["id"] == 2)
    new.join({**second.json("token", "create"), "join_address": address})
    assert roles(new) == {1: "voter", 2: "voter", 3: "voter"}


@pytest.mark.full
def test_a_repeated_init_without_a_majority_says_to_start_the_other_nodes(world):
    first, *_ = hosts = three_nodes(world)
    for host in hosts:
        host.kill()
    first.refused("timeout", "init", "--name", "shop", "--address", first.address, "--wait", "6")
