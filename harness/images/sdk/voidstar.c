// The library that the Antithesis SDKs load from /usr/lib/libvoidstar.so. It has the functions of
// their published header `instrumentation.h`. Coverage and guidance are ignored.

#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/uio.h>

#include "system_call.h"

// A statically linked program does not export it.
extern char *getenv(const char *name) __attribute__((weak));

// Programs such as `su` and nginx clear the environment, so each variable has a default.
static long open_named(const char *variable, const char *fallback, long flags) {
    const char *path = getenv ? getenv(variable) : NULL;
    long name = (long)(path ? path : fallback);
    return system_call(SYS_openat, AT_FDCWD, name, flags | O_CLOEXEC, 0666, 0);
}

static void write_line(long file, const char *text, size_t length) {
    for (size_t done = 0; done <= length;) {
        struct iovec parts[] = {{(void *)(text + done), length - done}, {"\n", 1}};
        long written = system_call(SYS_writev, file, (long)parts, 2, 0, 0);
        if (written > 0) {
            done += (size_t)written;
        } else if (written != -EINTR) {
            return;
        }
    }
}

void fuzz_json_data(const char *data, size_t length) {
    // Opened each time, because daemons close the descriptors that they do not know.
    long file = open_named("BREAKWATER_ASSERTIONS", CHANNELS "node.sdk", O_WRONLY | O_CREAT | O_APPEND);
    if (file < 0) {
        write_line(2, data, length);
        return;
    }
    // A pipe may mix long lines of several processes.
    while (system_call(SYS_flock, file, LOCK_EX, 0, 0, 0) == -EINTR) {
    }
    write_line(file, data, length);
    system_call(SYS_flock, file, LOCK_UN, 0, 0, 0);
    system_call(SYS_close, file, 0, 0, 0, 0);
}

// The state of the generator, in a file that the harness has seeded. All processes of a command
// share it, so that they never repeat each other's numbers.
static uint64_t *random_state;

__attribute__((constructor)) static void map_random_state(void) {
    long file = open_named("BREAKWATER_RANDOM", CHANNELS "node.random", O_RDWR);
    if (file >= 0) {
        long address = system_call(SYS_mmap, 0, 8, PROT_READ | PROT_WRITE, MAP_SHARED, file);
        random_state = address > 0 ? (uint64_t *)address : NULL;
        system_call(SYS_close, file, 0, 0, 0, 0);
    }
}

// SplitMix64 (Steele, Lea and Flood, 2014).
uint64_t fuzz_get_random(void) {
    uint64_t value = 0;
    if (!random_state) {
        system_call(SYS_getrandom, (long)&value, sizeof value, 0, 0, 0);
        return value;
    }
    value = __atomic_add_fetch(random_state, 0x9e3779b97f4a7c15, __ATOMIC_RELAXED);
    value = (value ^ value >> 30) * 0xbf58476d1ce4e5b9;
    value = (value ^ value >> 27) * 0x94d049bb133111eb;
    return value ^ value >> 31;
}

int fuzz_getchar(void) { return fuzz_get_random() & 0xff; }
bool fuzz_coin_flip(void) { return fuzz_get_random() & 1; }

size_t fuzz_getblob(void *buffer, size_t size) {
    for (size_t index = 0; index < size; index++) {
        ((unsigned char *)buffer)[index] = (unsigned char)fuzz_getchar();
    }
    return size;
}

void fuzz_info_data(const char *text, size_t length) { write_line(2, text, length); }
void fuzz_error_data(const char *text, size_t length) { write_line(2, text, length); }
void fuzz_info_message(const char *text) { write_line(2, text, text_length(text)); }
void fuzz_error_message(const char *text) { write_line(2, text, text_length(text)); }
void fuzz_exit(int status) { system_call(SYS_exit_group, status, 0, 0, 0, 0); }

// Nothing is buffered.
void fuzz_flush(void) {}

#pragma GCC diagnostic ignored "-Wunused-parameter"
void fuzz_set_source_name(const char *name) {}
void fuzz_png(const void *png, size_t length) {}
void fuzz_bytes(const void *bytes, size_t length) {}
void fuzz_kv32_pairs(const uint32_t *pairs, size_t length) {}
void __sanitizer_cov_trace_pc_guard_init(uint32_t *start, uint32_t *stop) {}
void __sanitizer_cov_trace_pc_guard(uint32_t *guard) {}
void __sanitizer_cov_trace_pc_guard_internal(uint32_t *guard, uint64_t address) {}
size_t init_coverage_module(size_t edges, const char *symbols) { return 0; }

// False lets the caller leave out further calls for this edge.
bool notify_coverage(size_t edge) { return false; }
