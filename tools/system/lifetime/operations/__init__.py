"""What an operator does. Each operation is a function of a life, and takes its choices from `life.dice`."""

from collections.abc import Callable

from ..life import Life
from . import archives, billing, copies, entities, files, members, programs, resharding

Operation = Callable[[Life], None]

# With their weights.
OPERATIONS: dict[Operation, int] = {
    members.grow: 10,
    members.shrink: 6,
    members.move_to_new_machines: 4,
    members.move_a_shard: 5,
    members.move_a_folder: 2,
    members.replace_a_node: 3,
    members.repair_a_node: 3,
    members.recover: 3,
    members.meet_another_cluster: 0,
    copies.back_up: 9,
    copies.restore: 7,
    copies.restore_a_journal: 4,
    copies.export_and_import: 2,
    archives.restore_from_the_archive: 5,
    archives.erase_from_the_archive: 2,
    archives.lose_the_store: 1,
    archives.replace_the_store: 1,
    archives.stop_archiving: 1,
    resharding.multiply_shards: 5,
    files.remove_side_files: 5,
    files.put_back_a_copy: 2,
    files.start_a_copy: 2,
    files.compact: 3,
    files.run_on_a_small_disk: 0,
    programs.roll_out: 5,
    programs.change_a_message: 0,
    programs.lose_and_regain_a_kind: 0,
    programs.upgrade_holdfast: 0,
    billing.serve_two_payers: 0,
    entities.wait: 8,
    entities.erase: 4,
    entities.rebuild: 3,
    entities.rebuild_a_read_model: 1,
    entities.replace_a_consumer: 1,
    entities.pause_a_consumer: 1,
    entities.cancel_a_timer: 1,
    entities.pause_or_resume_effects: 2,
    entities.park_and_drop_effects: 2,
}

# These may not meet trouble: a copy of a folder is only recognized while the original's peers can see both, a
# node must recover from a full disk without the help of a crash, and no node starts beside a seed of another cluster.
UNTROUBLED: set[Operation] = {
    files.put_back_a_copy,
    files.start_a_copy,
    files.run_on_a_small_disk,
    members.meet_another_cluster,
}

# These stop no node, and move and pause no shard.
CALM: set[Operation] = {
    entities.wait,
    entities.erase,
    entities.rebuild_a_read_model,
    entities.replace_a_consumer,
    entities.cancel_a_timer,
    entities.pause_or_resume_effects,
    entities.park_and_drop_effects,
}
