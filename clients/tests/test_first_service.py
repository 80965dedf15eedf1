"""The start pages for Python and Node.js hold, from their installation on."""

from pathlib import Path

import pytest
from drivers import APPLICATION
from pages import follow
from shell import Shell


@pytest.mark.parametrize("name", ["python-service.md", "node-service.md", "flask-and-fastapi-limits.md"])
@pytest.mark.xdist_group("services")
def test_the_commands_print_what_the_page_says(shell: Shell, name: str) -> None:
    (shell.folder / "node_modules").symlink_to(APPLICATION / "node_modules")
    follow(Path(__file__).parents[1] / name, shell.folder, shell.environment, installs=False)
