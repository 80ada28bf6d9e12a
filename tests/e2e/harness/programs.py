"""Where the programs are: ours, the servers, and those of third parties."""
import fcntl
import functools
import hashlib
import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

E2E = Path(__file__).resolve().parent.parent
SOURCES = E2E.parent.parent
BUILD = Path(os.environ.get("BUILD", ".")).resolve()


def built(name):
    if not os.access(BUILD / name, os.X_OK):
        pytest.fail(f"{BUILD / name} is missing: run make, and run the tests in the build directory "
                    "or with BUILD=DIR", pytrace=False)
    return BUILD / name


def configured(variable):
    """Returns what configure has chosen for this build, such as CC."""
    return re.search(rf"(?m)^{variable} = (.*)", (BUILD / "config.mak").read_text())[1]


@functools.cache
def fetch(name):
    """Returns the directory in the cache, or None and the reason."""
    for arguments in ([name], ["--path", name]):
        done = subprocess.run([E2E / "servers/fetch", *arguments], capture_output=True, text=True)
        if done.returncode:
            assert done.returncode == 3, done.stderr
            return None, done.stderr.strip()
    return Path(done.stdout.strip()), None


def need(name):
    """Returns the directory of a server or program that servers/fetch knows, or skips the test.

    Where CI is set, the test fails instead, unless the server only comes through a missing micromamba.
    """
    home, reason = fetch(name)
    if home:
        return home
    optional = name.startswith(("mysql-5", "mysql-8", "minio", "kubernetes", "java")) and not shutil.which("micromamba")
    if os.environ.get("CI") and not optional:
        pytest.fail(reason, pytrace=False)
    pytest.skip(reason)


def need_program(name, *trial):
    """Skips the test unless this program of the machine is there, and succeeds with the arguments `trial`."""
    if not shutil.which(name):
        pytest.skip(f"{name} is not installed")
    if trial:
        done = subprocess.run([name, *trial], stdin=subprocess.DEVNULL, capture_output=True, text=True)
        if done.returncode:
            pytest.skip(f"{name} cannot run here: {done.stderr.strip()[:200]}")


def servers_cache():
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "holdfast/servers"
    return Path(os.environ.get("HOLDFAST_SERVERS") or cache)


def clients_cache():
    """The directory beside the servers in which connectors are kept."""
    return servers_cache() / "clients"


def need_npm(package):
    """Installs NAME@VERSION beside the servers, or skips the test. Returns the environment in which node finds it."""
    need_program("node", "--version")
    need_program("npm")
    home = install_once(package.rpartition("@")[0].rpartition("/")[2], package, lambda home: [
        "npm", "install", "--silent", "--no-audit", "--no-fund", "--prefix", home, package])
    return {"NODE_PATH": str(home / "node_modules")}


def install_once(name, key, install):
    """Returns a directory in the cache that `install(directory)` has filled, or skips the test if that command
    fails. `key` is whatever decides the content.
    """
    home = clients_cache() / f"{name}-{hashlib.sha256(repr(key).encode()).hexdigest()[:12]}"
    home.mkdir(parents=True, exist_ok=True)
    with open(home / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (home / "complete").exists():
            done = subprocess.run(install(home), cwd=home, stdin=subprocess.DEVNULL, text=True,
                                  stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
            if done.returncode:
                pytest.skip(f"{name} cannot be installed here: {done.stdout.strip()[:300]}")
            (home / "complete").touch()
    return home


def need_maven(name, *artifacts):
    """Installs GROUP:ARTIFACT:VERSION with all dependencies, or skips the test. Returns their class path."""
    need_program("java", "--describe-module", "jdk.compiler")
    need_program("mvn")

    def install(home):
        dependencies = "".join("<dependency><groupId>{}</groupId><artifactId>{}</artifactId><version>{}</version>"
                               "</dependency>".format(*artifact.split(":")) for artifact in artifacts)
        (home / "pom.xml").write_text(
            f"<project><modelVersion>4.0.0</modelVersion><groupId>test</groupId><artifactId>{name}</artifactId>"
            f"<version>1</version><dependencies>{dependencies}</dependencies></project>")
        return ["mvn", "-B", "-q", "dependency:copy-dependencies", "-DoutputDirectory=lib", "-DincludeScope=runtime"]

    return f"{install_once(name, artifacts, install)}/lib/*"


def need_go_package(package):
    """Installs the program PATH@VERSION, or skips the test. Returns its directory."""
    need_program("go", "version")
    path = package.partition("@")[0]
    # "go install" would also need the list of all versions, which some proxies do not serve.
    return install_once(path.rpartition("/")[2], package, lambda home: [
        "sh", "-ec", f"rm -f go.mod; go mod init program; go get {package}; go build {path}"])


def need_go_program(source, module):
    """Builds a file that uses MODULE@VERSION, and returns the program. Skips the test if the module is missing."""
    need_program("go", "version")

    def install(home):
        shutil.copy(source, home / "main.go")
        return ["sh", "-ec", f"rm -f go.mod; go mod init program; go get {module}; go mod tidy"]

    home = install_once(source.stem, (module, source.read_text()), install)
    subprocess.run(["go", "build", "-o", "program"], cwd=home, check=True)
    return home / "program"


def need_pypi(group):
    """Installs a dependency group of pyproject.toml, or skips the test. Returns the directory of its programs."""
    done = subprocess.run([SOURCES / "tools/dev/venv", group], capture_output=True, text=True)
    if done.returncode:
        pytest.skip(f"{group} cannot be installed here: {done.stderr.strip()[-300:]}")
    return Path(done.stdout.strip()) / "bin"
