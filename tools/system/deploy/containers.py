"""Stand-ins for as much of Docker and Kubernetes as the documents use, and the tests of tools/system/containers."""

import ctypes
import itertools
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Any

import yaml

WORK, DEBIAN, PROGRAM, APPLICATION = map(Path, sys.argv[1:])
HOSTS = WORK / "hosts"
MANIFEST = Path("deploy/kubernetes/holdfast.yaml")
WAIT_FOR_PODS = "kubectl wait --for=jsonpath={.status.readyReplicas}=3 --timeout=10m statefulset/holdfast"
PATH = "/usr/local/bin:/usr/sbin:/usr/bin"
CLONE_NEWNET = 0x40000000
numbers = itertools.count(2)
Document = dict[str, Any]
images: dict[str, Document] = {}
containers: dict[str, "Container"] = {}
secrets: dict[str, Path] = {}
# Docker's named volumes, and the claims of pods.
volumes: dict[str, Path] = {}


def run(*words: str | Path) -> str:
    return subprocess.run(words, check=True, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True).stdout.strip()


def sh(script: str) -> str:
    return run("sh", "-ec", script)


def wait(what: str, condition: Callable[[], object]) -> None:
    end = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < end, f"waited in vain until {what}"
        time.sleep(1)


def folder() -> Path:
    path = WORK / str(next(numbers))
    path.mkdir()
    return path


def overlay(lower: Path) -> Path:
    root = folder()
    sh(f"mount -t overlay -o lowerdir={lower},upperdir={folder()},workdir={folder()} none {root}")
    return root


def build(dockerfile: str, program: Path, contexts: dict[str | None, str | Path]) -> Document:
    """Follows a Dockerfile. Each base image is the empty Debian, and `swift build` yields `program`."""
    for line in Path(dockerfile).read_text().replace("\\\n", "").splitlines():
        if not line or line.startswith("#"):
            continue
        instruction = re.fullmatch(r"(\w+) (?:--from=(\w+) )?(.*)", line)
        assert instruction, line
        verb, source, rest = instruction.groups()
        words = json.loads(rest) if rest.startswith("[") else rest.split()
        if verb == "FROM":
            root = contexts[words[-1]] = folder() if words[0] == "scratch" else overlay(DEBIAN)
            image: Document = {"root": root, "ENV": [f"PATH={PATH}"], "WORKDIR": ["/"]}
            if words[0].startswith("swift:"):
                shutil.copy(program, root / "program")
                (root / "usr/bin/swift").write_text('#!/bin/sh\ninstall -D /program ".build/$3/$5"\n')
                (root / "usr/bin/swift").chmod(0o755)
                image["ENV"].append("HOLDFAST_PROGRAM=/program")
        elif verb == "RUN":
            run("unshare", "--pid", "--fork", "--mount-proc", f"--root={root}", f"--wd={image['WORKDIR'][0]}",
                "env", "-i", "DEBIAN_FRONTEND=noninteractive", *image["ENV"], "sh", "-c", rest)
        elif verb == "COPY":
            origin, target = f"{contexts[source]}/{words[0]}", f"{root}{os.path.join(*image['WORKDIR'], words[1])}"
            if os.path.isdir(origin):
                ignored = "" if source else f"--exclude-from={contexts[None]}/.dockerignore"
                sh(f"mkdir -p {target}; tar -c {ignored} -C {origin} . | tar -x -C {target}")
            else:
                sh(f"mkdir -p {os.path.dirname(target)}; cp {origin} {target}")
        elif verb == "ENV":
            image[verb] += words
        else:
            assert verb in ("WORKDIR", "USER", "VOLUME", "EXPOSE", "ENTRYPOINT", "CMD"), line
            image[verb] = words
    return image


def docker_mounts(image: Document, options: Iterable[str] = ()) -> dict[str, Path]:
    """The image's volumes, and those that options name. A new one has the owner and mode of the image's folder."""
    names = {path: str(next(numbers)) for path in image["VOLUME"]}
    for option in options:
        name, path = option.removeprefix("--volume=").split(":")
        names[path] = name
    for path, name in names.items():
        if name not in volumes:
            volumes[name] = folder()
            sh(f"cp -aT {image['root']}{path} {volumes[name]}")
    return {path: volumes[name] for path, name in names.items()}


