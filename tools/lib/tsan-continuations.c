// Preloaded for the thread sanitizer. If a continuation is resumed before its task has suspended, Swift's runtime does not
// tell the sanitizer that this orders the two threads, and each value that it passes is reported as a race.
#define _GNU_SOURCE
#include <dlfcn.h>

#define ASYNC __attribute__((swiftasynccall))

// Weak, as the tests' child processes load this library too.
__attribute__((weak)) void __tsan_acquire(void *address);
__attribute__((weak, swiftcall)) void *swift_task_getCurrent(void);

static ASYNC void (*original)(void *context);

__attribute__((constructor)) static void find_original(void) { original = dlsym(RTLD_NEXT, "swift_continuation_await"); }

// The runtime releases the task's address when it resumes a continuation.
ASYNC void swift_continuation_await(void *context) {
    if (__tsan_acquire) __tsan_acquire(swift_task_getCurrent());
    return original(context);
}
