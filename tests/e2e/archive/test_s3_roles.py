"""S3 without fixed keys. A stand-in for the three services of AWS hands out temporary credentials of MinIO."""

import datetime
import http.server
import json
import threading
import time
import urllib.parse

import pytest

from harness import MARIADB, flavours, limit, wait_until
from harness.s3 import Listener

from .test_archive_s3 import call

ROLES = "/latest/meta-data/iam/security-credentials/"
ARN = "arn:aws:iam::1:role/backup"


class Cloud:
    """`asked` lists the requested paths. `planted` replaces answers: {path: (status, body)}."""

    def __init__(self, world):
        self.s3, self.asked, self.planted, self.life, self.tls = world.s3(), [], {}, 3600, None
        self.keys = [line.split("=", 1)[1] for line in self.s3.temporary_credentials().splitlines()]
        self.token_file = world.file("token", "identity+token=\n")
        self.s3.secrets.append("identity+token")
        port = world.port()
        server = Listener(("127.0.0.1", port), Handler)
        server.proxy = self
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        world.cleanup.callback(server.server_close)
        world.cleanup.callback(server.shutdown)
        url = f"http://127.0.0.1:{port}"
        self.instance = {"AWS_EC2_METADATA_DISABLED": "", "AWS_EC2_METADATA_SERVICE_ENDPOINT": url}
        self.container = {
            "AWS_CONTAINER_CREDENTIALS_FULL_URI": url + "/agent",
            "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": self.token_file,
        }
        self.web = {
            "AWS_ENDPOINT_URL_STS": url + "/sts",
            "AWS_ROLE_ARN": ARN,
            "AWS_WEB_IDENTITY_TOKEN_FILE": self.token_file,
        }

    def answer(self, method, path, headers, form):
        self.asked.append(path)
        if path in self.planted:
            return self.planted[path]
        token = self.token_file.read_text().strip()
        self.expires = time.time() + self.life
        expires = datetime.datetime.fromtimestamp(self.expires, datetime.UTC).isoformat()
        fields = dict(
            zip(["AccessKeyId", "SecretAccessKey", "SessionToken" if form else "Token"], self.keys),
            Expiration=expires if path == "/agent" else expires[:19] + "Z",
        )
        as_json = json.dumps(fields, indent=1, separators=(",", " : ")).replace("/", r"\/").replace(".", r"\u002e")
        if (method, path) == ("PUT", "/latest/api/token") and headers["X-aws-ec2-metadata-token-ttl-seconds"]:
            return 200, "session=="
        if headers["X-aws-ec2-metadata-token"] == "session==":
            return 200, {ROLES: "db-host", ROLES + "db-host": as_json}[path]
        if path == "/agent" and headers["Authorization"] == token:
            return 200, as_json
        if form == dict(
            Action="AssumeRoleWithWebIdentity",
            Version="2011-06-15",
            RoleArn=ARN,
            RoleSessionName="holdfast",
            WebIdentityToken=token,
        ):
            return 200, "".join(f"<{name}>{value}</{name}>" for name, value in fields.items())
        return 401, ""

    def upload(self, env):
        self.asked.clear()
        return call(self.s3, "files", 1, 1, 5000, **{"CREDENTIALS_FILE": "", **env})


class Handler(http.server.BaseHTTPRequestHandler):
    def log_message(self, *arguments):
        pass

    def reply(self):
        form = dict(urllib.parse.parse_qsl(self.rfile.read(int(self.headers["content-length"] or 0)).decode()))
        status, body = self.server.proxy.answer(self.command, self.path, self.headers, form)
        self.send_response(status)
        self.send_header("Location", "/elsewhere")
        self.end_headers()
        self.wfile.write(body.encode())

    do_GET = do_PUT = do_POST = reply


@pytest.fixture
def cloud(world):
    return Cloud(world)