class Container:
    """Process 1 on a read-only root, with a new address at each start."""

    def __init__(
        self,
        host: str,
        image: Document,
        arguments: list[str] | None = None,
        user: str | None = None,
        environment: Iterable[str] = (),
        mounts: dict[str, Path] | None = None,
    ) -> None:
        self.host, self.image, self.root = host, image, overlay(image["root"])
        self.command = image["ENTRYPOINT"] + (arguments or image["CMD"])
        self.user = user or image["USER"][0]
        self.environment = [*image["ENV"], *environment]
        self.log = folder() / "log"
        if mounts is None:
            mounts = docker_mounts(image)
        self.data = mounts["/data"]
        for path, source in mounts.items():
            sh(f"mount --mkdir --bind {source} {self.root}{path}")
        sh(f"touch {self.root}/etc/hosts; mount --bind {HOSTS} {self.root}/etc/hosts")
        sh(f"mount -o remount,bind,ro {self.root}")
        containers[host.split(".")[0]] = self
        self.start()

    def inside(self, words: list[str]) -> list[str | Path]:
        return ["env", "-i", *self.environment, "chroot", f"--userspec={self.user}", self.root, *words]

    def start(self) -> None:
        number = next(numbers)
        name, self.address = f"c{number}", f"10.0.0.{number}"
        sh(f"""ip netns add {name}; ip link add {name} up master lan type veth peer eth0 netns {name}
            ip -n {name} address add {self.address}/24 dev eth0
            ip -n {name} link set eth0 up; ip -n {name} link set lo up""")
        HOSTS.write_text("".join(f"{each.address} {each.host}\n" for each in containers.values()))
        with self.log.open("w") as log:
            self.process = subprocess.Popen(
                ["nsenter", f"--net=/run/netns/{name}", "unshare", "--pid", "--fork", f"--mount-proc={self.root}/proc",
                 *self.inside(self.command)], stdout=log, stderr=log)
        child = f"pgrep --parent {self.process.pid} || true"
        wait("the container runs", lambda: sh(child) or self.process.poll() is not None)
        self.pid = sh(child)

    def stop(self) -> None:
        sh(f"kill {self.pid}")
        assert self.process.wait(30) == 0

    def lose_volume(self) -> None:
        sh(f"kill -KILL {self.pid}")
        self.process.wait(30)
        # A pod's /tmp stays mounted here, where the kubelet would create it again.
        sh(f"find {self.data} -mindepth 1 ! -path {self.data}/tmp -delete")

    def wait_for_log(self, text: str) -> None:
        wait(f"{self.host} logs: {text}", lambda: text in self.log.read_text())

    def execute(self, words: list[str]) -> str:
        return run("nsenter", "--mount", "--net", "--pid", "--target", self.pid, *self.inside(words))

    def cli(self, line: str) -> str:
        return self.execute(self.image["ENTRYPOINT"] + shlex.split(line))


class Pod(Container):
    def __init__(self, stateful: Document, number: int) -> None:
        pod = stateful["spec"]["template"]["spec"]
        self.spec, security = pod["containers"][0], pod["securityContext"]
        fields = {"metadata.name": f"{stateful['metadata']['name']}-{number}", "metadata.namespace": "default"}
        variables: dict[str, str] = {}

        def expand(text: str) -> str:
            return re.sub(r"\$\((\w+)\)", lambda match: variables[match[1]], text)

        for each in self.spec["env"]:
            variables[each["name"]] = expand(each.get("value") or fields[each["valueFrom"]["fieldRef"]["fieldPath"]])
        sources = {"data": volumes.setdefault(f"data-{fields['metadata.name']}", folder())}
        sources["data"].chmod(0o2775)
        for volume in pod["volumes"]:
            sources[volume["name"]] = secrets[volume["secret"]["secretName"]]
            sh(f"chmod {volume['secret']['defaultMode']:o} {sources[volume['name']]}/*")
        mounts = {}
        for each in self.spec["volumeMounts"]:
            source = sources[each["name"]]
            path = mounts[each["mountPath"]] = source / each.get("subPath", "")
            # The kubelet creates a missing subPath with the mode of its volume.
            path.mkdir(exist_ok=True)
            path.chmod(source.stat().st_mode)
        run("chgrp", "-R", str(security["fsGroup"]), *sources.values())
        super().__init__(
            f"{fields['metadata.name']}.{stateful['spec']['serviceName']}.default.svc",
            images[self.spec["image"].split(":")[0]],
            [expand(word) for word in self.spec["args"]], f"{security['runAsUser']}:{security['runAsGroup']}",
            map("=".join, variables.items()), mounts)

    def stop(self) -> None:
        self.execute(self.spec["lifecycle"]["preStop"]["exec"]["command"])
        super().stop()

    def passes_probes(self) -> bool:
        """As the kubelet does: by address, without a token, and accepting any certificate."""
        ports = {port["name"]: port["containerPort"] for port in self.spec["ports"]}
        probes = [self.spec[name + "Probe"]["httpGet"] for name in ("startup", "liveness", "readiness")]
        return all(
            http(f"-k {get['scheme']}://{self.address}:{ports[get['port']]}{get['path']}") == 200 for get in probes)


