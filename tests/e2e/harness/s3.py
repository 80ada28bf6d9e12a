"""A real S3 service (MinIO) with one bucket, and a proxy in front of it that makes trouble on request.

    s3 = world.s3()
    cluster.holdfast("archive", "set", s3.url, *s3.options)
    s3.proxy.lose_answer("PUT", "/segments/", times=1)

s3.url leads through the proxy, and s3.direct_url does not. The helpers for objects do not use the proxy. Their keys,
and those in the proxy's log, are relative to the URL.
"""

import contextlib
import hashlib
import hmac
import http.client
import http.server
import math
import random
import socket
import threading
import time
import urllib.parse
from dataclasses import dataclass
from xml.etree import ElementTree

from .programs import need
from .timing import wait_until

BUCKET, PREFIX = "backups", "binlog"
ACCESS_KEY, SECRET_KEY = "HOLDFASTTESTKEY", "s3cret/of+the-test-bucket"


class S3:
    def __init__(self, world, name="s3", host="127.0.0.1"):
        """The proxy listens on `host`; MinIO itself always on loopback."""
        self.world, self.name, self.port = world, name, world.port()
        self.program = need("minio") / "bin/minio"
        self.secrets = [ACCESS_KEY, SECRET_KEY]
        self.env = {"AWS_ACCESS_KEY_ID": ACCESS_KEY, "AWS_SECRET_ACCESS_KEY": SECRET_KEY}
        self.credentials = world.file(
            f"{name}.credentials",
            f"[default]\naws_access_key_id = {ACCESS_KEY}\naws_secret_access_key = {SECRET_KEY}\n",
        )
        self.options = ["--credentials-file", self.credentials]
        self.proxy = Proxy(world, host, self.port)
        self.url = f"s3://{BUCKET}/{PREFIX}?endpoint=http://{host}:{self.proxy.port}"
        self.direct_url = f"s3://{BUCKET}/{PREFIX}?endpoint=http://127.0.0.1:{self.port}"
        self.start()
        self.request("PUT", f"/{BUCKET}")

    def start(self):
        home = self.world.dir / self.name
        self.process = self.world.start(
            self.program,
            "server",
            "--quiet",
            "--address",
            f"127.0.0.1:{self.port}",
            "--certs-dir",
            home / "certs",
            home / "data",
            log=f"{self.name}.log",
            env={
                "MINIO_ROOT_USER": ACCESS_KEY,
                "MINIO_ROOT_PASSWORD": SECRET_KEY,
                "MINIO_UPDATE": "off",
                "MINIO_BROWSER": "off",
            },
        )
        wait_until(self.answers)

    def answers(self):
        with contextlib.suppress(OSError, AssertionError):
            return self.request("GET", "/")

    def kill(self):
        self.world.note(f"{self.name} is killed")
        self.process.kill()

    def temporary_credentials(self, policy=None):
        """Returns the lines of a credentials file with a session token. `policy` limits what they may do."""
        form = {"Action": "AssumeRole", "Version": "2011-06-15", **({"Policy": policy} if policy else {})}
        answer = ElementTree.fromstring(
            wait_until(  # MinIO serves buckets before it can answer this
                lambda: self.request(
                    "POST",
                    "/",
                    body=urllib.parse.urlencode(form).encode(),
                    service="sts",
                    headers={"content-type": "application/x-www-form-urlencoded"},
                )
            )
        )
        values = [answer.findtext(f".//{{*}}{name}") for name in ("AccessKeyId", "SecretAccessKey", "SessionToken")]
        self.secrets += values
        return "aws_access_key_id={}\naws_secret_access_key={}\naws_session_token={}\n".format(*values)

    # ---- objects

    def sizes(self, folder=""):
        """Returns {key: size} of the objects whose keys begin with `folder`."""
        found, more = {}, {}
        while True:
            page = ElementTree.fromstring(
                self.request("GET", f"/{BUCKET}", {"list-type": "2", "prefix": f"{PREFIX}/{folder}", **more})
            )
            for item in page.iterfind("{*}Contents"):
                found[item.findtext("{*}Key")[len(PREFIX) + 1 :]] = int(item.findtext("{*}Size"))
            if page.findtext("{*}IsTruncated") != "true":
                return found
            more = {"continuation-token": page.findtext("{*}NextContinuationToken")}

    def keys(self, part=""):
        """Returns the sorted keys that contain `part`, such as "/pieces/"."""
        return sorted(key for key in self.sizes() if part in key)

    def read(self, key):
        return self.request("GET", f"/{BUCKET}/{PREFIX}/{key}")

    def write(self, key, data):
        self.request("PUT", f"/{BUCKET}/{PREFIX}/{key}", body=data)

    def delete(self, key):
        self.request("DELETE", f"/{BUCKET}/{PREFIX}/{key}")

    def request(self, method, path, query=None, body=b"", service="s3", headers=None):
        """Sends a signed request, which has to succeed. Returns the body of the answer."""
        moment, payload = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime()), hashlib.sha256(body).hexdigest()
        query = urllib.parse.urlencode(sorted((query or {}).items()), quote_via=urllib.parse.quote)
        signed = {"host": f"127.0.0.1:{self.port}", "x-amz-content-sha256": payload, "x-amz-date": moment}
        names, scope = ";".join(signed), [moment[:8], "us-east-1", service, "aws4_request"]
        text = "\n".join(
            [method, path, query, *(f"{name}:{value}" for name, value in signed.items()), "", names, payload]
        )
        key = f"AWS4{SECRET_KEY}".encode()
        for step in [
            *scope,
            f"AWS4-HMAC-SHA256\n{moment}\n{'/'.join(scope)}\n{hashlib.sha256(text.encode()).hexdigest()}",
        ]:
            key = hmac.digest(key, step.encode(), "sha256")
        signed["authorization"] = (
            f"AWS4-HMAC-SHA256 Credential={ACCESS_KEY}/{'/'.join(scope)}, SignedHeaders={names}, Signature={key.hex()}"
        )
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)) as connection:
            connection.request(method, path + ("?" + query if query else ""), body, {**signed, **(headers or {})})
            answer = connection.getresponse()
            data = answer.read()
        assert answer.status < 300, f"{method} {path}: {answer.status} {data}"
        return data


