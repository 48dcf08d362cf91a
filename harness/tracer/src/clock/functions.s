# The functions that replace those of the kernel's vDSO. They read and move the virtual clock without
# a system call.
#
# The page before them, as mod.rs writes it (offsets in bytes):
#    0  u64  time of the world (nanoseconds since its start)
#    8  u64  cost of reading the clock (nanoseconds)
#   16  u64  time at which a thread that only reads the clock gives way to others
#   24  u64  the wall clock at the start of the world (nanoseconds since 1970)
#   32  u64  the monotonic clock at the start of the world (nanoseconds)
#   40  u64  mask for the jitter of a read (nanoseconds)

    .pushsection .rodata.breakwater_tracer_clock, "a", @progbits
    .balign 16
    .globl breakwater_tracer_clock
    .hidden breakwater_tracer_clock
    .globl breakwater_tracer_clock_end
    .hidden breakwater_tracer_clock_end
    .globl breakwater_tracer_clock_offsets
    .hidden breakwater_tracer_clock_offsets
breakwater_tracer_clock:
.Lsealed_start:

    # Adds the cost and the jitter to the clock, and returns the time in rax. Keeps rdi and rsi.
.Lsealed_read:
    lea rcx, [rip + .Lsealed_start - 4096]
    # The jitter is a hash of the time.
    movabs r11, 0x9e3779b97f4a7c15
    mov rax, [rcx]
    imul rax, r11
    bswap rax
    imul rax, r11
    shr rax, 56
    and rax, [rcx + 40]
    add rax, [rcx]
    add rax, [rcx + 8]
    mov [rcx], rax
    cmp rax, [rcx + 16]
    jb 1f
    # sched_yield: the tracer lets another thread run, and sets the next limit.
    mov eax, 24
    syscall
    lea rcx, [rip + .Lsealed_start - 4096]
    mov rax, [rcx]
1:  ret

    # int clock_gettime(clockid_t edi, struct timespec *rsi)
    .balign 16
.Lsealed_gettime:
    call .Lsealed_read
    # CLOCK_REALTIME, CLOCK_REALTIME_COARSE and CLOCK_TAI
    cmp edi, 0
    je 1f
    cmp edi, 5
    je 1f
    cmp edi, 11
    je 1f
    # The processor time of the process or thread: half of the time.
    lea edx, [rdi - 2]
    cmp edx, 1
    jbe 2f
    add rax, [rcx + 32]
    jmp 3f
1:  add rax, [rcx + 24]
    jmp 3f
2:  shr rax, 1
3:  xor edx, edx
    mov ecx, 1000000000
    div rcx
    mov [rsi], rax
    mov [rsi + 8], rdx
    xor eax, eax
    ret

    # int gettimeofday(struct timeval *rdi, struct timezone *rsi)
    .balign 16
.Lsealed_gettimeofday:
    test rdi, rdi
    je 1f
    call .Lsealed_read
    add rax, [rcx + 24]
    xor edx, edx
    mov ecx, 1000000000
    div rcx
    mov [rdi], rax
    mov rax, rdx
    xor edx, edx
    mov ecx, 1000
    div rcx
    mov [rdi + 8], rax
1:  xor eax, eax
    ret

    # time_t time(time_t *rdi)
    .balign 16
.Lsealed_time:
    call .Lsealed_read
    add rax, [rcx + 24]
    xor edx, edx
    mov ecx, 1000000000
    div rcx
    test rdi, rdi
    je 1f
    mov [rdi], rax
1:  ret

    # int getcpu(unsigned *rdi, unsigned *rsi, void *)
    .balign 16
.Lsealed_getcpu:
    test rdi, rdi
    je 1f
    mov dword ptr [rdi], 0
1:  test rsi, rsi
    je 2f
    mov dword ptr [rsi], 0
2:  xor eax, eax
    ret

    # int clock_getres(clockid_t edi, struct timespec *rsi)
    .balign 16
.Lsealed_getres:
    test rsi, rsi
    je 1f
    mov qword ptr [rsi], 0
    mov qword ptr [rsi + 8], 1
1:  xor eax, eax
    ret

    # getrandom: ENOSYS, so that the caller makes a system call.
    .balign 16
.Lsealed_getrandom:
    mov rax, -38
    ret
breakwater_tracer_clock_end:

    .balign 8
breakwater_tracer_clock_offsets:
    .quad .Lsealed_gettime - breakwater_tracer_clock
    .quad .Lsealed_gettimeofday - breakwater_tracer_clock
    .quad .Lsealed_time - breakwater_tracer_clock
    .quad .Lsealed_getcpu - breakwater_tracer_clock
    .quad .Lsealed_getres - breakwater_tracer_clock
    .quad .Lsealed_getrandom - breakwater_tracer_clock
    .popsection
