// Preloaded for the thread sanitizer. Swift's runtime is not instrumented, so the sanitizer misses two ways in which it orders
// threads, and reports what they protect: a Mutex that has to wait, and a continuation that is resumed before its task suspends.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdint.h>

#define SWIFT __attribute__((swiftcall))
#define SELF __attribute__((swift_context))
#define ASYNC __attribute__((swiftasynccall))
#define ASYNC_CONTEXT __attribute__((swift_async_context))

// The beginning of an async function's context, which is part of Swift's ABI.
typedef struct Context Context;
typedef ASYNC void Resume(ASYNC_CONTEXT Context *context);
struct Context {
    Context *parent;
    Resume *resume;
};

#define LOCK "$s15Synchronization12_MutexHandleV9_lockSlowyys6UInt32VF"
#define UNLOCK "$s15Synchronization12_MutexHandleV11_unlockSlowyyF"

// Weak, as the tests' child processes load this library too.
__attribute__((weak)) void __tsan_acquire(void *address);
__attribute__((weak)) void __tsan_release(void *address);
__attribute__((weak)) SWIFT void *swift_task_getCurrent(void);

static SWIFT void (*original_lock)(uint32_t thread, SELF void *mutex);
static SWIFT void (*original_unlock)(SELF void *mutex);
static ASYNC void (*original_await)(Context *context);

__attribute__((constructor)) static void find_originals(void) {
    original_lock = dlsym(RTLD_NEXT, LOCK);
    original_unlock = dlsym(RTLD_NEXT, UNLOCK);
    original_await = dlsym(RTLD_NEXT, "swift_continuation_await");
}

// Without contention, the caller itself changes an atomic at the same address, which the sanitizer sees.
SWIFT void lock(uint32_t thread, SELF void *mutex) __asm__(LOCK);
SWIFT void lock(uint32_t thread, SELF void *mutex) {
    original_lock(thread, mutex);
    if (__tsan_acquire) __tsan_acquire(mutex);
}

SWIFT void unlock(SELF void *mutex) __asm__(UNLOCK);
SWIFT void unlock(SELF void *mutex) {
    if (__tsan_release) __tsan_release(mutex);
    original_unlock(mutex);
}

// Set for the duration of one call, as the runtime calls `resume` only if the task need not suspend.
static _Thread_local Resume *original_resume;

// The runtime has released the task's address when it resumed the continuation.
static ASYNC void resume(ASYNC_CONTEXT Context *context) {
    if (__tsan_acquire) __tsan_acquire(swift_task_getCurrent());
    return original_resume(context);
}

ASYNC void swift_continuation_await(Context *context) {
    original_resume = context->resume;
    context->resume = resume;
    return original_await(context);
}