def test_each_source_of_credentials_precedes_the_later_ones(world, cloud):
    wrong = world.file("wrong", "[default]\naws_access_key_id=unknown\naws_secret_access_key=unknown\n")
    env = {}
    for more, asked in [
        (cloud.instance, ["/latest/api/token", ROLES, ROLES + "db-host"]),
        (cloud.container, ["/agent"]),
        (cloud.web, ["/sts"]),
        ({"AWS_SHARED_CREDENTIALS_FILE": cloud.s3.credentials}, []),
        ({"AWS_SHARED_CREDENTIALS_FILE": wrong, **cloud.s3.env}, []),
        ({"AWS_SECRET_ACCESS_KEY": "wrong", "CREDENTIALS_FILE": cloud.s3.credentials}, []),
    ]:
        env |= more
        assert (cloud.upload(env), cloud.asked) == ("OK", asked), cloud.s3.said

    cloud.planted["/sts"] = 403, "<Code>AccessDenied</Code><Message>identity+token=</Message>"
    assert cloud.upload(cloud.instance | cloud.web) == "IO" and "AccessDenied" in cloud.s3.said
    assert cloud.asked == ["/sts"]
    for mistake in {"AWS_PROFILE": "misspelt"}, {"AWS_ACCESS_KEY_ID": "alone"}:
        assert cloud.upload(cloud.instance | mistake) == "INVALID" and not cloud.asked


@pytest.mark.full
def test_credentials_are_renewed_early_and_kept_while_renewal_fails(cloud):
    def at_first_request(change, seconds_left):
        def wait(_):
            change()
            time.sleep(max(0, cloud.expires - seconds_left - time.time()))

        cloud.s3.proxy.call(wait)
        cloud.s3.proxy.fail(times=1)
        cloud.planted.clear()

    def rotate():
        cloud.keys = good
        cloud.token_file.write_text("next")

    def break_agent():
        cloud.planted["/agent"] = 500, ""

    cloud.life = min(limit(8), 16)  # the delayed request must not time out, or its retry precedes the renewal
    good, cloud.keys = cloud.keys, ["revoked"] * 3
    at_first_request(rotate, cloud.life * 3 / 8)
    assert cloud.upload(cloud.container) == "OK"

    at_first_request(break_agent, cloud.life * 3 / 8)
    assert cloud.upload(cloud.container) == "OK" and 1 < len(cloud.asked) < len(cloud.s3.proxy.requests)

    cloud.life = 2
    at_first_request(break_agent, -1)
    assert cloud.upload(cloud.container) == "IO" and "container's agent: HTTP status 500" in cloud.s3.said


@pytest.mark.full
def test_hostile_answers_and_missing_services_are_reported(world, cloud):
    injected = json.dumps(
        dict(AccessKeyId="a", SecretAccessKey="b", Token="c\r\nx:y", Expiration="2099-01-01T00:00:00Z")
    )
    for path, answer, message in [
        ("/latest/api/token", (200, "a\r\nx:y"), "invalid session token"),
        ("/latest/api/token", (307, ""), "HTTP status 307"),
        (ROLES, (404, ""), "cannot find the role"),
        (ROLES, (200, "../../user-data"), "invalid role name"),
        (ROLES + "db-host", (200, " " * 70000), "too large"),
        (ROLES + "db-host", (200, injected.replace(r"\r\n", r"\u000a")), "invalid answer"),
    ]:
        cloud.planted = {path: answer}
        assert cloud.upload(cloud.instance) == "IO" and message in cloud.s3.said
        assert cloud.asked[-1] == path and not cloud.s3.proxy.requests

    assert cloud.upload({"AWS_CONTAINER_CREDENTIALS_FULL_URI": "http://127.0.0.1:80@agent.invalid/"}) == "INVALID"
    closed = f"http://127.0.0.1:{world.port()}"
    assert cloud.upload(cloud.instance | {"AWS_EC2_METADATA_SERVICE_ENDPOINT": closed}) == "IO"
    assert "credentials for S3 are missing; give --credentials-file" in cloud.s3.said

    cloud.planted.clear()
    assert cloud.upload(cloud.instance | {"http_proxy": closed, "no_proxy": "other", "NO_PROXY": ""}) == "REFUSED"
    assert len(cloud.asked) == 3  # only S3 is reached through the proxy


@flavours(full=MARIADB)
def test_a_cluster_archives_with_a_role(world, cloud):
    world.env |= {name: str(value) for name, value in cloud.web.items()}
    cluster = world.cluster(1)
    source = world.followed_source(cluster)
    cluster.holdfast("archive", "set", cloud.s3.url)
    source.sql("FLUSH BINARY LOGS")
    wait_until(lambda: cloud.s3.keys("/segments/"))
