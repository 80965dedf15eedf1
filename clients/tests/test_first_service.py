"""The start pages for Python and Node.js hold, from their installation on."""

import re
import socket
import subprocess
from contextlib import ExitStack
from pathlib import Path

import pytest
from drivers import APPLICATION
from shell import UNTIL_IT_ENDS, Shell


def on_free_ports(text: str) -> str:
    with ExitStack() as sockets:
        free = {
            port: str(sockets.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1])
            for port in ("7400", "7480", "8000")
        }
    return re.sub("|".join(free), lambda port: free[port[0]], text)


@pytest.mark.parametrize("name", ["python-service.md", "node-service.md"])
@pytest.mark.xdist_group("services")
def test_the_commands_print_what_the_page_says(shell: Shell, name: str) -> None:
    port, page = on_free_ports("8000\n" + (Path(__file__).parents[1] / name).read_text()).split("\n", 1)
    for file, code in re.findall(r"Save this as `(\S+)`:\n\n```\w+\n(.*?)```", page, re.DOTALL):
        (shell.folder / file).write_text(code)
    (shell.folder / "node_modules").symlink_to(APPLICATION / "node_modules")
    _, *steps = re.findall(r"```sh\n(.*?)```", page, re.DOTALL)
    script = f"export UVICORN_PORT={port}\n" + "".join(steps)
    # `timeout` ends the whole process group.
    output = subprocess.check_output(
        ["timeout", str(UNTIL_IT_ENDS), "bash", "-ec", "trap 'jobs -p | xargs -r kill' EXIT\n" + script],
        cwd=shell.folder,
        env=shell.environment | {"PYTEST_ADDOPTS": "--rootdir . -p no:cacheprovider"},
        text=True,
    )
    promised = re.findall(r"# → (.*)", script)
    assert re.search(".*".join(map(re.escape, promised)), output, re.DOTALL), output
