"""Runs the aimed test of the guide "Test your service's recovery from crashes", with and without the service's key.

`aimed.py GUIDE PROGRAM LANGUAGE [RUNS]` does so as a script, and prints the times. It needs FastAPI and the client.
"""

import re
import socket
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

from shell import Shell

# The file and the command for each language. The shell's test is a block of the guide, and the others are examples.
TESTS = {
    "sh": ("aimed.sh", "sh aimed.sh"),
    "js": ("aimed.test.mjs", "node --test aimed.test.mjs"),
    "go": ("aimed_test.go", "go test -count=1 aimed_test.go"),
}


def blocks(page: str, language: str) -> list[str]:
    return re.findall(rf"```{language}\n(.*?)```", page, re.DOTALL)


def service(page: str, has_key: bool) -> str:
    wrong, correction = blocks(page, "python")
    corrected, count = re.subn(r" +return client\.counter.*\n", correction, wrong)
    assert count == 1
    return corrected if has_key else wrong


def run(page: str, examples: Path, program: str, language: str, has_key: bool) -> None:
    name, command = TESTS[language]
    if language == "sh":
        [test] = (block for block in blocks(page, language) if "HOLDFAST_CONTROL" in block)
    else:
        test = (examples / "recovery" / name).read_text()
    [line] = (block for block in blocks(page, "sh") if "--faults manual" in block)
    assert f"--test '{command}'" in page
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = str(free.getsockname()[1])
    with tempfile.TemporaryDirectory() as directory:
        shell = Shell(Path(directory), program)
        shell.environment["UVICORN_PORT"] = port
        (shell.folder / "billing.py").write_text(service(page, has_key))
        (shell.folder / name).write_text(test.replace("8000", port))
        report: Any = shell.run(line.replace(TESTS["sh"][1], command).strip() + " 2>progress.log")
    assert report["faults"] == {"broken-after-commit": 1, "workload": 1}, report
    assert report["failed"] == ([] if has_key else ["test"]), report
    assert has_key or report["likelyCause"]["observation"].startswith("Doubled: add on counter `calls:…`."), report


if __name__ == "__main__":
    guide, program, language, *runs = sys.argv[1:]
    for has_key in False, True:
        seconds = []
        for _ in range(int(runs[0]) if runs else 1):
            start = time.monotonic()
            run(Path(guide).read_text(), Path(guide).parents[1] / "examples", program, language, has_key)
            seconds.append(time.monotonic() - start)
        result = "passed with" if has_key else "failed without"
        print(f"{language}: {len(seconds)} {result} the key, in {min(seconds):.1f} to {max(seconds):.1f} s", flush=True)
