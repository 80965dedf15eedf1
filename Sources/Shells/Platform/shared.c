// Calls that are the same in C on both systems, but that Swift imports with different types or not at all.
#define _GNU_SOURCE
#include "platform.h"

#include <dlfcn.h>
#include <signal.h>
#include <sys/random.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

const int holdfast_send_without_signal = MSG_NOSIGNAL;

uint64_t holdfast_open_files_limit(void) {
  struct rlimit limit;
  return getrlimit(RLIMIT_NOFILE, &limit) == 0 ? limit.rlim_cur : UINT64_MAX;
}

void holdfast_raise_open_files_limit(uint64_t wanted) {
  struct rlimit limit;
  if (getrlimit(RLIMIT_NOFILE, &limit) != 0 || limit.rlim_cur >= wanted) return;
  limit.rlim_cur = wanted < limit.rlim_max ? wanted : limit.rlim_max;
  setrlimit(RLIMIT_NOFILE, &limit);
}

bool holdfast_fill_random(void *bytes, int count) { return getentropy(bytes, (size_t)count) == 0; }

bool holdfast_is_signal_ignored(int number) {
  struct sigaction action;
  return sigaction(number, 0, &action) == 0 && action.sa_handler == SIG_IGN;
}

void holdfast_set_niceness(int id, int niceness) { setpriority(PRIO_PROCESS, (id_t)id, niceness); }

const char *holdfast_own_image(void) {
  Dl_info image;
  return dladdr((const void *)holdfast_own_image, &image) ? image.dli_fname : 0;
}
