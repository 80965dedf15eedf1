#pragma once
#include <stdint.h>
#include <sys/types.h>

/// The bytes in the pipe of `holdfast_run_trial`: one before each call, one after it, and one if the copy traps or has used up its processor time.
enum { HOLDFAST_BEGUN = 'b', HOLDFAST_DONE = 'd', HOLDFAST_TRAPPED = 't' };

/// Runs body(context, 0), body(context, 1), … body(context, count - 1) in a forked copy of this process, which then ends.
///
/// Returns a pipe's end for reading: the copy writes HOLDFAST_BEGUN before each call and HOLDFAST_DONE after it, and the pipe ends
/// with the copy. Returns -1 with errno if the fork fails. The copy has one thread, no open files except the pipe and the standard
/// streams, writes no core file, and ends with this process. SIGXCPU ends it after `cpu_seconds` of processor time, and it may use
/// `memory` more bytes of address space than this process. The caller must wait for `child`.
int holdfast_run_trial(
    int count, unsigned cpu_seconds, uint64_t memory, void (*body)(void *context, int number), void *context, pid_t *child);

/// The processor time of process `child` in nanoseconds; 0 if unknown.
uint64_t holdfast_process_cpu(pid_t child);

/// Makes a trap (SIGILL, SIGTRAP, SIGSEGV, SIGBUS, SIGFPE, SIGABRT) write a crash report to standard error and end the process at once.
/// Otherwise the Swift runtime's backtracer keeps it alive for seconds, with its sockets and locks.
///
/// With `force`, that holds for all threads. Without it, a trap on a thread other than a node's loop goes to the runtime's handler, so
/// that the host program keeps its backtraces. A handler that the program has installed then stays in place, except that its handler of
/// SIGBUS only gets the faults outside of execution files.
void holdfast_catch_traps(int force);

/// Makes SIGHUP, SIGINT, SIGQUIT and SIGTERM end the process with exit code 128 + the signal. Process 1 of a container needs this, as the
/// kernel ignores its signals without a handler.
void holdfast_end_by_signals(void);

/// Marks this thread as a node's loop, and gives it a separate stack for signal handlers, as an endless recursion uses up its own.
void holdfast_guard_thread(void);

/// Writes `reason` and the current execution to standard error, and avoids waiting. Async-signal-safe.
void holdfast_write_crash_report(const char *reason);

/// Writes the same and aborts, with a core file if the system writes any.
__attribute__((noreturn)) void holdfast_abort(const char *reason);

/// The thread's processor clock, for `holdfast_clock_nanoseconds`; -1 if there is none.
int holdfast_thread_clock(void);

/// 0 if the clock cannot be read.
uint64_t holdfast_clock_nanoseconds(int clock);

uint64_t holdfast_monotonic_nanoseconds(void);
void holdfast_sleep_milliseconds(unsigned milliseconds);
