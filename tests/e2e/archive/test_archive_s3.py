"""tools/backup/archive against a real S3 service, through a proxy that makes trouble. The files are made up."""

import json
import re
import ssl
import time

import pytest

from harness import SOURCES, limit
from harness.programs import built

MIB = 1 << 20


@pytest.fixture
def s3(world):
    return world.s3()


def call(s3, *words, url=None, **env):
    """Returns the outcome of one call of tools/backup/archive, such as "OK" or "NOTFOUND". s3.said has the message."""
    s3.proxy.requests.clear()
    env = {"CREDENTIALS_FILE": str(s3.credentials), **{name: str(value) for name, value in env.items()}}
    result = s3.world.run(built("tests/e2e/archive_call"), url or s3.url, *words, env=env)
    assert not any(secret in result.text for secret in s3.secrets)
    outcome, s3.said = result.out.split(" ", 1)
    return outcome


def test_a_segment_takes_one_request_and_a_frame_two_small_ones(s3):
    assert call(s3, "files", 1, 1, 9 * MIB) == "OK"
    assert [request.key.rsplit("/")[-1] for request in s3.proxy.seen("PUT")] == [
        "0000000000000-0000008388608.zst",
        "0000008388608-0000009437184.zst",
        "index",
        "0000000001-bin.000001.zst",
    ]
    assert not s3.proxy.seen("LIST")

    assert call(s3, "frames", 1, 9 * MIB, 0, 8 * MIB) == "OK"
    [whole] = s3.proxy.requests
    assert call(s3, "frames", 1, 9 * MIB, 3 * MIB, MIB) == "OK"
    assert len(s3.proxy.requests) == 2 and sum(request.received for request in s3.proxy.requests) < whole.received / 6

    assert call(s3, "expire", 1, 1) == "OK"
    assert not s3.proxy.seen("LIST") and not s3.keys()


@pytest.mark.full
def test_trouble_that_passes_is_not_noticed(s3):
    proxy = s3.proxy
    troubles = [proxy.fail, proxy.cut, proxy.lose_answer, proxy.truncate]
    for number, (trouble, method) in enumerate([(t, m) for t in troubles for m in ("PROBE", "PUT", "GET")], 1):
        rule = trouble(method, times=2)
        assert call(s3, "files", number, number, 5000) == "OK"
        assert rule.hits == 2
    for after in range(2):  # the tail of the object, and the frame
        assert call(s3, "files", 20, 20, 3 * MIB) == "OK"
        rule = proxy.wrong_bytes(after=after, times=2)
        assert call(s3, "frames", 20, 3 * MIB, MIB, MIB) == "OK"
        assert rule.hits
        proxy.mend()
    proxy.fail("PUT", status=501, code="NotImplemented", times=1)
    proxy.fail("PUT", status=409, code="ConditionalRequestConflict", after=1, times=1)
    assert call(s3, "files", 21, 21, 5000) == "OK"


def test_nothing_is_overwritten_although_the_service_ignores_the_condition(s3):
    s3.proxy.ignore_header("If-None-Match")
    assert call(s3, "files", 1, 1, 5000) == "OK"
    before = {key: s3.read(key) for key in s3.keys()}
    assert call(s3, "files", 1, 1, 5000) == "OK"
    assert not s3.proxy.seen("PUT")
    assert call(s3, "files", 1, 1, 6000) == "CONTRADICTION"
    assert {key: s3.read(key) for key in before} == before


@pytest.mark.full
def test_an_object_that_appears_after_the_probe_is_not_overwritten(s3):
    s3.proxy.call(lambda request: s3.write(request.key, b"first"), "PUT")
    assert call(s3, "files", 1, 1, 5000) == "CORRUPT"
    assert [s3.read(key) for key in s3.keys()] == [b"first"]


@pytest.mark.full
def test_a_lying_network_is_told_from_a_bad_object(s3):
    s3.proxy.wrong_bytes(times=2)
    assert call(s3, "files", 1, 1, 5000) == "OK"
    s3.proxy.wrong_bytes()
    assert call(s3, "files", 2, 2, 5000) == "IO"
    s3.proxy.mend()
    assert call(s3, "files", 2, 2, 5000) == "OK"

    s3.proxy.call(lambda request: s3.write(request.key, s3.read(request.key)[1:]), "PUT", answered=True)
    assert call(s3, "files", 3, 3, 5000) == "CORRUPT"
    s3.proxy.call(lambda request: s3.delete(request.key), "PUT", answered=True)
    assert call(s3, "files", 4, 4, 5000) == "IO"


@pytest.mark.full
def test_a_range_that_is_ignored_or_cut_is_an_error(s3):
    assert call(s3, "files", 1, 1, 3 * MIB) == "OK"
    for after in range(2):
        s3.proxy.ignore_header("Range", after=after)
        assert call(s3, "frames", 1, 3 * MIB, MIB, MIB) == "UNSUPPORTED"
        s3.proxy.mend()
    s3.proxy.change_status(200)  # as rclone does
    assert call(s3, "frames", 1, 3 * MIB, MIB, MIB) == "OK"
    s3.proxy.truncate()
    assert call(s3, "frames", 1, 3 * MIB, MIB, MIB) == "RESET"
    s3.proxy.mend()
    s3.proxy.fail(status=206, headers={"Content-Range": "bytes 0-64/100000"})
    assert call(s3, "frames", 1, 3 * MIB, MIB, MIB) == "IO" and "range" in s3.said


