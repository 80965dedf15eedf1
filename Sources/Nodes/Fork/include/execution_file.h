#pragma once
#include <stdint.h>

/// A memory-mapped page that names what this process is executing. `ExecutionFile` describes its layout.
///
/// A store into it raises SIGBUS if the file was truncated, or if btrfs has no space for a new copy of the page. The
/// handler then detaches the page from its file, and it stays in memory until the file can be written.
enum { HOLDFAST_PAGE_BYTES = 4096, HOLDFAST_PAGE_IS_DETACHED = 1, HOLDFAST_PAGE_HANDLER = 1024 };

/// Protects the page from SIGBUS. The newest page is the one in the crash report. `file` must stay open meanwhile.
void holdfast_register_page(void *page, int file);

void holdfast_unregister_page(const void *page);

/// Null if there is none.
const unsigned char *holdfast_newest_page(void);

/// Sets the function that returns `count` bytes about the application's handler on the current thread, or null if none runs there. It
/// must be async-signal-safe.
void holdfast_record_handlers(const void *(*running)(void), int count);

/// Copies those bytes to HOLDFAST_PAGE_HANDLER in the newest page. For the handler of a trap.
void holdfast_record_trapped_handler(void);

/// Atomic reads of a page's first byte, and of its count of executions.
unsigned char holdfast_execution_step(const void *page);
uint64_t holdfast_execution_count(const void *page);

/// Detaches the page that contains `address`, and sets its byte HOLDFAST_PAGE_IS_DETACHED. For a handler of SIGBUS.
/// Returns 0 if there is no such page.
int holdfast_detach_page(const void *address);

/// Waits a little if a page's disk is full. For a handler of SIGBUS: SQLite maps a file as well, which all readers
/// share, so it cannot be detached. The store is retried until there is space, and only that thread waits.
/// Returns 0 if no disk is full.
int holdfast_wait_for_space(void);

/// Writes a page into its file, and maps it again. Returns 0 if the file still cannot be written.
int holdfast_reattach_page(void *page, int file);

/// Tries to write all detached pages, as the process ends. Async-signal-safe.
void holdfast_save_pages(void);
