#define _GNU_SOURCE
#include "execution_file.h"
#include "trial.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

// Everything that a handler calls is async-signal-safe: no allocation, no lock, no stdio.

static const int traps[] = {SIGILL, SIGTRAP, SIGSEGV, SIGBUS, SIGFPE, SIGABRT};
enum { TRAPS = sizeof traps / sizeof *traps };

static struct sigaction before_main[TRAPS];
/// The handlers that ours have replaced, by signal.
static struct sigaction replaced[NSIG];
/// Set if a replaced handler gets the signal on a node's thread too: that is the program's own handler of SIGBUS.
static volatile sig_atomic_t is_programs[NSIG];
/// Set if Holdfast is the program, and not a library in another one.
static volatile sig_atomic_t owns_process;
/// Has a value on the threads of nodes' loops. The first use of a `_Thread_local` may allocate, but this does not.
static pthread_key_t node_thread;
/// Under such a limit, the runtime and libraries trap wherever an allocation or a new thread happens to fail.
static int has_address_limit;

static int is_limited(int resource) {
  struct rlimit limit;
  return getrlimit(resource, &limit) == 0 && limit.rlim_cur != RLIM_INFINITY;
}

__attribute__((constructor)) static void note_handlers(void) {
  for (int i = 0; i < TRAPS; i++) sigaction(traps[i], 0, &before_main[i]);
  pthread_key_create(&node_thread, 0);
  has_address_limit = is_limited(RLIMIT_DATA) || is_limited(RLIMIT_AS);
}

// MARK: Crash reports

/// Builds a line without allocating.
struct line {
  char text[1536];
  size_t count;
};

static void add_byte(struct line *line, char byte) {
  if (line->count < sizeof line->text - 1) line->text[line->count++] = byte;
}

static void add(struct line *line, const char *text) {
  while (*text) add_byte(line, *text++);
}

/// Adds a field of the execution file, which is two bytes of length and the bytes, without control characters.
static size_t add_field(struct line *line, const unsigned char *page, size_t offset) {
  size_t count = page[offset] | (size_t)page[offset + 1] << 8;
  offset += 2;
  for (size_t i = 0; i < count && offset + i < 2048; i++) {
    unsigned char byte = page[offset + i];
    add_byte(line, byte < 0x20 || byte == 0x7F ? '?' : (char)byte);
  }
  return offset + count;
}

void holdfast_write_crash_report(const char *reason) {
  holdfast_save_pages();
  struct line line = {.count = 0};
  add(&line, "holdfast: ");
  add(&line, reason);
  const unsigned char *page = holdfast_newest_page();
  if (page && page[0] != 0) {
    // Kind, entity and name, as `ExecutionFile` writes them.
    add(&line, page[0] == 2 ? "; it was running a query: " : page[0] == 3 ? "; it was loading an entity: " : "; it was deciding a command: ");
    size_t offset = add_field(&line, page, 16);
    add_byte(&line, '/');
    if (offset < 2048) offset = add_field(&line, page, offset);
    if (offset < 2048 && (page[offset] | page[offset + 1]) != 0) {
      add_byte(&line, ' ');
      add_field(&line, page, offset);
    }
  }
  if (has_address_limit) {
    add(&line, "\nholdfast: the address space is limited, which may be the cause. Remove `ulimit -d` and `ulimit -v` (LimitDATA");
    add(&line, " and LimitAS in systemd), and limit the memory with a cgroup instead");
  }
  line.text[line.count++] = '\n';
  // A reader that has stopped reading must not delay the end of the process.
  struct pollfd output = {.fd = STDERR_FILENO, .events = POLLOUT};
  if (poll(&output, 1, 0) == 1 && (output.revents & POLLOUT) && write(STDERR_FILENO, line.text, line.count) < 0) return;
}

static const char *name(int signal) {
  switch (signal) {
  case SIGILL: return "the process ends by SIGILL";
  case SIGTRAP: return "the process ends by SIGTRAP";
  case SIGSEGV: return "the process ends by SIGSEGV";
  case SIGBUS: return "the process ends by SIGBUS";
  case SIGFPE: return "the process ends by SIGFPE";
  default: return "the process ends by SIGABRT";
  }
}

static void end(int number) { _exit(128 + number); }