@pytest.mark.full
def test_only_a_missing_object_is_called_missing(s3):
    read = ("frames", 1, 5000, 0, 5000)
    assert call(s3, *read) == "NOTFOUND"
    assert call(s3, *read, url=s3.url.replace("//backups", "//other")) == "IO" and "bucket other" in s3.said
    assert call(s3, "expire", 1, 1, url=s3.url.replace("//backups", "//other")) == "IO"
    wrong = s3.world.file("wrong", s3.credentials.read_text().replace("s3cret", "secret"))
    assert call(s3, *read, CREDENTIALS_FILE=wrong) == "DENIED"
    s3.proxy.fail(status=404, code="", message=f"we quote {s3.secrets[0]}")
    assert call(s3, *read) == "IO"
    s3.kill()
    assert call(s3, *read, url=s3.direct_url) == "REFUSED"
    s3.start()
    assert call(s3, *read, url=s3.direct_url) == "NOTFOUND"


@pytest.mark.full
def test_a_stall_ends_and_a_limited_rate_is_no_stall(s3):
    s3.proxy.stall("PUT")
    began = time.monotonic()
    assert call(s3, "files", 1, 1, 5000, url=s3.url + "&timeout=1") == "TIMEOUT"
    assert time.monotonic() - began < limit(6)
    s3.proxy.mend()

    began = time.monotonic()
    assert call(s3, "piece", 2, 0, 200000, url=s3.url + "&timeout=1", RATE=5000) == "OK"
    [put] = s3.proxy.seen("PUT")
    assert time.monotonic() - began > put.sent / 5000 - 0.2 > 2


@pytest.mark.full
def test_credentials_come_from_the_environment_or_a_profile_and_may_be_renewed(s3):
    assert call(s3, "files", 1, 1, 5000, CREDENTIALS_FILE="", **s3.env) == "OK"

    profile = "[role]\r\n" + s3.temporary_credentials().replace("\n", "\r\n")
    file = s3.world.file("several", f"# comment\n[default]\naws_access_key_id=a\naws_secret_access_key=b\n{profile}")
    assert call(s3, "files", 2, 2, 5000, CREDENTIALS_FILE=file, url=s3.url + "&profile=role") == "OK"

    s3.proxy.fail(times=1)
    s3.proxy.call(lambda _: file.write_text(s3.credentials.read_text()))
    assert call(s3, "files", 3, 3, 5000, CREDENTIALS_FILE=file) == "OK"


@pytest.mark.full
def test_the_region_is_learned_unless_the_url_names_one(s3):
    moved = dict(status=301, code="PermanentRedirect", headers={"x-amz-bucket-region": "eu-west-1"}, times=1)
    s3.proxy.fail(**moved)
    assert call(s3, "files", 1, 1, 5000) == "OK"
    s3.proxy.fail(**moved)
    assert call(s3, "files", 1, 1, 5000, url=s3.url + "&region=us-east-2") == "IO" and "region=eu-west-1" in s3.said


def test_the_certificate_of_the_service_is_verified(world, s3):
    certificate, key = world.certificate("localhost")
    s3.proxy.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    s3.proxy.tls.load_cert_chain(certificate, key)
    url = s3.url.replace("http://127.0.0.1", "https://localhost")
    assert call(s3, "files", 1, 1, 5000, url=url) == "TLS"
    assert call(s3, "files", 1, 1, 5000, url=url.replace("localhost", "127.0.0.1"), CA_FILE=certificate) == "TLS"
    assert call(s3, "files", 1, 1, 5000, url=url, CA_FILE=certificate) == "OK"


@pytest.mark.full
def test_the_printed_permissions_are_enough_and_all_needed(world, s3):
    policy = re.search(r'^    \{"Version".*?\]\}$(?=\n\n)', (SOURCES / "docs/backups.md").read_text(), re.M | re.S)[0]

    def account(*without):
        limited = json.loads(policy)
        for statement in limited["Statement"]:
            statement["Action"] = [action for action in statement["Action"] if action not in without]
        limited["Statement"] = [statement for statement in limited["Statement"] if statement["Action"]]
        return world.file("limited", s3.temporary_credentials(json.dumps(limited)))

    def all_calls(credentials):
        return {call(s3, *words, CREDENTIALS_FILE=credentials) for words in (("piece", 1, 0, 9), ("close", 1, 5000))}

    assert all_calls(account()) == {"OK"}
    world.run(
        built("holdfast"), "archive", "verify", s3.url, "--credentials-file", account("s3:PutObject", "s3:DeleteObject")
    )
    for action in re.findall(r'"(s3:\w+)"', policy):
        for key in s3.keys():
            s3.delete(key)
        assert "DENIED" in all_calls(account(action))
