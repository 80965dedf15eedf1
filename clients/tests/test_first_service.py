"""The page "A tested Python service in ten minutes" holds, from its installation on."""

import re
import socket
import subprocess
from contextlib import ExitStack
from pathlib import Path

from shell import UNTIL_IT_ENDS, Shell

PAGE = (Path(__file__).parents[1] / "python-service.md").read_text()


def on_free_ports(script: str) -> str:
    with ExitStack() as sockets:
        free = {
            port: str(sockets.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1])
            for port in ("7400", "7480", "8000")
        }
    return re.sub("|".join(free), lambda port: free[port[0]], script)


def test_the_commands_print_what_the_page_says(shell: Shell) -> None:
    for name, code in re.findall(r"Save this as `(\S+)`:\n\n```python\n(.*?)```", PAGE, re.DOTALL):
        (shell.folder / name).write_text(code)
    _, *steps = re.findall(r"```sh\n(.*?)```", PAGE, re.DOTALL)
    script = on_free_ports("export UVICORN_PORT=8000\n" + "".join(steps))
    # `timeout` ends the whole process group.
    output = subprocess.check_output(
        ["timeout", str(UNTIL_IT_ENDS), "bash", "-ec", "trap 'jobs -p | xargs -r kill' EXIT\n" + script],
        cwd=shell.folder,
        env=shell.environment | {"PYTEST_ADDOPTS": "--rootdir . -p no:cacheprovider"},
        text=True,
    )
    promised = re.findall(r"# → (.*)", script)
    assert re.search(".*".join(map(re.escape, promised)), output, re.DOTALL), output
