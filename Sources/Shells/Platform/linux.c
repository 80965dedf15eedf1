#define _GNU_SOURCE
#include "platform.h"

#ifdef __linux__
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

const int holdfast_tcp_keep_idle = TCP_KEEPIDLE;
const int holdfast_tcp_user_timeout = TCP_USER_TIMEOUT;
const int holdfast_spawn_closing_files = 0;

bool holdfast_is_macos(void) { return false; }

uint32_t holdfast_tcp_input_age(int socket) {
  struct tcp_info info;
  socklen_t length = sizeof info;
  return getsockopt(socket, IPPROTO_TCP, TCP_INFO, &info, &length) == 0 ? info.tcpi_last_data_recv : 0;
}

bool holdfast_flush_file(int file) { return fsync(file) == 0; }
bool holdfast_flush_data(int file) { return fdatasync(file) == 0; }

int holdfast_unread_bytes(int file, bool is_pipe) {
  int count = 0;
  return ioctl(file, is_pipe ? FIONREAD : TIOCOUTQ, &count) == 0 ? count : -1;
}

bool holdfast_file_system_name(const char *path, char *name, int capacity) { return false; }

int holdfast_stream_socket(int family) { return socket(family, SOCK_STREAM | SOCK_CLOEXEC, 0); }
int holdfast_datagram_socket(int family) { return socket(family, SOCK_DGRAM | SOCK_CLOEXEC, 0); }

void holdfast_name_thread(const char *name) { prctl(PR_SET_NAME, name); }

void holdfast_init_condition(void *condition) {
  pthread_condattr_t attributes;
  pthread_condattr_init(&attributes);
  pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
  pthread_cond_init(condition, &attributes);
  pthread_condattr_destroy(&attributes);
}

void holdfast_wait_for_condition(void *condition, void *mutex, int64_t milliseconds) {
  struct timespec end;
  clock_gettime(CLOCK_MONOTONIC, &end);
  int64_t nanoseconds = end.tv_nsec + milliseconds % 1000 * 1000000;
  end.tv_sec += milliseconds / 1000 + nanoseconds / 1000000000;
  end.tv_nsec = nanoseconds % 1000000000;
  pthread_cond_timedwait(condition, mutex, &end);
}

int64_t holdfast_continuous_nanoseconds(void) {
  struct timespec time = {0};
  clock_gettime(CLOCK_BOOTTIME, &time);
  return (int64_t)time.tv_sec * 1000000000 + time.tv_nsec;
}

uint64_t holdfast_exchange_lock_limit(uint64_t limit) {
  struct rlimit own = {0};
  getrlimit(RLIMIT_LOCKS, &own);
  setrlimit(RLIMIT_LOCKS, &(struct rlimit){limit, own.rlim_max});
  return own.rlim_cur;
}

int holdfast_list_processes(const char *mark, struct holdfast_process *processes, int capacity) { return 0; }
#endif
