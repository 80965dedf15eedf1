"""Follows a page of the manual: saves its files, runs its shell blocks, and expects what follows each arrow.

As a script, it follows the named page's part for Python in the current directory, including its first block, which
installs the packages.
"""

import os
import re
import socket
import subprocess
import sys
from collections.abc import Mapping
from contextlib import ExitStack
from pathlib import Path

from shell import UNTIL_IT_ENDS

NODE_HEADING = "\n## In Node.js\n"


def on_free_ports(text: str) -> str:
    with ExitStack() as sockets:
        free = {
            port: str(sockets.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1])
            for port in ("7400", "7480", "8000")
        }
    return re.sub("|".join(free), lambda port: free[port[0]], text)


def follow(page: str, examples: Path, directory: Path, environment: Mapping[str, str], *, installs: bool) -> None:
    linked = [examples / path for path in re.findall(r"\]\(\.\./examples/(\S+?)\)", page)]
    # One replacement for all texts gives them the same ports.
    texts = ["8000", page, *(file.read_text() for file in linked)]
    port, page, *programs = on_free_ports("\0".join(texts)).split("\0")
    for file, program in zip(linked, programs, strict=True):
        (directory / file.name).write_text(program)
    for name, code in re.findall(r"Save this as `(\S+)`:\n\n```\w+\n(.*?)```", page, re.DOTALL):
        (directory / name).write_text(code)
    steps = re.findall(r"```sh\n(.*?)```", page, re.DOTALL)
    script = f"export UVICORN_PORT={port}\n" + "".join(steps if installs else steps[1:])
    # `timeout` ends the whole process group.
    output = subprocess.check_output(
        ["timeout", str(UNTIL_IT_ENDS), "bash", "-ec", "trap 'jobs -p | xargs -r kill' EXIT\n" + script],
        cwd=directory,
        env={**environment, "PYTEST_ADDOPTS": "--rootdir . -p no:cacheprovider"},
        text=True,
    )
    promised = re.findall(r"# → (.*)", script)
    assert promised and re.search(".*".join(map(re.escape, promised)), output, re.DOTALL), output


if __name__ == "__main__":
    path = Path(sys.argv[1])
    python_part = path.read_text().partition(NODE_HEADING)[0]
    follow(python_part, path.parents[1] / "examples", Path.cwd(), os.environ, installs=True)