def pods() -> list[Pod]:
    return [each for each in containers.values() if isinstance(each, Pod)]


def http(arguments: str) -> int:
    return int(sh(f"curl -s --max-time 10 -o /dev/null -w '%{{http_code}}' {arguments} || true"))


def perform(line: str) -> None:
    print("$", line)
    match shlex.split(line):
        case ["docker", "build", "-f", dockerfile, "-t", name, context]:
            images[name] = build(dockerfile, PROGRAM, {None: context})
        case ["docker", "run", "--detach", name, "--read-only", volume, image]:
            Container(name.removeprefix("--name="), images[image], mounts=docker_mounts(images[image], [volume]))
        case ["docker", "run", "--rm", "--read-only", first, second, image, *words]:
            once = Container("once", images[image], words, mounts=docker_mounts(images[image], [first, second]))
            assert once.process.wait(60) == 0
            del containers["once"]
        case ["docker", "stop", name]:
            containers.pop(name).stop()
        case ["kubectl", "delete", "--cascade=foreground", "statefulset/holdfast"]:
            stop_all()
        case ["sed", *_]:
            sh(line)
        case ["docker", "exec", name, *words] | ["kubectl", "exec", name, "--", *words]:
            print(containers[name].execute(words))
        case ["kubectl", "create", "secret", "generic", name, *files]:
            secrets[name] = folder()
            for file in files:
                shutil.copy(file.split("=")[-1], secrets[name] / file.split("=")[1])
        case ["kubectl", "apply", "-f", file]:
            [stateful] = [each for each in yaml.safe_load_all(Path(file).read_text()) if each["kind"] == "StatefulSet"]
            for number in range(stateful["spec"]["replicas"]):
                Pod(stateful, number)
        case ["kubectl", "wait", "--for=jsonpath={.status.readyReplicas}=3", "--timeout=10m", "statefulset/holdfast"]:
            for pod in pods():
                wait(f"{pod.host} is ready", pod.passes_probes)
        case ["holdfast", *_]:
            sh(line.replace("holdfast", str(PROGRAM), 1))
        case _:
            sys.exit("There is no stand-in for this command.")


def follow(heading: str) -> None:
    for line in filter(None, run("tools/system/deploy/steps", "containers", heading).replace("\\\n", "").splitlines()):
        perform(line)


def stop_all() -> None:
    for container in containers.values():
        container.stop()
    containers.clear()


def members(pod: Pod) -> Iterator[Document]:
    return map(json.loads, pod.cli("cluster members --json").splitlines())


def shards(pod: Pod) -> Iterator[Document]:
    return map(json.loads, pod.cli("cluster shards --json").splitlines())


def wait_until_healed(pod: Pod) -> None:
    wait("the new pod is ready", pod.passes_probes)
    assert all(len(each["voters"]) == 3 for each in shards(pod)), "the pod is ready before it has its replicas"
    silent = {each["node"] for each in members(pod) if not each["reachable"]}
    assert not any(silent & set(each["voters"]) for each in shards(pod)), "the pod is ready while the old member votes"
    healed = ["removed", "up", "up", "up"]
    wait("the old member is removed", lambda: sorted(each["status"] for each in members(pod)) == healed)
    pod.cli("cluster wait 3 --settled")


def check_scratch_space(container: Container) -> None:
    """AWS's command line writes to HOME, and verifying an archive needs a temporary folder."""
    container.execute(["sh", "-ec", 'mkdir -p "$HOME/.aws/cli/cache"; mktemp -d'])


