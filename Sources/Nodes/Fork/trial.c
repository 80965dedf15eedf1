#define _GNU_SOURCE
#include "trial.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>
#ifdef __linux__
#include <sys/prctl.h>
#include <sys/syscall.h>
#endif

// In C, as Swift cannot call fork, and the code between it and `body` must not allocate.

/// Closes all files but standard input, output, error and `kept`.
static void close_others(int kept) {
#ifdef SYS_close_range
  // A single call, as a node may have up to a million files open.
  if (syscall(SYS_close_range, (unsigned)kept + 1, ~0u, 0u) == 0 &&
      (kept == 3 || syscall(SYS_close_range, 3u, (unsigned)kept - 1, 0u) == 0))
    return;
#endif
  long files = sysconf(_SC_OPEN_MAX);
  if (files < 0 || files > 65536) files = 65536;
  for (int file = 3; file < files; file++)
    if (file != kept) close(file);
}

/// Set in the copy only.
static int report_end = -1;

/// Through the pipe, as a process that ignores SIGCHLD gets no exit status.
static void report_trap(int number) {
  char trapped = HOLDFAST_TRAPPED;
  _exit(write(report_end, &trapped, 1) == 1 ? 128 + number : 1);
}

static void report_traps(int pipe_end) {
  report_end = pipe_end;
  // The trap may be an overflow of the thread's own stack.
  static char room[128 << 10];
  stack_t stack = {.ss_sp = room, .ss_size = sizeof room};
  sigaltstack(&stack, 0);
  struct sigaction action = {.sa_handler = report_trap, .sa_flags = SA_ONSTACK};
  int traps[] = {SIGILL, SIGTRAP, SIGSEGV, SIGBUS, SIGFPE, SIGABRT, SIGXCPU};
  for (size_t i = 0; i < sizeof traps / sizeof *traps; i++) sigaction(traps[i], &action, 0);
#ifdef __APPLE__
  // Apple's libraries abort when some of them are used after a fork, so an abort proves nothing about the application's code.
  // Swift's own traps raise other signals.
  signal(SIGABRT, SIG_DFL);
#endif
}

/// When memory runs out, the kernel should kill the copy and not the node.
static void volunteer_for_kill(void) {
#ifdef __linux__
  int file = open("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC);
  if (file < 0) return;
  (void)!write(file, "1000", 4);
  close(file);
#endif
}

static void detach(int pipe_end) {
  report_traps(pipe_end);
  signal(SIGTERM, SIG_DFL);
  signal(SIGINT, SIG_DFL);
  sigset_t none;
  sigemptyset(&none);
  sigprocmask(SIG_SETMASK, &none, 0);
  struct rlimit no_core = {0, 0};
  setrlimit(RLIMIT_CORE, &no_core);
  // The copy must not keep ports and locks open when the process ends.
  close_others(pipe_end);
  volunteer_for_kill();
}

static void lower(int resource, rlim_t soft, rlim_t hard) {
  struct rlimit limit;
  if (getrlimit(resource, &limit) != 0) return;
  if (limit.rlim_max < hard) hard = limit.rlim_max;
  if (soft > hard) soft = hard;
  limit.rlim_cur = soft;
  limit.rlim_max = hard;
  setrlimit(resource, &limit);
}

/// The size of this process's address space in bytes; 0 if unknown.
static uint64_t address_space(void) {
#ifdef __linux__
  char text[64];
  int file = open("/proc/self/statm", O_RDONLY | O_CLOEXEC);
  if (file < 0) return 0;
  ssize_t count = read(file, text, sizeof text - 1);
  close(file);
  if (count <= 0) return 0;
  text[count] = 0;
  return strtoull(text, 0, 10) * (uint64_t)sysconf(_SC_PAGESIZE);
#else
  return 0;
#endif
}

int holdfast_run_trial(
    int count, unsigned cpu_seconds, uint64_t memory, void (*body)(void *context, int number), void *context, pid_t *child) {
  int ends[2];
  if (pipe(ends) != 0) return -1;
  uint64_t space = address_space();
  pid_t parent = getpid();
  pid_t copy = fork();
  if (copy < 0) {
    int error = errno;
    close(ends[0]);
    close(ends[1]);
    errno = error;
    return -1;
  }
  if (copy == 0) {
#ifdef __linux__
    prctl(PR_SET_PDEATHSIG, SIGKILL);
#endif
    if (getppid() != parent) _exit(0);
    detach(ends[1]);
    lower(RLIMIT_CPU, cpu_seconds, cpu_seconds + 1);
    if (space > 0) lower(RLIMIT_AS, space + memory, space + memory);
    for (int number = 0; number < count; number++) {
      char begun = HOLDFAST_BEGUN, done = HOLDFAST_DONE;
      if (write(ends[1], &begun, 1) != 1) _exit(1);
      body(context, number);
      if (write(ends[1], &done, 1) != 1) _exit(1);
    }
    _exit(0);
  }
  close(ends[1]);
  fcntl(ends[0], F_SETFD, FD_CLOEXEC);
  *child = copy;
  return ends[0];
}

uint64_t holdfast_process_cpu(pid_t child) {
#ifdef __linux__
  clockid_t clock;
  if (clock_getcpuclockid(child, &clock) != 0) return 0;
  return holdfast_clock_nanoseconds((int)clock);
#else
  return 0;
#endif
}
