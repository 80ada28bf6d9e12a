"""A Kubernetes cluster on one throw-away Machine: the control plane, a kubelet, containerd and CoreDNS.

Pods get addresses on a bridge, and a new one at each start. There is no kube-proxy, and there are no resource limits.
"""

import hashlib
import io
import json
import re
import shutil
import tarfile
from pathlib import Path

from .machine import Machine
from .network import Place
from .programs import SOURCES, built, need
from .timing import wait_until

HOST = "10.88.0.1"
REGISTRY = "registry.invalid"
KUBECONFIG = "/root/.kube/config"

# The kubelet insists on six sysctls. It gets files with those values, and the kernel keeps its own.
PREPARE = f"""
hostname kubernetes
mount --make-rshared /
ln -s null /dev/kmsg
for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
        kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
    file=$(mktemp -p /run)
    echo ${{setting#*=}} >$file
    mount --bind $file /proc/sys/${{setting%=*}}
done
for directory in /var/lib/containerd /var/lib/kubelet /volumes; do
    mkdir -p $directory
    mount -t tmpfs none $directory
done
ip link add pods address 02:00:00:00:00:01 up type bridge
ip address add {HOST}/16 dev pods
openssl genrsa -out /etc/kubernetes/accounts.key
"""

CONTAINERD = f"""version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{REGISTRY}/pause:1"
restrict_oom_score_adj = true
disable_cgroup = true
disable_apparmor = true
cni.bin_dir = "/usr/lib/cni"
"""

KUBELET = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1",
    "kind": "KubeletConfiguration",
    "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
    "authorization": {"mode": "AlwaysAllow"},
    "clusterDNS": [HOST],
    "clusterDomain": "cluster.local",
    "resolvConf": "",
    "cgroupsPerQOS": False,
    "enforceNodeAllocatable": [],
    "protectKernelDefaults": True,
    "oomScoreAdj": 0,
    "failSwapOn": False,
    "makeIPTablesUtilChains": False,
    "localStorageCapacityIsolation": False,
    "evictionHard": {"memory.available": "0%"},
    "imageGCHighThresholdPercent": 100,
}

COREFILE = f""". {{
    hosts {{
        {HOST} db1 db2
        fallthrough
    }}
    kubernetes cluster.local {{
        kubeconfig {KUBECONFIG} test
    }}
}}
"""


def tar_of(files):
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as tar:
        for name, data in files.items():
            entry = tarfile.TarInfo(name.lstrip("/"))
            entry.size, entry.mode = len(data), 0o755
            tar.addfile(entry, io.BytesIO(data))
    return archive.getvalue()