/// Calls the replaced handler as the kernel would have. Returns 0 if there is none.
static int pass_on(int number, siginfo_t *info, void *context) {
  struct sigaction earlier = replaced[number];
  if (earlier.sa_handler == SIG_DFL || earlier.sa_handler == SIG_IGN) return 0;
  holdfast_save_pages();
  if (earlier.sa_flags & SA_RESETHAND) replaced[number].sa_handler = SIG_DFL;
  pthread_sigmask(SIG_BLOCK, &earlier.sa_mask, 0);
  if (earlier.sa_flags & SA_NODEFER) {
    // Swift's backtracer probes memory, and catches the faults that this causes.
    sigset_t own;
    sigemptyset(&own);
    sigaddset(&own, number);
    pthread_sigmask(SIG_UNBLOCK, &own, 0);
  }
  if (earlier.sa_flags & SA_SIGINFO) earlier.sa_sigaction(number, info, context);
  else earlier.sa_handler(number);
  return 1;
}

static void trapped(int number, siginfo_t *info, void *context) {
  int error = errno;
  if (number == SIGBUS && info->si_code > 0 && (holdfast_detach_page(info->si_addr) || holdfast_wait_for_space())) {
    errno = error;
    return;
  }
  // The program's own handler may recover from the signal.
  if (!is_programs[number]) holdfast_record_trapped_handler();
  int is_in_host = !owns_process && !pthread_getspecific(node_thread);
  if ((is_in_host || is_programs[number]) && pass_on(number, info, context)) {
    errno = error;
    return;
  }
  holdfast_write_crash_report(name(number));
  // A fault happens again after the return; a signal that was sent is sent again.
  signal(number, SIG_DFL);
  if (info->si_code <= 0) {
    if (getpid() == 1) end(number);
    raise(number);
  }
  errno = error;
}

void holdfast_catch_traps(int force) {
  if (force) owns_process = 1;
  for (int i = 0; i < TRAPS; i++) {
    struct sigaction now;
    if (sigaction(traps[i], 0, &now) != 0) continue;
    int is_ours = (now.sa_flags & SA_SIGINFO) && now.sa_sigaction == trapped;
    int is_default = !(now.sa_flags & SA_SIGINFO) && now.sa_handler == SIG_DFL;
    int is_from_before = now.sa_flags == before_main[i].sa_flags && now.sa_sigaction == before_main[i].sa_sigaction;
    if (is_ours) continue;
    if (!(is_default || is_from_before || force)) {
      if (traps[i] != SIGBUS || now.sa_handler == SIG_IGN) continue;
      is_programs[SIGBUS] = 1;
    }
    replaced[traps[i]] = now;
    struct sigaction action;
    memset(&action, 0, sizeof action);
    action.sa_sigaction = trapped;
    action.sa_flags = SA_SIGINFO | SA_ONSTACK;
    sigemptyset(&action.sa_mask);
    sigaction(traps[i], &action, 0);
  }
}

void holdfast_end_by_signals(void) {
  if (getpid() != 1) return;
  static const int endings[] = {SIGHUP, SIGINT, SIGQUIT, SIGTERM};
  for (size_t i = 0; i < sizeof endings / sizeof *endings; i++) {
    struct sigaction now;
    if (sigaction(endings[i], 0, &now) == 0 && !(now.sa_flags & SA_SIGINFO) && now.sa_handler == SIG_DFL) signal(endings[i], end);
  }
}

void holdfast_guard_thread(void) {
  pthread_setspecific(node_thread, &node_thread);
  stack_t present;
  if (sigaltstack(0, &present) == 0 && !(present.ss_flags & SS_DISABLE)) return;
  size_t size = 64 << 10;
  void *memory = mmap(0, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  if (memory == MAP_FAILED) return;
  stack_t stack = {.ss_sp = memory, .ss_size = size, .ss_flags = 0};
  sigaltstack(&stack, 0);
}

void holdfast_abort(const char *reason) {
  holdfast_write_crash_report(reason);
  signal(SIGABRT, SIG_DFL);
  if (getpid() == 1) end(SIGABRT);
  abort();
}

// MARK: Clocks

int holdfast_thread_clock(void) {
#ifdef __linux__
  clockid_t clock;
  return pthread_getcpuclockid(pthread_self(), &clock) == 0 ? (int)clock : -1;
#else
  return -1;
#endif
}

uint64_t holdfast_clock_nanoseconds(int clock) {
  struct timespec time;
  if (clock_gettime((clockid_t)clock, &time) != 0) return 0;
  return (uint64_t)time.tv_sec * 1000000000 + (uint64_t)time.tv_nsec;
}

uint64_t holdfast_monotonic_nanoseconds(void) { return holdfast_clock_nanoseconds(CLOCK_MONOTONIC); }

void holdfast_sleep_milliseconds(unsigned milliseconds) {
  struct timespec rest = {.tv_sec = milliseconds / 1000, .tv_nsec = (long)(milliseconds % 1000) * 1000000};
  while (nanosleep(&rest, &rest) != 0 && errno == EINTR) {
  }
}