@dataclass
class Request:
    """One line of the proxy's log."""

    method: str  # GET, PUT, DELETE; LIST for a listing; PROBE for the GET of one byte that comes before each PUT
    key: str  # of a listing: its folder
    range: str  # the header, or ""
    sent: int  # bytes of the request's body
    status: int = 0  # MinIO's; 0: it has not answered
    received: int = 0  # bytes of its answer


@dataclass
class Rule:
    kind: str
    method: str
    part: str
    times: float
    after: int
    value: object
    hits: int = 0  # how often it has acted


class Proxy:
    """Each kind of trouble takes the same arguments, and returns its Rule:

    method, part   it concerns the requests with this method (see Request) whose keys contain `part`; default: all
    after, times   it lets `after` of them pass, and then acts on `times` of them; default: on all, until mend()
    """

    def __init__(self, world, host, service_port):
        self.world, self.service_port, self.port = world, service_port, world.port()
        self.requests, self.rules, self.lock = [], [], threading.Lock()
        self.tls = None  # an ssl.SSLContext: new connections use it
        self.server = Listener((host, self.port), Connection)
        self.server.proxy = self
        threading.Thread(target=self.server.serve_forever, args=(0.05,), daemon=True).start()
        world.cleanup.callback(self.close)

    def close(self):
        self.rules = []
        self.server.shutdown()
        self.server.server_close()

    def add(self, kind, value, method="", part="", times=math.inf, after=0):
        self.world.note("the S3 proxy will", kind, method, part)
        rule = Rule(kind, method, part, times, after, value)
        self.rules = [*self.rules, rule]
        return rule

    def mend(self):
        self.world.note("the S3 proxy is mended")
        self.rules = []

    def fail(self, *which, status=503, code="SlowDown", message="planted", headers=None, **when):
        """Answers with an error. MinIO does not get the request."""
        body = f"<Error><Code>{code}</Code><Message>{message}</Message></Error>".encode()
        return self.add("fail", (status, headers or {}, body), *which, **when)

    def cut(self, *which, **when):
        """Closes the connection. MinIO does not get the request."""
        return self.add("cut", None, *which, **when)

    def stall(self, *which, **when):
        """Holds the request until mend(). MinIO then gets it, even if the client has given up."""
        return self.add("stall", None, *which, **when)

    def lose_answer(self, *which, **when):
        """MinIO carries the request out, and the connection is closed without an answer."""
        return self.add("lose the answer", None, *which, **when)

    def truncate(self, *which, **when):
        """Closes the connection after half of the answer's body."""
        return self.add("truncate", None, *which, **when)

    def wrong_bytes(self, method="GET", *which, **when):
        """Changes a random byte in the body of a successful answer."""
        return self.add("change a byte", None, method, *which, **when)

    def change_status(self, status, *which, **when):
        """MinIO's answer gets this status."""
        return self.add("change the status", status, *which, **when)

    def ignore_header(self, name, *which, **when):
        """MinIO does not get this header: "If-None-Match" or "Range"."""
        return self.add("ignore a header", name.lower(), *which, **when)

    def call(self, function, *which, answered=False, times=1, **when):
        """Calls function(request) before MinIO gets it; with `answered`, before the client gets MinIO's answer."""
        return self.add("call when answered" if answered else "call", function, *which, times=times, **when)

    def seen(self, method="", part=""):
        return [request for request in self.requests if method in ("", request.method) and part in request.key]

    def admit(self, request):
        """Logs a request, and returns the rules that act on it."""
        acting = []
        with self.lock:
            self.requests.append(request)
            for rule in self.rules:
                if rule.method in ("", request.method) and rule.part in request.key:
                    rule.after -= 1
                    if rule.after < 0 and rule.hits < rule.times:
                        rule.hits += 1
                        acting.append(rule)
        return acting