class Kubernetes:
    def __init__(self, world):
        self.world, self.machine, self.bin = (
            world,
            Machine(world, "kubernetes", runs_containers=True),
            need("kubernetes") / "bin",
        )
        self.place = Place(HOST, self.machine.place.enter)  # for servers that the pods reach
        self.machine.install("containerd runc containernetworking-plugins")
        self.configure()
        self.machine.boot()
        self.machine.run("sh", "-ec", PREPARE, quiet=True)
        self.start("containerd")
        self.start("etcd", "--data-dir=/run/etcd")
        self.start(
            "kube-apiserver",
            "--etcd-servers=http://127.0.0.1:2379",
            f"--advertise-address={HOST}",
            "--token-auth-file=/etc/kubernetes/tokens",
            "--service-cluster-ip-range=10.96.0.0/24",
            "--service-account-issuer=test",
            "--service-account-key-file=/etc/kubernetes/accounts.key",
            "--service-account-signing-key-file=/etc/kubernetes/accounts.key",
            "--kubelet-preferred-address-types=InternalIP",
        )
        wait_until(lambda: self.kubectl("get", "--raw", "/readyz", quiet=True), 180)
        self.import_image(["pause:1"], ["sleep", "infinity"], {})
        for program in ("kube-controller-manager", "kube-scheduler"):
            self.start(program, f"--kubeconfig={KUBECONFIG}", "--leader-elect=false", "--secure-port=0")
        self.start("kubelet", f"--kubeconfig={KUBECONFIG}", "--config=/etc/kubernetes/kubelet", f"--node-ip={HOST}")
        self.start("coredns", "-conf", "/etc/kubernetes/Corefile")
        self.kubectl("wait", "node/kubernetes", "--for=create", "--timeout=100s")
        self.kubectl("wait", "node/kubernetes", "--for=condition=Ready", "--timeout=100s")

    def configure(self):
        write = self.machine.write
        for program in [*self.bin.glob("kube*"), *(self.bin / name for name in ("etcd", "coredns", "helm"))]:
            write(f"/usr/sbin/{program.name}", f'#!/bin/sh\nexec {program} "$@"\n', 0o755)
        self.world.env["KUBECONFIG"] = KUBECONFIG
        write(
            KUBECONFIG,
            json.dumps(
                {
                    "apiVersion": "v1",
                    "kind": "Config",
                    "current-context": "test",
                    "clusters": [
                        {
                            "name": "test",
                            "cluster": {"server": "https://127.0.0.1:6443", "insecure-skip-tls-verify": True},
                        }
                    ],
                    "users": [{"name": "test", "user": {"token": "test"}}],
                    "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
                }
            ),
            0o600,
        )
        write("/etc/kubernetes/tokens", "test,admin,1,system:masters\n")
        write("/etc/kubernetes/kubelet", json.dumps(KUBELET))
        write("/etc/kubernetes/Corefile", COREFILE)
        write("/etc/containerd/config.toml", CONTAINERD)
        # The fourth pod is the first in another /24, like a pod that has moved to another host.
        write(
            "/etc/cni/net.d/pods.conf",
            json.dumps(
                {
                    "cniVersion": "0.4.0",
                    "name": "pods",
                    "type": "bridge",
                    "bridge": "pods",
                    "ipam": {"type": "host-local", "subnet": "10.88.0.0/16", "rangeStart": "10.88.1.253"},
                }
            ),
        )

    def start(self, program, *arguments):
        self.world.start(*self.machine.enter, program, *arguments, log=f"{program}.log")

    def import_image(self, names, command, files):
        """The image has `files` ({path there: path here}), a few shell tools, and their libraries."""
        files = {
            **files,
            **{f"/bin/{name}": shutil.which(name) for name in ("sh", "cat", "hostname", "sed", "sleep", "tr")},
        }
        libraries = re.findall(r"(/\S+) \(0x", self.world.run("ldd", *files.values(), check=False, quiet=True).out)
        layer = tar_of({name: Path(path).read_bytes() for name, path in [*files.items(), *zip(libraries, libraries)]})
        config = {
            "os": "linux",
            "architecture": self.world.run("dpkg", "--print-architecture", quiet=True).out.strip(),
            "config": {"Cmd": command, "Env": ["PATH=/usr/sbin:/usr/bin:/bin"]},
            "rootfs": {"type": "layers", "diff_ids": [f"sha256:{hashlib.sha256(layer).hexdigest()}"]},
        }
        manifest = [{"Config": "config", "Layers": ["layer"], "RepoTags": [f"{REGISTRY}/{name}" for name in names]}]
        self.machine.path("/run/image.tar").write_bytes(
            tar_of(
                {"layer": layer, "config": json.dumps(config).encode(), "manifest.json": json.dumps(manifest).encode()}
            )
        )
        self.machine.run("ctr", "--namespace=k8s.io", "images", "import", "/run/image.tar")

    def import_holdfast(self, *tags):
        self.import_image(
            [f"holdfast:{tag}" for tag in tags],
            ["holdfast-start"],
            {
                "/usr/bin/holdfast-start": SOURCES / "packaging/container/start",
                "/usr/bin/holdfast": built("holdfast"),
                "/usr/sbin/holdfastd": built("holdfastd"),
                "/usr/sbin/holdfast-watch": built("holdfast-watch"),
            },
        )

    def add_volume(self, name):
        self.machine.path(f"/volumes/{name}").mkdir()
        anywhere = {
            "nodeSelectorTerms": [{"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}]
        }
        self.kubectl(
            "create",
            "-f",
            "-",
            input=json.dumps(
                {
                    "apiVersion": "v1",
                    "kind": "PersistentVolume",
                    "metadata": {"name": name},
                    "spec": {
                        "capacity": {"storage": "100Gi"},
                        "accessModes": ["ReadWriteOnce"],
                        "local": {"path": f"/volumes/{name}"},
                        "nodeAffinity": {"required": anywhere},
                    },
                }
            ),
        )

    def kubectl(self, *words, **options):
        __tracebackhide__ = True
        return self.machine.run("kubectl", *words, **options)

    def get(self, *words):
        return json.loads(self.kubectl("get", "-o", "json", *words, quiet=True).out)
