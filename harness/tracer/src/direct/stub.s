# The code in front of a patched `syscall` instruction. It makes a read or write that cannot block
# without a stop, tries an epoll_wait without its timeout, and notes the wake-up of a futex. Every other
# call is left to the original instruction. Like that instruction it may change rcx and r11.

    .pushsection .rodata.breakwater_tracer_stub, "a", @progbits
    .globl breakwater_tracer_stub
    .hidden breakwater_tracer_stub
    .globl breakwater_tracer_stub_end
    .hidden breakwater_tracer_stub_end
breakwater_tracer_stub:
    cmp rax, {futex}
    je 7f
    cmp rax, {epoll_wait}
    je 3f
    cmp rax, {epoll_pwait}
    je 4f
    cmp rdi, {descriptors}
    jae 2f
    cmp rax, {fcntl}
    je 13f
    cmp rax, {readahead}
    je 14f
    cmp rax, {fadvise}
    je 19f
    cmp rax, 64
    jae 2f
    movabs r11, {calls}
    bt r11, rax
    jnc 2f
    # sendto and recvfrom with an address need the tracer.
    cmp eax, {sendto}
    jb 1f
    test r8, r8
    jnz 2f
1:  movabs rcx, {page}
    cmp qword ptr [rcx + {left}], 0
    je 2f
    cmp byte ptr [rcx + rdi + {allowed}], {stream}
    je 9f
    jb 2f
    # A file gets a new time when it is written. There is room to note one until the next stop.
    movabs r11, {writes}
    bt r11, rax
    jnc 9f
    cmp byte ptr [rcx + rdi + {allowed}], {file}
    jne 2f
    cmp [rcx + {written}], rdi
    je 17f
    cmp qword ptr [rcx + {written}], -1
    jne 2f
    mov [rcx + {written}], rdi
17: dec qword ptr [rcx + {left}]
    add qword ptr [rcx], {cost}
    bts rdi, {mark}
    syscall
    mov edi, edi
    test rax, rax
    js 5f
    movabs rcx, {page}
    add [rcx + {bytes}], rax
    jmp 5f
9:  dec qword ptr [rcx + {left}]
    add qword ptr [rcx], {cost}
    # The kernel ignores the upper half of a descriptor, and the seccomp filter looks for it.
15: bts rdi, {mark}
    syscall
    mov edi, edi
    jmp 5f

    # Calls that the tracer need not see, whatever the descriptor is.
13: cmp esi, {get_fd}
    jb 2f
    cmp esi, {get_fl}
    ja 2f
    jmp 14f
    # An eviction may show what a failed fsync has dropped.
19: cmp r10d, {dont_need}
    je 2f
14: movabs rcx, {page}
    cmp qword ptr [rcx + {left}], 0
    je 2f
    jmp 9b

    # An epoll_wait with a timeout of zero takes no time. It is counted, so that a loop of them stops.
16: cmp qword ptr [rcx + {polls_left}], 0
    je 2f
    dec qword ptr [rcx + {polls_left}]
    jmp 15b

    # A wait at a futex whose value is as expected.
10: cmp esi, {wait}
    je 11f
    cmp esi, {wait_bitset}
    jne 2f
11: cmp [rdi], edx
    jne 2f
    movabs rcx, {page}
    jmp 12f

    # The page lists the address of each waiter, and then 0. A woken one gets the address 1.
7:  cmp esi, {wake}
    jne 10b
    test edx, edx
    jz 2f
    movabs rcx, {page}
    cmp qword ptr [rcx + {left}], 0
    je 2f
    cmp qword ptr [rcx + {waiters}], -1
    je 2f
    dec qword ptr [rcx + {left}]
    add qword ptr [rcx], {cost}
    xor eax, eax
    add rcx, {waiters} - 8
8:  add rcx, 8
    mov r11, [rcx]
    test r11, r11
    jz 5f
    cmp r11, rdi
    jne 8b
    mov qword ptr [rcx], 1
    inc eax
    cmp eax, edx
    jb 8b
    jmp 5f

    # No signal handler runs in here, unless the call has a mask of its own.
4:  test r8, r8
    jnz 2f
3:  mov r11, rdi
    shr r11, 32
    jnz 2f
    movabs rcx, {page}
    test r10d, r10d
    jz 16b
    cmp qword ptr [rcx + {left}], 0
    je 2f
    mov [rcx + {saved}], rax
    mov [rcx + {saved} + 8], r10
    xor r10d, r10d
    bts rdi, {mark}
    syscall
    mov edi, edi
    movabs rcx, {page}
    mov r10, [rcx + {saved} + 8]
    test rax, rax
    jnz 6f
    mov rax, [rcx + {saved}]
12: mov qword ptr [rcx + {must_wait}], 1
    jmp 2f
6:  dec qword ptr [rcx + {left}]
    add qword ptr [rcx], {cost}

    # Two jumps, whose distances the tracer fills in: behind the original instruction, and to it.
5:  .byte 0xe9, 0, 0, 0, 0
2:  .byte 0xe9, 0, 0, 0, 0
breakwater_tracer_stub_end:
    .popsection
