"""Files as people and spreadsheets write them, alone and in pairs."""

import shlex
from collections.abc import Iterator
from functools import partial

from .calls import JSON, Call
from .node import Node

PLAIN = "id,by\n@a,10\n@b,5\n@a,2\n"
KEYED = "id,by,key\n@a,10,@1\n@b,5,@2\n"

FILES = {
    "plain": PLAIN,
    "keys": KEYED,
    "CRLF": PLAIN.replace("\n", "\r\n"),
    "CR": PLAIN.replace("\n", "\r"),
    "semicolons": PLAIN.replace(",", ";"),
    "tabs": PLAIN.replace(",", "\t"),
    "spaces": PLAIN.replace(",", " , "),
    "blank lines": PLAIN.replace("\n", "\n\n"),
    "empty rows": PLAIN + ",\n,\n",
    "a title": "Usage in May\n" + PLAIN,
    "a repeated header": PLAIN + PLAIN,
    "only a header": "id,by\n",
    "no last line end": PLAIN.rstrip(),
    "quotes and capitals": '"BY","ID"\n"10","@a,b"\n',
    "signs and zeros": "id,by\n@a,+10\n@b,-5\n@c,007\n@d,0\n",
    "a note of two lines": 'id,by,note\n@a,10,"one\ntwo"\n',
    "trailing commas": PLAIN.replace("\n", ",\n"),
    "one trailing comma": "id,by,note\n@a,10,x\n@b,5,y,\n",
    "a short row": "id,by,note\n@a,10\n@b,5,x\n",
    "a short last row without line end": "id,by,note\n@a,10,x\n@b,5",
    "a last counter named total": "id,by\n@a,10\n@b,5\ntotal,15\n",
    "the key NA": KEYED + "@c,1,NA\n",
    "NULL for missing keys": KEYED + "@c,1,NULL\n@c,1,NULL\n",
    "a repeated key": KEYED + "@b,5,@2\n",
    "stray quotes": 'id,by,note\n@a,1,"x\n@b,2,y\n@c,3,z"\n',
    "an unquoted 1,500": "id,by,note\n@a,1,\n@b,1,500,\n@c,2,\n",
    "JSON lines": '{"id": "@a", "by": 10}\n\n{"by": 5, "id": "@b", "note": null}',
}
PAIRS = {
    "the same": (PLAIN, PLAIN),
    "saved in another form": (PLAIN, FILES["semicolons"]),
    "longer": (PLAIN, PLAIN + "@c,1\n"),
    "longer, with keys": (KEYED, KEYED + "@c,1,@3\n"),
    "unrelated": (PLAIN, "id,by\n@c,1\n"),
    "longer, with a changed status": ("id,by,status\n@a,1,open\n", "id,by,status\n@a,1,done\n@a,1,open\n"),
    "another day that begins alike": ("id,by,day\n@a,1,Mon\n", "id,by,day\n@a,1,Tue\n@a,1,Tue\n"),
}
OPTIONS = [
    *("--dry-run", "--skip-doubtful", "--label a --label b", "--label ''", "--refused @1.csv --refused @2.csv"),
    *("--refused ''", "--column by=units --column by=by", "--column ''"),
]


def calls(node: Node) -> Iterator[Call]:
    for name, text in FILES.items():
        yield Call(f"load @: {name}", partial(_load, node, [text], "", "utf-8"))
    for encoding in ("utf-8-sig", "utf-16"):
        yield Call(f"load @: {encoding}", partial(_load, node, [PLAIN + "@é,1\n"], "", encoding))
    for option in OPTIONS:
        yield Call(f"load @: {option}", partial(_load, node, [PLAIN], option, "utf-8"))
    for name, pair in PAIRS.items():
        for option in ("", " --grown"):
            yield Call(f"load @ twice{option}: {name}", partial(_load, node, list(pair), option, "utf-8"))


def _load(node: Node, texts: list[str], options: str, encoding: str, own: str) -> JSON:
    reports = []
    for text in texts:
        (node.folder / own).write_bytes(text.replace("@", own).encode(encoding))
        reports.append(node.command("counter", "load", own, "--json", *shlex.split(options.replace("@", own))))
    return [*reports, node.balances(own)]
