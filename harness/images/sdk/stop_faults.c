// The program in $ANTITHESIS_STOP_FAULTS. It sends its argument, a number of seconds, to the harness.
// The answer is `ok` once all faults are healed, or else an error for stderr.

#include <sys/socket.h>
#include <sys/un.h>

#include "system_call.h"

static const struct sockaddr_un HARNESS = {AF_UNIX, CHANNELS "stop-faults"};
static const char NO_ANSWER[] = "stop-faults: the harness does not answer\n";

static int ask(const char *seconds) {
    char answer[200];
    long length = 0;
    long stream = system_call(SYS_socket, AF_UNIX, SOCK_STREAM, 0, 0, 0);
    if (system_call(SYS_connect, stream, (long)&HARNESS, sizeof HARNESS, 0, 0) == 0) {
        system_call(SYS_write, stream, (long)seconds, (long)text_length(seconds) + 1, 0, 0);
        length = system_call(SYS_read, stream, (long)answer, sizeof answer, 0, 0);
    }
    if (length <= 0) {
        system_call(SYS_write, 2, (long)NO_ANSWER, sizeof NO_ANSWER - 1, 0, 0);
        return 1;
    }
    if (length == 2 && answer[0] == 'o' && answer[1] == 'k') {
        return 0;
    }
    system_call(SYS_write, 2, (long)answer, length, 0, 0);
    return 1;
}

// The stack begins with the number of arguments, and then has their addresses.
__attribute__((used)) void start(const long *stack) {
    system_call(SYS_exit_group, ask(stack[0] == 2 ? (const char *)stack[2] : ""), 0, 0, 0, 0);
}

#if defined(__x86_64__)
__asm__(".text\n.globl _start\n_start: mov %rsp, %rdi\ncall start");
#else
__asm__(".text\n.globl _start\n_start: mov x0, sp\nbl start");
#endif
