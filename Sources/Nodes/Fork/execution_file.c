#define _GNU_SOURCE
#include "execution_file.h"

#include <string.h>
#include <sys/mman.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

// What a handler calls is async-signal-safe: no allocation, no lock, no stdio.

/// Several nodes in one process are for tests: those past these have no help where the disk is full.
static struct {
  unsigned char *_Atomic page;
  int file;
} marks[64];

enum { MARKS = sizeof marks / sizeof *marks, FULL_BYTES = 16 << 20 };

static const unsigned char *_Atomic newest;

void holdfast_set_mark(void *page, int file) {
  newest = page;
  for (int i = 0; i < MARKS; i++) {
    if (marks[i].page) continue;
    marks[i].file = file;
    marks[i].page = page;
    return;
  }
}

void holdfast_forget_mark(const void *page) {
  for (int i = 0; i < MARKS; i++)
    if (marks[i].page == page) marks[i].page = 0;
  const unsigned char *expected = page;
  __atomic_compare_exchange_n((const unsigned char **)&newest, &expected, 0, 0, __ATOMIC_SEQ_CST, __ATOMIC_SEQ_CST);
}

const unsigned char *holdfast_newest_mark(void) { return newest; }

unsigned char holdfast_mark_step(const void *page) { return __atomic_load_n((const unsigned char *)page, __ATOMIC_ACQUIRE); }

uint64_t holdfast_mark_count(const void *page) { return __atomic_load_n((const uint64_t *)page + 1, __ATOMIC_RELAXED); }

int holdfast_loosen_mark(const void *address) {
  for (int i = 0; i < MARKS; i++) {
    unsigned char *page = marks[i].page;
    if (!page || (const unsigned char *)address < page || (const unsigned char *)address >= page + HOLDFAST_MARK_BYTES) continue;
    // Not from the page: of a file that was cut it cannot even be read.
    unsigned char copy[HOLDFAST_MARK_BYTES] = {0};
    if (pread(marks[i].file, copy, sizeof copy, 0) < 0) memset(copy, 0, sizeof copy);
    copy[HOLDFAST_MARK_IS_LOOSE] = 1;
    if (mmap(page, sizeof copy, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS | MAP_FIXED, -1, 0) == MAP_FAILED) return 0;
    memcpy(page, copy, sizeof copy);
    return 1;
  }
  return 0;
}

int holdfast_wait_for_space(void) {
  for (int i = 0; i < MARKS; i++) {
    struct statvfs disk;
    if (!marks[i].page || fstatvfs(marks[i].file, &disk) != 0 || disk.f_blocks == 0) continue;
    if ((uint64_t)disk.f_bavail * disk.f_frsize >= FULL_BYTES) continue;
    struct timespec rest = {.tv_nsec = 100000000};
    nanosleep(&rest, 0);
    return 1;
  }
  return 0;
}

int holdfast_fasten_mark(void *page, int file) {
  unsigned char copy[HOLDFAST_MARK_BYTES];
  memcpy(copy, page, sizeof copy);
  copy[HOLDFAST_MARK_IS_LOOSE] = 0;
  if (pwrite(file, copy, sizeof copy, 0) != sizeof copy) return 0;
  return mmap(page, sizeof copy, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_FIXED, file, 0) == page;
}

void holdfast_save_marks(void) {
  for (int i = 0; i < MARKS; i++) {
    const unsigned char *page = marks[i].page;
    if (page && page[HOLDFAST_MARK_IS_LOOSE] && pwrite(marks[i].file, page, HOLDFAST_MARK_BYTES, 0) < 0) continue;
  }
}
