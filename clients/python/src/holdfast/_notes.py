"""Makes a reservation's note acceptable to a ledger, because a rejected note would leave the work uncharged."""

from __future__ import annotations

from ._arguments import _log

_NOTE_BYTES_MAX = 256


def _storable_note(note: object) -> str | None:
    if note is None:
        return None
    string = note if isinstance(note, str) else str(note)
    # UTF-8 cannot encode an unpaired surrogate.
    content = string.encode("utf-16", "surrogatepass").decode("utf-16", "replace").encode()
    if len(content) > _NOTE_BYTES_MAX:
        _log.warning("a note of %d bytes was shortened to the limit of %d bytes", len(content), _NOTE_BYTES_MAX)
    return content[:_NOTE_BYTES_MAX].decode(errors="ignore")
