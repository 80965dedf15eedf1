"""Operations on the archive. In a life without one, the first of them starts `archive run`."""

import dataclasses
import os
import signal
import time

from .. import archive, claims
from ..audit import audit, audit_followers
from ..cluster import Archive
from ..life import Life
from ..model import Cut
from ..processes import shell
from . import copies, entities, programs


def _archive(life: Life) -> Archive:
    if life.cluster.archive:
        return life.cluster.archive
    store = archive.prepare(life, is_by_nodes=False)
    archive.begin(life)
    return store


def _ends(life: Life, words: list[str]) -> tuple[dict[str, int], bool]:
    """The last entry of each shard that a restore keeps, and whether effects are paused."""
    result = life.cluster.run("journal restore", *words, *copies.NO_LIST, "--data", "nowhere", "--dry-run", "--json")
    life.judge.expect("archive-restores", result.code == 0, str(result))
    return result.json["archive"]["ends"], bool(result.json.get("pausedEffects"))


def restore_from_the_archive(life: Life) -> None:
    """To an earlier moment, or from the store as it was when the cluster was lost under load."""
    store, node = _archive(life), life.cluster.new_node()
    moments = [each for each in life.moments if store.began and each.time > store.began]
    if moment := life.dice.choice(moments) if moments and life.dice.random() < 0.5 else None:
        copies.rest(life)
        archive.check(life, store)
        words, began, ended = ["--from", store.folder, "--until", moment.time], moment.cut.began, moment.cut.ended
    else:
        began, lost = archive.catch_up(life, store), f"lost{life.customers.number()}"
        # A piece is written after those that it needs, so the writers must pause for a true copy.
        with archive.away(life, store):
            time.sleep(0.5)
            shell(life.judge, f"cp -al {store.folder} {lost}")
        words, ended = ["--from", lost], time.monotonic()
        copies.rest(life)
    ends, is_paused = _ends(life, words)
    cut = Cut(ends, began, ended)
    if misfit := copies.misfit(life, cut):
        life.judge.fail("archive-restores", f"a restore {' '.join(words)} ends at {ends}, which does not fit {misfit}")
    life.judge.expect("operator-choices", moment or is_paused == life.is_paused, f"effects are paused: {is_paused}")
    # The archive has all erasures so far, and no restore may undo one.
    erased = copies.erased_between(life, cut, None) if moment else []
    cut = dataclasses.replace(cut, ended=time.monotonic()) if moment else cut
    said = copies.make(life, node, "journal restore", words)
    copies.go_on_with(life, node, cut, erased, was_paused=is_paused, said=said)


def erase_from_the_archive(life: Life) -> None:
    """A fetch lacks the entities as soon as their erasures are archived, and the objects do a while later."""
    store = _archive(life)
    archive.catch_up(life, store)
    entities.erase(life)
    audit(life)
    archive.check(life, store)
    claims.erased_ids_are_gone(life, store.folder)


def lose_the_store(life: Life) -> None:
    """For as long as it takes to be noticed. The customers stay for the first seconds."""
    store = _archive(life)

    def wrong_report(is_behind: bool) -> str | None:
        problems = [each["name"] for each in life.cluster.status()["problems"]]
        has_metric = 'holdfast_problems{problem="archive-behind"} 1' in life.cluster.get("/metrics")
        is_right = ("archive-behind" in problems) == is_behind == has_metric
        return None if is_right else f"the store is away: {is_behind}; problems: {problems}; metric: {has_metric}"

    life.crowd.await_trouble()
    with archive.away(life, store):
        time.sleep(2)
        audit(life)
        life.judge.eventually("archive-behind", lambda: wrong_report(True))
    life.judge.eventually("archive-behind", lambda: wrong_report(False))
    archive.check(life, store)


def replace_the_store(life: Life) -> None:
    """Its disk is lost. The nodes run on, and trim nothing until a new archive has it."""
    store, cluster = _archive(life), life.cluster
    life.crowd.await_trouble()
    with archive.away(life, store):
        # A write that is under way must not land in the empty folder.
        time.sleep(0.5)
        shell(life.judge, f"rm -r {store.folder}; mkdir {store.folder}")
    cluster.operate("archive begin", is_done=lambda: os.path.exists(f"{store.folder}/archive.json"))
    archive.begin_again(life, store)
    audit(life)
    archive.check(life, store)


def stop_archiving(life: Life) -> None:
    """For good. Afterwards the nodes must trim without it, and an erasure reaches it only by `archive erase`."""
    store, cluster = _archive(life), life.cluster
    life.crowd.await_trouble()
    archive.stop_archiver(life, signal.SIGTERM)
    cluster.archive = None
    for node in cluster.nodes if store.is_by_nodes else []:
        programs.restart(life, node, node.program)
    cluster.operate("archive stop")
    entities.erase(life)
    audit(life)
    audit_followers(life)
    words = ["--from", store.folder, *copies.save_erasures(life), "--json"]
    plan = cluster.run("archive erase", *words, "--dry-run")
    erased = cluster.run("archive erase", *words)
    is_right = erased.code == 0 and plan.json.get("removed") == erased.json.get("removed")
    life.judge.expect("verified", is_right, f"{erased}, after the dry run {plan}")
    claims.erased_ids_are_gone(life, store.folder)
