"""Follows a page of the manual: saves its files, runs its shell blocks, and expects what follows each arrow.

As a script, it follows the named page in the current directory, including its first block, which installs the packages.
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


def on_free_ports(text: str) -> str:
    with ExitStack() as sockets:
        free = {
            port: str(sockets.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1])
            for port in ("7400", "7480", "8000")
        }
    return re.sub("|".join(free), lambda port: free[port[0]], text)


def follow(file: Path, directory: Path, environment: Mapping[str, str], *, installs: bool) -> None:
    port, page = on_free_ports("8000\n" + file.read_text()).split("\n", 1)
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
    follow(Path(sys.argv[1]), Path.cwd(), os.environ, installs=True)
