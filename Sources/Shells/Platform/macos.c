#include "platform.h"

#ifdef __APPLE__
#include <fcntl.h>
#include <libproc.h>
#include <limits.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <spawn.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <sys/sysctl.h>
#include <time.h>

const int holdfast_tcp_keep_idle = TCP_KEEPALIVE;
const int holdfast_tcp_user_timeout = 0;
const int holdfast_spawn_closing_files = POSIX_SPAWN_CLOEXEC_DEFAULT;

bool holdfast_is_macos(void) { return true; }

uint32_t holdfast_tcp_input_age(int socket) {
  (void)socket;
  return 0;
}

// Here, fsync alone leaves data in the drive's cache.
bool holdfast_flush_file(int file) { return fcntl(file, F_FULLFSYNC) == 0; }
bool holdfast_flush_data(int file) { return holdfast_flush_file(file); }

int holdfast_unread_bytes(int file, bool is_pipe) { return -1; }

bool holdfast_file_system_name(const char *path, char *name, int capacity) {
  struct statfs status;
  if (statfs(path, &status) != 0) return false;
  strlcpy(name, status.f_fstypename, (size_t)capacity);
  return true;
}

static int open_socket(int family, int type) {
  int file = socket(family, type, 0);
  if (file >= 0) fcntl(file, F_SETFD, FD_CLOEXEC);
  return file;
}

int holdfast_stream_socket(int family) { return open_socket(family, SOCK_STREAM); }
int holdfast_datagram_socket(int family) { return open_socket(family, SOCK_DGRAM); }

void holdfast_name_thread(const char *name) { pthread_setname_np(name); }

void holdfast_init_condition(void *condition) { pthread_cond_init(condition, 0); }

void holdfast_wait_for_condition(void *condition, void *mutex, int64_t milliseconds) {
  struct timespec span = {.tv_sec = milliseconds / 1000, .tv_nsec = milliseconds % 1000 * 1000000};
  pthread_cond_timedwait_relative_np(condition, mutex, &span);
}

int64_t holdfast_continuous_nanoseconds(void) { return (int64_t)clock_gettime_nsec_np(CLOCK_MONOTONIC); }

uint64_t holdfast_exchange_lock_limit(uint64_t limit) { return 0; }

/// `buffer` has ARG_MAX bytes.
static bool has_mark(pid_t id, const char *mark, char *buffer) {
  int name[] = {CTL_KERN, KERN_PROCARGS2, id};
  size_t size = ARG_MAX;
  return sysctl(name, 3, buffer, &size, 0, 0) == 0 && memmem(buffer, size, mark, strlen(mark));
}

int holdfast_list_processes(const char *mark, struct holdfast_process *processes, int capacity) {
  pid_t *ids = calloc((size_t)capacity, sizeof *ids);
  char *buffer = malloc(ARG_MAX);
  int listed = ids && buffer ? proc_listallpids(ids, capacity * (int)sizeof *ids) : 0;
  int count = 0;
  for (int i = 0; i < listed; i++) {
    struct proc_bsdshortinfo info;
    if (proc_pidinfo(ids[i], PROC_PIDT_SHORTBSDINFO, 0, &info, sizeof info) != sizeof info || info.pbsi_status == SZOMB) continue;
    processes[count++] = (struct holdfast_process){ids[i], (int)info.pbsi_ppid, has_mark(ids[i], mark, buffer)};
  }
  free(ids);
  free(buffer);
  return count;
}
#endif