def try_docker(compose: Document) -> None:
    follow("Run a node")
    containers["node1"].cli("counter increment alice --by 7")
    follow("Restore in Docker")
    assert containers["restored"].cli("counter get alice") == "7"
    node = Container("anybody", images["holdfast"], user="1000:1000")
    node.cli("cluster wait 1 --settled")
    check_scratch_space(node)
    node.cli("counter increment alice")
    node.cli("cluster backup --to /data/backup")
    node.stop()
    node.start()
    assert node.cli("counter get alice") == "1"
    stop_all()

    print("== the application's compose.yaml")
    for name, service in compose.items():
        node = Container(name, images["shop"], service["command"])
    node.cli("cluster wait 3 --settled")
    check_scratch_space(node)
    stop_all()


def try_kubernetes() -> None:
    follow("Kubernetes")
    first, second, third = pods()
    first.cli("counter increment alice")
    check_scratch_space(first)

    print("== HTTP needs a token, and a changed Secret takes effect")
    service = "holdfast-client.default.svc:7480"
    request = f"--cacert certificates/ca.pem --resolve {service}:{first.address} https://{service}/v1/cluster"
    assert http(request) == 401
    request += ' -H "Authorization: Bearer $(cat admin.token)"'
    assert http(request) == 200
    perform(f"holdfast token revoke admin --file {secrets['holdfast-tokens']}/tokens.json")
    wait("the token is refused", lambda: http(request) == 401)

    print("== pod 0 loses its volume while the others are down, and founds no second cluster")
    first.lose_volume()
    second.stop()
    third.stop()
    first.start()
    first.wait_for_log("waiting for the other seeds")
    second.start()
    third.start()
    wait_until_healed(first)
    lost = [
        str(each["node"]) for each in members(third) if each["status"] == "up" and third.host not in each["address"]]
    second.lose_volume()
    assert first.cli("counter increment alice") == "2"

    print("== two empty pods found none either, and join after a recovery")
    first.lose_volume()
    # Until it notices, the coordinator still logs joins, and the recovery must then give up those nodes too.
    wait("pod 2 has noticed", lambda: "majority" in sh(f"curl -sk --max-time 10 https://{third.address}:7480/readyz"))
    for pod in first, second:
        pod.start()
    for pod in first, second:
        pod.wait_for_log("no seed has taken this node in")
        assert not pod.passes_probes()
    third.cli(f"cluster recover {' '.join(lost)} --yes")
    perform(WAIT_FOR_PODS)
    first.cli("cluster wait 3 --settled")
    assert first.cli("counter increment alice") == "3"

    print("== a restore undoes what came after the backup")
    first.cli("cluster backup --to /data/backup")
    first.cli("counter increment alice")
    follow("Restore in Kubernetes")
    assert pods()[2].cli("counter get alice") == "3"
    stop_all()
    volumes.clear()

    print("== the manifest with the application's image")
    MANIFEST.write_text(MANIFEST.read_text().replace("image: holdfast:", "image: shop:"))
    perform(f"kubectl apply -f {MANIFEST}")
    perform(WAIT_FOR_PODS)
    pod = pods()[1]
    pod.cli("cluster wait 3 --settled")
    pod.lose_volume()
    pod.start()
    wait_until_healed(pod)
    stop_all()


def main() -> None:
    os.chdir(WORK)
    perform("holdfast init shop --holdfast holdfast")
    compose = yaml.safe_load((WORK / "shop/compose.yaml").read_text())["services"]
    images["shop"] = build(
        "shop/Dockerfile", APPLICATION, {None: "shop", **compose["node1"]["build"]["additional_contexts"]})
    os.chdir("holdfast")
    follow("Build the image")

    # Only building needs the machine's network.
    if ctypes.CDLL(None).unshare(CLONE_NEWNET) != 0:
        sys.exit("Cannot create a network namespace.")
    sh(f"mount -t tmpfs none /run; ip link add lan up type bridge; ip address add 10.0.0.1/24 dev lan; touch {HOSTS}")
    try:
        try_docker(compose)
        try_kubernetes()
    finally:
        for container in containers.values():
            print(f"-- {container.host}\n{container.log.read_text()[-3000:]}")
    print("The images and the manifest do what the documents say.")


main()
