"""The SBOM of a release, compared with the programs that it describes."""

import hashlib
import json
import re

import pytest

from harness.programs import need_pypi
from harness.release import VERSION, elf_files, released, unpack, work_of

pytestmark = [pytest.mark.full, pytest.mark.parametrize("cpu", ["x86_64", "aarch64"])]

# A program contains a library if it defines this function.
FUNCTIONS = {
    "libinih-dev": "ini_parse_stream",
    "libisal": "crc32_gzip_refl",
    "liblz4-dev": "LZ4_decompress_safe",
    "libmicrohttpd-dev": "MHD_start_daemon",
    "libuv1-dev": "uv_run",
    "libxxhash-dev": "XXH3_128bits",
    "libzstd-dev": "ZSTD_decompressStream",
    "raft": "raft_step",
}
PACKAGES = {
    "libc.so.6": "libc6",
    "ld-linux-x86-64.so.2": "libc6",
    "ld-linux-aarch64.so.1": "libc6",
    "libcrypto.so.3": "libssl3",
    "libssl.so.3": "libssl3",
    "libcurl.so.4": "libcurl4",
    "libgnutls.so.30": "libgnutls30",
    "libz.so.1": "zlib1g",
}


class Sbom:
    def __init__(self, cpu):
        self.document = json.loads(released(f"*-{cpu}.spdx.json").read_text())
        self.packages = {package["SPDXID"]: package for package in self.document["packages"]}

    def related(self, kind, name=None):
        """Returns, by name, the packages to which the named one, or any, has this kind of relationship."""
        pairs = [
            (self.packages[row["spdxElementId"]], self.packages[row["relatedSpdxElement"]])
            for row in self.document["relationships"]
            if row["relationshipType"] == kind
        ]
        return {other["name"]: other for package, other in pairs if name in (None, package["name"])}


def has_checksum_of(package, path):
    return package["checksums"] == [
        {"algorithm": "SHA256", "checksumValue": hashlib.sha256(path.read_bytes()).hexdigest()}
    ]


def test_it_names_the_libraries_and_the_compiler_of_each_program(world, cpu):
    sbom, tree = Sbom(cpu), unpack(world, f"*-linux-{cpu}.tar.gz")
    programs = {f"/{path.relative_to(tree)}": path for path in elf_files(tree)}
    assert programs.keys() == sbom.related("CONTAINS").keys()
    versions = {package["name"]: package["versionInfo"] for package in sbom.packages.values()}
    clang = "clang version {} ({})".format(*re.fullmatch(r"\d+:(.*)-(.*)", versions["clang-22"]).groups())
    for name, path in programs.items():
        assert has_checksum_of(sbom.related("CONTAINS")[name], path)
        elf = world.run("readelf", "--wide", "--dynamic", "--syms", path, quiet=True).out
        defined = set(re.findall(r"(?m) \d+ (\w+)$", elf))
        assert sbom.related("STATIC_LINK", name).keys() == {
            library for library in FUNCTIONS if FUNCTIONS[library] in defined
        }
        assert sbom.related("DYNAMIC_LINK", name).keys() == {
            PACKAGES[so] for so in re.findall(r"Shared library: \[(.*)\]", elf)
        }
        assert clang.encode() in path.read_bytes()
        assert f"GCC: (Debian {versions['libgcc-12-dev']})".encode() in path.read_bytes()  # from crtbeginS.o
    assert sbom.related("DEPENDS_ON", "holdfast") == sbom.related("DYNAMIC_LINK")


def test_the_linker_has_read_nothing_that_is_installed_on_the_build_machine(cpu):
    """The SBOM describes the packages in the sysroot, so even the runtime objects have to come from there."""
    build = work_of(cpu) / "build"
    loaded = [
        (build / path).resolve()
        for file in build.glob("holdfast*.map")
        for path in re.findall(r"(?m)^LOAD (\S+)$", file.read_text())
    ]
    assert {"Scrt1.o", "crtbeginS.o", "libgcc.a"} <= {path.name for path in loaded}
    assert [path for path in loaded if not path.is_relative_to(build.parent)] == []


def test_the_static_libraries_agree_with_their_origins_and_notices(world, cpu):
    libraries = Sbom(cpu).related("STATIC_LINK")
    notices = unpack(world, f"*-linux-{cpu}.tar.gz") / "usr/share/doc/holdfast"
    assert libraries.keys() == FUNCTIONS.keys() and len(libraries) == len(list(notices.glob("lib*.txt")))
    sysroot = work_of(cpu) / "sysroot"
    origins = {
        path.name: path
        for path in [
            *sysroot.glob("packages/*"),
            *sysroot.glob("sources/*"),
            *unpack(world, f"holdfast-{VERSION}.tar.gz").glob("third-party/*"),
        ]
    }
    for name, library in libraries.items():
        assert has_checksum_of(library, origins[library["packageFileName"].replace(":", "%3a")])
        [notice] = notices.glob(f"*{name.removesuffix('-dev')}.txt")
        assert f" {library['versionInfo']}" in notice.read_text().splitlines()[0]
    in_rpm = world.run("rpm", "--dbpath", world.dir / "db", "-qp", "--qf", "%{LICENSE}", released(f"*.{cpu}.rpm")).out
    assert {term for library in libraries.values() for term in library["licenseConcluded"].split(" AND ")} == set(
        in_rpm.split(" AND ")
    )


def test_the_official_validator_accepts_it(world, cpu):
    path = released(f"*-{cpu}.spdx.json")
    world.run(need_pypi("spdx") / "pyspdxtools", "--infile", path)
