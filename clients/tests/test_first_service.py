"""The start pages for Python and Node.js hold, from their installation on."""

from pathlib import Path

import pytest
from drivers import APPLICATION
from pages import NODE_HEADING, follow
from shell import Shell

MANUAL = Path(__file__).parents[1]
PYTHON, NODE = (MANUAL / "first-service.md").read_text().split(NODE_HEADING)
FLASK = (MANUAL / "flask-and-fastapi-limits.md").read_text()


@pytest.mark.parametrize("page", [PYTHON, NODE, FLASK], ids=["python", "node", "flask"])
@pytest.mark.xdist_group("services")
def test_the_commands_print_what_the_page_says(shell: Shell, page: str) -> None:
    (shell.folder / "node_modules").symlink_to(APPLICATION / "node_modules")
    follow(page, MANUAL / "examples", shell.folder, shell.environment, installs=False)
