#define _GNU_SOURCE
#include "execution_file.h"

#include <string.h>
#include <sys/mman.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

// What a handler calls is async-signal-safe: no allocation, no lock, no stdio.

/// Several nodes in one process are for tests: further ones are not protected from a full disk.
static struct {
  unsigned char *_Atomic page;
  int file;
} mappings[64];

enum { MAPPINGS = sizeof mappings / sizeof *mappings, FULL_BYTES = 16 << 20 };

static const unsigned char *_Atomic newest;

void holdfast_register_page(void *page, int file) {
  newest = page;
  for (int i = 0; i < MAPPINGS; i++) {
    if (mappings[i].page) continue;
    mappings[i].file = file;
    mappings[i].page = page;
    return;
  }
}

void holdfast_unregister_page(const void *page) {
  for (int i = 0; i < MAPPINGS; i++)
    if (mappings[i].page == page) mappings[i].page = 0;
  const unsigned char *expected = page;
  __atomic_compare_exchange_n((const unsigned char **)&newest, &expected, 0, 0, __ATOMIC_SEQ_CST, __ATOMIC_SEQ_CST);
}

const unsigned char *holdfast_newest_page(void) { return newest; }

static const void *(*_Atomic running_handler)(void);
static _Atomic int handler_bytes;

void holdfast_record_handlers(const void *(*running)(void), int count) {
  handler_bytes = count;
  running_handler = running;
}

void holdfast_record_trapped_handler(void) {
  unsigned char *page = (unsigned char *)newest;
  const void *(*running)(void) = running_handler;
  const void *call = page && running ? running() : 0;
  if (call) memcpy(page + HOLDFAST_PAGE_HANDLER, call, (size_t)handler_bytes);
}

unsigned char holdfast_execution_step(const void *page) { return __atomic_load_n((const unsigned char *)page, __ATOMIC_ACQUIRE); }

uint64_t holdfast_execution_count(const void *page) { return __atomic_load_n((const uint64_t *)page + 1, __ATOMIC_RELAXED); }

int holdfast_detach_page(const void *address) {
  for (int i = 0; i < MAPPINGS; i++) {
    unsigned char *page = mappings[i].page;
    if (!page || (const unsigned char *)address < page || (const unsigned char *)address >= page + HOLDFAST_PAGE_BYTES) continue;
    // Not from the page: it cannot even be read if its file was truncated.
    unsigned char copy[HOLDFAST_PAGE_BYTES] = {0};
    if (pread(mappings[i].file, copy, sizeof copy, 0) < 0) memset(copy, 0, sizeof copy);
    copy[HOLDFAST_PAGE_IS_DETACHED] = 1;
    if (mmap(page, sizeof copy, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS | MAP_FIXED, -1, 0) == MAP_FAILED) return 0;
    memcpy(page, copy, sizeof copy);
    return 1;
  }
  return 0;
}

int holdfast_wait_for_space(void) {
  for (int i = 0; i < MAPPINGS; i++) {
    struct statvfs disk;
    if (!mappings[i].page || fstatvfs(mappings[i].file, &disk) != 0 || disk.f_blocks == 0) continue;
    if ((uint64_t)disk.f_bavail * disk.f_frsize >= FULL_BYTES) continue;
    struct timespec rest = {.tv_nsec = 100000000};
    nanosleep(&rest, 0);
    return 1;
  }
  return 0;
}

int holdfast_reattach_page(void *page, int file) {
  unsigned char copy[HOLDFAST_PAGE_BYTES];
  memcpy(copy, page, sizeof copy);
  copy[HOLDFAST_PAGE_IS_DETACHED] = 0;
  if (pwrite(file, copy, sizeof copy, 0) != sizeof copy) return 0;
  return mmap(page, sizeof copy, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_FIXED, file, 0) == page;
}

void holdfast_save_pages(void) {
  for (int i = 0; i < MAPPINGS; i++) {
    const unsigned char *page = mappings[i].page;
    if (page && page[HOLDFAST_PAGE_IS_DETACHED] && pwrite(mappings[i].file, page, HOLDFAST_PAGE_BYTES, 0) < 0) continue;
  }
}
