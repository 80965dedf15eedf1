#pragma once
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

// A disk in memory for SQLite that counts calls, makes them fail on demand, and loses unsynced data in a power cut.
//
// Current and durable contents are kept apart, for each file (inode) and for the folder (which name belongs to which inode):
// - A write, truncation or growth is durable after the next successful sync of that file. After a failed sync, the pages are
//   clean but not durable, as on Linux: they can be read, and no later sync writes them.
// - A created, removed or renamed name is durable once the folder is synced: by `faulty_disk_sync_folder`, or by the first sync of
//   a new journal or WAL, as SQLite's own VFS does.
// - After a power cut, each sector of 512 bytes that was not durable has any of its contents since then, each file any of its
//   sizes, and the folder a prefix of its changes.
//
// All functions are thread-safe.

typedef struct faulty_disk faulty_disk;

/// How a call fails.
enum faulty_disk_failure {
  FAULTY_DISK_EIO = 0,
  /// A write that does not fit. A part of it may be written.
  FAULTY_DISK_FULL = 1,
  /// The machine is off: calls have no effect.
  FAULTY_DISK_DEAD = 2,
};

/// The calls that count towards the failing one.
enum faulty_disk_calls {
  FAULTY_DISK_ALL_CALLS = 0,
  /// Calls that change something or make it durable.
  FAULTY_DISK_CHANGES = 1,
  FAULTY_DISK_SYNCS = 2,
};

/// The state of unsynced sectors after a power cut.
enum faulty_disk_cut { FAULTY_DISK_CUT_RANDOM = 0, FAULTY_DISK_CUT_NOTHING = 1, FAULTY_DISK_CUT_ALL = 2, FAULTY_DISK_CUT_ORDERED = 3 };

/// Creates a disk and registers it as SQLite's VFS `name`.
faulty_disk *faulty_disk_create(const char *name);
/// All connections must be closed.
void faulty_disk_destroy(faulty_disk *disk);

/// Makes the `number`th call from now fail (0: none), and all later ones if `is_lasting`. Calls that do not count only fail
/// after it.
void faulty_disk_fail(
    faulty_disk *disk, uint64_t number, enum faulty_disk_calls counts, bool is_lasting, enum faulty_disk_failure failure);
/// Whether a call has failed since `faulty_disk_fail`.
bool faulty_disk_has_failed(faulty_disk *disk);
/// The number of calls since they were last reset.
uint64_t faulty_disk_call_count(faulty_disk *disk);
/// Copies the `number`th call, from 0, as text ("write journal.db-wal"), and returns its length.
size_t faulty_disk_call(faulty_disk *disk, uint64_t number, char *text, size_t capacity);
void faulty_disk_forget_calls(faulty_disk *disk);

/// Cuts the power and turns it on again. All connections must be closed. Returns how many sectors and sizes were lost.
uint64_t faulty_disk_cut_power(faulty_disk *disk, uint64_t seed, enum faulty_disk_cut how);
/// How many bytes are written but not durable.
uint64_t faulty_disk_unsynced(faulty_disk *disk);

// The journal's own file calls. Each returns false if the call must fail or the file does not exist.

bool faulty_disk_sync_folder(faulty_disk *disk);
bool faulty_disk_rename(faulty_disk *disk, const char *from, const char *to);
bool faulty_disk_remove(faulty_disk *disk, const char *path);
/// -1: no such file.
int64_t faulty_disk_size(faulty_disk *disk, const char *path);
/// Reads at most `count` bytes of a file and returns how many; -1: no such file.
int64_t faulty_disk_read(faulty_disk *disk, const char *path, uint64_t offset, uint8_t *bytes, size_t count);
/// Writes a file's bytes again, truncates it to `size` if it is longer, and syncs it.
bool faulty_disk_rewrite(faulty_disk *disk, const char *path, uint64_t size);
/// Creates or replaces a file, durably.
void faulty_disk_put(faulty_disk *disk, const char *path, const uint8_t *bytes, size_t count);
/// Replaces this disk's files by another one's current contents. Neither may have an open connection.
void faulty_disk_copy(faulty_disk *disk, faulty_disk *from);

/// Registers a VFS with two reported behaviours of the SQLite that Apple ships, and returns its name. Call it once.
///
/// - A read-only connection cannot open a database in WAL mode unless the files `-wal` and `-shm` exist
///   (https://github.com/groue/GRDB.swift/issues/1258).
/// - Both files stay when the last connection closes, unless that connection turns off `SQLITE_FCNTL_PERSIST_WAL`.
const char *apple_sqlite_register(int is_default);
