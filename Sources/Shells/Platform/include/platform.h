#pragma once
#include <stdbool.h>
#include <stdint.h>

// The system calls and constants that differ between Linux and macOS. They are in C, because a C compiler on Linux can check the
// branches for macOS, and the Swift compiler cannot (tools/checks/platforms).
//
// This header includes no system types, as Swift would attribute them to this module.

/// For behaviour that differs. Unlike with `#if`, both sides of a condition on it are compiled everywhere.
bool holdfast_is_macos(void);

// MARK: Files

/// Flushes a file through the drive's cache. Returns false and sets errno if that fails.
bool holdfast_flush_file(int file);
/// The same, but it may skip metadata that is not needed to read the data.
bool holdfast_flush_data(int file);

/// The bytes that the reader has yet to take from a pipe or socket, given its writing end. Returns -1 if unknown, as on macOS.
int holdfast_unread_bytes(int file, bool is_pipe);

/// Copies the name of the file system of `path` into `name`. Returns false if unknown, as on Linux, where only /proc has it.
bool holdfast_file_system_name(const char *path, char *name, int capacity);

/// How many files this process may open; UINT64_MAX if unknown.
uint64_t holdfast_open_files_limit(void);
/// Raises that limit towards `wanted`, as far as the hard limit allows. Never lowers it.
void holdfast_raise_open_files_limit(uint64_t wanted);

// MARK: Sockets

/// These open a socket that child processes do not inherit. They return -1 and set errno if that fails.
int holdfast_stream_socket(int family);
int holdfast_datagram_socket(int family);

/// The TCP option for the idle time before the first keep-alive probe.
extern const int holdfast_tcp_keep_idle;
/// The TCP option that limits how long sent data may stay unacknowledged; 0 if there is none.
extern const int holdfast_tcp_user_timeout;
/// How many milliseconds ago a TCP socket last received data, or was connected; 0 if the system does not report that.
uint32_t holdfast_tcp_input_age(int socket);
/// The flag of `send` that suppresses SIGPIPE.
extern const int holdfast_send_without_signal;

// MARK: Threads and time

/// Sets the name of the calling thread that debuggers and `top` show. Linux cuts it to 15 bytes.
void holdfast_name_thread(const char *name);

/// Initializes a `pthread_cond_t` for `holdfast_wait_for_condition`.
void holdfast_init_condition(void *condition);
/// Waits for it with a locked `pthread_mutex_t`. Changes of the wall clock do not affect the timeout.
void holdfast_wait_for_condition(void *condition, void *mutex, int64_t milliseconds);

/// A monotonic time that keeps running while the machine sleeps.
int64_t holdfast_continuous_nanoseconds(void);

/// Fills at most 256 bytes from the system's random generator. Returns false if it has none.
bool holdfast_fill_random(void *bytes, int count);

// MARK: Processes

bool holdfast_is_signal_ignored(int number);

/// Sets the niceness of a thread on Linux, or of a process on macOS. The ID 0 stands for the caller.
void holdfast_set_niceness(int id, int niceness);

/// The flag of `posix_spawn` that closes all files that are not passed explicitly; 0 if there is none.
extern const int holdfast_spawn_closing_files;

/// Sets Linux's limit on file locks, and returns the previous one. Does nothing on macOS.
uint64_t holdfast_exchange_lock_limit(uint64_t limit);

/// The path of the executable or bundle that this code is linked into; null if unknown.
const char *holdfast_own_image(void);

struct holdfast_process {
  int id;
  int parent;
  /// Whether its arguments or its environment contain the mark.
  bool has_mark;
};

/// Lists up to `capacity` running processes on macOS, and returns their number. Returns 0 on Linux, which has them in /proc.
int holdfast_list_processes(const char *mark, struct holdfast_process *processes, int capacity);