class Listener(http.server.ThreadingHTTPServer):
    request_queue_size = 128

    def server_bind(self):
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self.socket.bind(self.server_address)  # without the inherited look-up of the host's name

    def get_request(self):
        connection, address = super().get_request()
        return self.proxy.tls.wrap_socket(connection, server_side=True) if self.proxy.tls else connection, address


class Connection(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *arguments):
        pass

    def handle(self):
        self.service = http.client.HTTPConnection("127.0.0.1", self.server.proxy.service_port, timeout=60)
        with contextlib.closing(self.service), contextlib.suppress(OSError, http.client.HTTPException):
            super().handle()

    def describe(self, body):
        url, wanted = urllib.parse.urlsplit(self.path), self.headers.get("range", "")
        if "list-type" in url.query:
            folder = urllib.parse.parse_qs(url.query).get("prefix", [""])[0]
            return Request("LIST", folder.removeprefix(f"{PREFIX}/"), "", 0)
        method = "PROBE" if wanted == "bytes=0-0" else self.command
        return Request(method, url.path.removeprefix(f"/{BUCKET}/{PREFIX}/"), wanted, len(body))

    def forward(self):
        proxy, length = self.server.proxy, int(self.headers.get("content-length", 0))
        body = self.rfile.read(length)
        if len(body) < length:
            raise ConnectionResetError
        request = self.describe(body)
        rules = proxy.admit(request)

        def values(kind):
            return [rule.value for rule in rules if rule.kind == kind]

        for function in values("call"):
            function(request)
        while any(rule.kind == "stall" and rule is other for rule in rules for other in proxy.rules):
            time.sleep(0.05)
        if values("cut"):
            raise ConnectionResetError
        if values("fail"):
            return self.answer(*values("fail")[0])

        headers = {name: value for name, value in self.headers.items() if name.lower() not in values("ignore a header")}
        self.service.request(self.command, self.path, body or None, headers)
        answer = self.service.getresponse()
        data = answer.read()
        request.status, request.received = answer.status, len(data)

        for function in values("call when answered"):
            function(request)
        if values("lose the answer"):
            raise ConnectionResetError
        if values("change a byte") and data and answer.status < 300:
            data = bytearray(data)
            data[random.randrange(len(data))] ^= random.randrange(1, 256)
        [status, *_] = *values("change the status"), answer.status
        self.answer(status, dict(answer.getheaders()), data, whole=not values("truncate"))

    def answer(self, status, headers, data, whole=True):
        self.send_response_only(status)
        for name, value in headers.items():
            if name.lower() not in ("content-length", "transfer-encoding"):
                self.send_header(name, value)
        self.send_header("Content-Length", len(data))
        self.end_headers()
        self.wfile.write(data if whole else data[: len(data) // 2])
        self.close_connection |= not whole

    do_GET = do_PUT = do_DELETE = forward
