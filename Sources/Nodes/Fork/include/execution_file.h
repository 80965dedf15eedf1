#pragma once
#include <stdint.h>

/// A page of memory, shared with a file, that says what this process is at. `ExecutionFile` describes what is in it.
///
/// The system may refuse a store into it: btrfs needs new space for a page that it has written out, and somebody may have cut the file. A
/// process ends by that, if nobody helps. So the page is then taken out of the file, and goes on in memory alone until the file can be written.
enum { HOLDFAST_MARK_BYTES = 4096, HOLDFAST_MARK_IS_LOOSE = 1 };

/// From now on the page is helped, and counts for the process's last words: of several the newest. `file` stays open as long.
void holdfast_set_mark(void *page, int file);

/// The page goes away.
void holdfast_forget_mark(const void *page);

/// Null if there is none.
const unsigned char *holdfast_newest_mark(void);

/// What a page says now: its first byte, and the count of executions.
unsigned char holdfast_mark_step(const void *page);
uint64_t holdfast_mark_count(const void *page);

/// Takes the page that has `address` out of its file, and notes that in byte HOLDFAST_MARK_IS_LOOSE. For a handler of SIGBUS.
/// Returns 0 if there is no such page.
int holdfast_loosen_mark(const void *address);

/// Waits a little if the disk of a mark is full. For a handler of SIGBUS: SQLite has a file in memory as well, which all who read a journal
/// share, so that it cannot be taken out. Its store is tried again until there is space, and only that thread waits.
/// Returns 0 if no disk is full.
int holdfast_wait_for_space(void);

/// Writes a page into its file, and shares it again. Returns 0 if the file still cannot be written.
int holdfast_fasten_mark(void *page, int file);

/// Writes what is in memory alone, as far as the files take it: the process ends. Async-signal-safe.
void holdfast_save_marks(void);
