#!/usr/bin/env python3
"""Tests deploy/kubernetes/roll-out and the manifest against Kubernetes' own API server and controllers.

Run it after a change in deploy/kubernetes. No container runs: it plays the kubelet, and decides which pods are ready.
Needs root, and these packages of conda-forge on the PATH: etcd=3.4.16 kubernetes-client=1.34.3 kubernetes-server=1.34.3
"""

import contextlib
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2]))
from harness.processes import Process
from harness.waiting import eventually

FILES = Path(__file__).resolve().parents[3] / "deploy/kubernetes"
PROGRAMS = ["etcd", "kube-apiserver", "kube-controller-manager", "kubectl"]
CONFIGURATION = {
    "current-context": "test",
    "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
    "clusters": [{"name": "test", "cluster": {"server": "https://10.0.0.1:6443", "insecure-skip-tls-verify": True}}],
    "users": [{"name": "test", "user": {"token": "test"}}],
}


def kubectl(*words: str, text: str = "") -> str:
    return subprocess.run(["kubectl", *words], input=text, check=True, stdout=subprocess.PIPE, text=True).stdout


def wait(what: str, condition: Callable[[], bool]) -> None:
    assert eventually(condition, seconds=180, pause=1), f"waited in vain until {what}"


def start_control_plane(stack: contextlib.ExitStack) -> None:
    def start(line: str) -> None:
        stack.callback(stack.enter_context(Process(line.split(), Path(line.split()[0] + ".log"))).kill)

    subprocess.run("ip link set lo up; ip address add 10.0.0.1/32 dev lo; openssl genrsa -out key", shell=True)
    Path("tokens").write_text("test,test,test,system:masters\n")
    Path("config").write_text(json.dumps(CONFIGURATION))
    os.environ.update(KUBECONFIG=os.path.abspath("config"), KUBECACHEDIR=os.path.abspath("cache"), NO_PROXY="*")
    start("etcd --data-dir=etcd --unsafe-no-fsync")
    start(
        "kube-apiserver --etcd-servers=http://127.0.0.1:2379 --cert-dir=certificates --token-auth-file=tokens"
        " --advertise-address=10.0.0.1 --service-cluster-ip-range=10.1.0.0/24 --service-account-issuer=test"
        " --service-account-key-file=key --service-account-signing-key-file=key"
        " --disable-admission-plugins=ServiceAccount"
    )
    probe = ["kubectl", "get", "--raw", "/readyz"]
    wait("the API server answers", lambda: subprocess.run(probe, capture_output=True).returncode == 0)
    start("kube-controller-manager --kubeconfig=config --leader-elect=false --controllers=statefulset,disruption")


class Kubelet:
    """Makes pods ready, except those whose name or image is in `failing`."""

    def __init__(self) -> None:
        self.failing: set[str] = set()
        self.images: list[str] = []
        self.fewest_ready = 3

    def turn(self) -> int:
        """Returns how many pods were ready."""
        pods = json.loads(kubectl("get", "pods", "--output=json"))["items"]
        self.images = [pod["spec"]["containers"][0]["image"] for pod in pods]
        ready = 0
        for pod, image in zip(pods, self.images, strict=True):
            name = pod["metadata"]["name"]
            known = [each["status"] for each in pod["status"].get("conditions", []) if each["type"] == "Ready"]
            ready += known == ["True"]
            wanted = str(not self.failing & {name, image})
            if known != [wanted]:
                now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
                condition = {"type": "Ready", "status": wanted, "lastTransitionTime": now}
                patch = json.dumps({"status": {"phase": "Running", "conditions": [condition]}})
                # The pod may be gone by now.
                command = ["kubectl", "patch", "pod", name, "--subresource=status", "--patch", patch]
                subprocess.run(command, stdout=subprocess.DEVNULL)
        self.fewest_ready = min(self.fewest_ready, ready)
        return ready

    def settle(self, *failing: str) -> None:
        self.failing = set(failing)
        wait("the pods have their states", lambda: self.turn() == 3 - len(failing) and len(self.images) == 3)
        self.fewest_ready = 3

    def roll_out(self, image: str, patience: int) -> int:
        """Returns the script's exit code."""
        apply(image)
        environment = os.environ | {"HOLDFAST_PATIENCE": str(patience)}
        with subprocess.Popen([FILES / "roll-out", "--namespace=default"], env=environment) as script:
            wait("the rollout ends", lambda: self.turn() >= 0 and script.poll() is not None)
        self.turn()
        assert self.fewest_ready >= 2, "two pods were down at once"
        return script.returncode


def apply(image: str, strategy: str = "OnDelete") -> None:
    manifest = (FILES / "holdfast.yaml").read_text().replace("holdfast:latest", image)
    kubectl("apply", "--filename=-", text=manifest.replace("type: OnDelete", f"type: {strategy}"))


def try_rollouts() -> None:
    kubelet = Kubelet()
    print("== a RollingUpdate stops a second pod")
    apply("first", "RollingUpdate")
    kubelet.settle()
    kubelet.settle("holdfast-0")
    apply("second", "RollingUpdate")
    wait("a second pod is down", lambda: kubelet.turn() < 2)

    print("== the manifest replaces that one, and the script updates each pod")
    apply("third")
    kubelet.settle()
    kubectl("wait", "--for=jsonpath={.status.readyReplicas}=3", "--timeout=10m", "statefulset/holdfast")
    assert kubelet.roll_out("third", patience=90) == 0 and kubelet.images == ["third"] * 3

    print("== while a pod stays down, no other is stopped")
    kubelet.settle("holdfast-1")
    assert kubelet.roll_out("fourth", patience=20) == 1 and kubelet.images == ["third", "fourth", "third"]

    print("== a broken image reaches one pod, and the earlier image repairs it")
    kubelet.settle()
    kubelet.failing = {"broken"}
    assert kubelet.roll_out("broken", patience=20) == 1 and kubelet.images == ["broken", "fourth", "third"]
    assert kubelet.roll_out("third", patience=90) == 0 and kubelet.images == ["third"] * 3


if missing := [name for name in PROGRAMS if not shutil.which(name)]:
    print("not installed:", *missing, file=sys.stderr)
    sys.exit(69)
if sys.argv[1:] != ["--inside"]:
    alone = ["unshare", "--net", "--pid", "--fork", "--kill-child"]
    os.execvp("unshare", [*alone, sys.executable, "-u", __file__, "--inside"])
with tempfile.TemporaryDirectory() as folder, contextlib.chdir(folder), contextlib.ExitStack() as processes:
    start_control_plane(processes)
    try_rollouts()
    print("Rollouts stop one pod at a time, with", json.loads(kubectl("get", "--raw", "/version"))["gitVersion"])
