"""Where the programs are: ours, the servers, and those of third parties."""

import fcntl
import functools
import hashlib
import json
import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

E2E = Path(__file__).resolve().parent.parent
SOURCES = E2E.parent.parent
BUILD = Path(os.environ.get("BUILD", ".")).resolve()

# For each toolchain of the test clients: its oldest accepted version, and the arguments that make it print its own.
# Java names the version of its compiler, which a mere runtime does not have.
TOOLCHAINS = {
    "go": ("1.27", "version"),
    "java": ("25", "--describe-module", "jdk.compiler"),
    "mvn": ("3.10", "--batch-mode", "--version"),
    "node": ("26", "--version"),
}
NPM_PACKAGES = {
    "@powersync/mysql-zongji": "0.6.2",
    "@solashi/go-mysql-binlog-node": "0.0.6",
    "@vlasky/zongji": "0.9.0",
    "mariadb": "3.5.6",
    "mysql2": "3.27.0",
}


def built(name):
    if not os.access(BUILD / name, os.X_OK):
        pytest.fail(
            f"{BUILD / name} is missing: run make, and run the tests in the build directory or with BUILD=DIR",
            pytrace=False,
        )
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


def need_toolchain(name):
    """Skips the test unless this program of TOOLCHAINS is there and new enough. Returns the version that is required."""

    def numbers(version):
        return [int(number) for number in version.split(".")]

    required, *arguments = TOOLCHAINS[name]
    said = (
        shutil.which(name)
        and subprocess.run([name, *arguments], stdin=subprocess.DEVNULL, capture_output=True, text=True).stdout
    )
    found = re.search(r"\d+(\.\d+)*", said or "")
    if not found or numbers(found[0]) < numbers(required):
        pytest.skip(
            f"{name} {required} or later is needed, but this machine has {found[0] if found else 'none that works'}"
        )
    return required


def servers_cache():
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "holdfast/servers"
    return Path(os.environ.get("HOLDFAST_SERVERS") or cache)


def clients_cache():
    """The directory beside the servers in which connectors are kept."""
    return servers_cache() / "clients"


def need_node_program(source, package):
    """Returns the command that runs a file which imports one of NPM_PACKAGES. Skips the test if the package is missing."""
    manifest = json.dumps(
        {
            "type": "module",
            "engines": {"node": f">={need_toolchain('node')}"},
            "dependencies": {package: NPM_PACKAGES[package]},
        }
    )
    need_program("npm")

    def install(home):
        shutil.copy(source, home)  # a module finds only the packages that are installed beside it
        (home / "package.json").write_text(manifest)
        return ["npm", "install", "--silent", "--no-audit", "--no-fund"]

    return ["node", install_once(source.stem, (manifest, source.read_text()), install) / source.name]


def install_once(name, key, install):
    """Returns a directory in the cache that `install(directory)` has filled, or skips the test if that command
    fails. `key` is whatever decides the content.
    """
    home = clients_cache() / f"{name}-{hashlib.sha256(repr(key).encode()).hexdigest()[:12]}"
    home.mkdir(parents=True, exist_ok=True)
    with open(home / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (home / "complete").exists():
            done = subprocess.run(
                install(home),
                cwd=home,
                stdin=subprocess.DEVNULL,
                text=True,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
            )
            if done.returncode:
                pytest.skip(f"{name} cannot be installed here: {done.stdout.strip()[:300]}")
            (home / "complete").touch()
    return home


def need_maven(name, *artifacts):
    """Installs GROUP:ARTIFACT:VERSION with all dependencies, or skips the test. Returns their class path."""
    need_toolchain("java")
    need_toolchain("mvn")

    def install(home):
        dependencies = "".join(
            "<dependency><groupId>{}</groupId><artifactId>{}</artifactId><version>{}</version></dependency>".format(
                *artifact.split(":")
            )
            for artifact in artifacts
        )
        (home / "pom.xml").write_text(
            f"<project><modelVersion>4.0.0</modelVersion><groupId>test</groupId><artifactId>{name}</artifactId>"
            f"<version>1</version><dependencies>{dependencies}</dependencies></project>"
        )
        return ["mvn", "-B", "-q", "dependency:copy-dependencies", "-DoutputDirectory=lib", "-DincludeScope=runtime"]

    return f"{install_once(name, artifacts, install)}/lib/*"


def need_go_package(package):
    """Installs the program PATH@VERSION, or skips the test. Returns its directory."""
    go, path = need_toolchain("go"), package.partition("@")[0]
    # "go install" would also need the list of all versions, which some proxies do not serve.
    return install_once(
        path.rpartition("/")[2],
        package,
        lambda home: [
            "sh",
            "-ec",
            f"rm -f go.mod; go mod init program; go mod edit -go={go}; go get {package}; go build {path}",
        ],
    )


def need_go_program(source, module):
    """Builds a file that uses MODULE@VERSION, and returns the program. Skips the test if the module is missing."""
    go = need_toolchain("go")

    def install(home):
        shutil.copy(source, home / "main.go")
        return ["sh", "-ec", f"rm -f go.mod; go mod init program; go mod edit -go={go}; go get {module}; go mod tidy"]

    home = install_once(source.stem, (module, source.read_text()), install)
    subprocess.run(["go", "build", "-o", "program"], cwd=home, check=True)
    return home / "program"


def need_pypi(group):
    """Installs a dependency group of pyproject.toml, or skips the test. Returns the directory of its programs."""
    done = subprocess.run([SOURCES / "tools/dev/venv", group], capture_output=True, text=True)
    if done.returncode:
        pytest.skip(f"{group} cannot be installed here: {done.stderr.strip()[-300:]}")
    return Path(done.stdout.strip()) / "bin"
