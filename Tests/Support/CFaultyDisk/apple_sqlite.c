#include "faulty_disk.h"

#include <sqlite3.h>
#include <unistd.h>

static sqlite3_vfs *real;
static sqlite3_vfs apple;

// A database file's flags are stored behind the real VFS's part of the file object.
static int *flags_of(sqlite3_file *file) { return (int *)((char *)file + real->szOsFile); }

static int has_side_files(const char *wal) {
  char *index = sqlite3_mprintf("%s-shm", sqlite3_filename_database(wal));
  int found = index != 0 && access(wal, F_OK) == 0 && access(index, F_OK) == 0;
  sqlite3_free(index);
  return found;
}

static int open_file(sqlite3_vfs *vfs, const char *path, sqlite3_file *file, int flags, int *opened_flags) {
  (void)vfs;
  if ((flags & SQLITE_OPEN_WAL) && (*flags_of(sqlite3_database_file_object(path)) & SQLITE_OPEN_READONLY) &&
      !has_side_files(path)) {
    file->pMethods = 0;
    return SQLITE_CANTOPEN;
  }
  int actual = flags;
  int result = real->xOpen(real, path, file, flags, &actual);
  if (opened_flags != 0) *opened_flags = actual;
  if (result == SQLITE_OK && (flags & SQLITE_OPEN_MAIN_DB)) {
    *flags_of(file) = actual;
    int persists = 1;
    file->pMethods->xFileControl(file, SQLITE_FCNTL_PERSIST_WAL, &persists);
  }
  return result;
}

const char *apple_sqlite_register(int is_default) {
  real = sqlite3_vfs_find("unix");
  apple = *real;
  apple.zName = "apple";
  apple.szOsFile += (int)sizeof(sqlite3_int64);
  apple.xOpen = open_file;
  sqlite3_vfs_register(&apple, is_default);
  return apple.zName;
}

// tools/system/apple-sqlite preloads this file into whole processes. It waits for the first connection, because a process
// can configure SQLite only before any VFS is registered.
#ifdef APPLE_SQLITE_PRELOAD
#include <dlfcn.h>
#include <pthread.h>

static int (*real_open)(const char *, sqlite3 **, int, const char *);

static void become_default(void) {
  real_open = dlsym(RTLD_NEXT, "sqlite3_open_v2");
  apple_sqlite_register(1);
}

int sqlite3_open_v2(const char *path, sqlite3 **connection, int flags, const char *vfs) {
  static pthread_once_t once = PTHREAD_ONCE_INIT;
  pthread_once(&once, become_default);
  return real_open(path, connection, flags, vfs);
}
#endif
