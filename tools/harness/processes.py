"""Servers that run as child processes."""

import contextlib
import os
import re
import signal
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Any

# A process that is still running so long after `stop` is killed.
_STOP_SECONDS = 20


class Process(subprocess.Popen[bytes]):
    """A server that appends its output to `log`. Further options go to `Popen`; `stdout` redirects that stream only."""

    def __init__(self, arguments: Sequence[object], log: Path, **options: Any) -> None:
        self.arguments, self.log, self._options = list(map(str, arguments)), log, options
        with log.open("ab") as file:
            self._log_start = os.fstat(file.fileno()).st_size
            streams: dict[str, Any] = {"stdin": subprocess.DEVNULL, "stdout": file, "stderr": file}
            super().__init__(self.arguments, **(streams | options))

    def started_again(self) -> "Process":
        """A new process with the same arguments, log and options."""
        return Process(self.arguments, self.log, **self._options)

    def check(self) -> str:
        """Returns its output so far, without that of earlier processes. Raises an error if it has ended."""
        output = self.log.read_bytes()[self._log_start :].decode(errors="replace")
        if self.poll() is not None:
            raise RuntimeError(f"{os.path.basename(self.arguments[0])} has ended\n{output[-2000:]}")
        return output

    def stop(self, kind: signal.Signals = signal.SIGTERM) -> None:
        """Sends the signal, and returns when the process has ended."""
        self.send_signal(kind)
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.wait(_STOP_SECONDS)
        self.kill()
        self.wait()

    def figure(self, file: str, field: str) -> int:
        """A number in one of its files in /proc, such as VmHWM in `status`. An ended process lacks some of them."""
        if found := re.search(rf"^{field}:\s*(\d+)", Path(f"/proc/{self.pid}/{file}").read_text(), re.MULTILINE):
            return int(found[1])
        raise LookupError(f"/proc/{self.pid}/{file} has no {field}")
