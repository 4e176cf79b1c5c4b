#define _GNU_SOURCE
#include "CEpoll.h"

#include <errno.h>
#include <linux/io_uring.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

// The headers of older distributions lack these flags. Kernels before 6.1 refuse them, and so get plain calls.
#ifndef IORING_SETUP_DEFER_TASKRUN
#define IORING_SETUP_SINGLE_ISSUER (1U << 12)
#define IORING_SETUP_DEFER_TASKRUN (1U << 13)
#endif

long kv_receive(int socket, void *bytes, long count) {
    long result = syscall(SYS_recvfrom, (long)socket, bytes, count, 0L, 0L, 0L);
    return result < 0 ? -errno : result;
}

long kv_send(int socket, const void *bytes, long count) {
    long result = syscall(SYS_sendto, (long)socket, bytes, count, (long)MSG_NOSIGNAL, 0L, 0L);
    return result < 0 ? -errno : result;
}

// Both queues are empty between calls, so the kernel never holds a buffer or a socket of ours.
struct kv_ring {
    int descriptor;
    char *queues;
    size_t queues_size;
    struct io_uring_sqe *requests;
    struct io_uring_cqe *completions;
    unsigned *request_tail, *completion_head, *completion_tail;
    unsigned completion_mask;
};

#define REQUESTS_SIZE (KV_TRANSFERS_MAX * sizeof(struct io_uring_sqe))

static long enter(struct kv_ring *ring, long submitted, long awaited) {
    long flags = IORING_ENTER_GETEVENTS;
    return syscall(SYS_io_uring_enter, (long)ring->descriptor, submitted, awaited, flags, 0L, 0L);
}

static void *map(struct kv_ring *ring, size_t size, off_t offset) {
    return mmap(0, size, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_POPULATE, ring->descriptor, offset);
}

// Seccomp does not see a ring's operations, so the ring itself refuses all but sending and receiving.
static int restrict_and_enable(struct kv_ring *ring) {
    struct io_uring_restriction allowed[] = {
        {.opcode = IORING_RESTRICTION_SQE_OP, .sqe_op = IORING_OP_SEND},
        {.opcode = IORING_RESTRICTION_SQE_OP, .sqe_op = IORING_OP_RECV},
    };
    long descriptor = ring->descriptor, count = sizeof allowed / sizeof *allowed;
    return syscall(SYS_io_uring_register, descriptor, (long)IORING_REGISTER_RESTRICTIONS, allowed, count) == 0 &&
           syscall(SYS_io_uring_register, descriptor, (long)IORING_REGISTER_ENABLE_RINGS, 0L, 0L) == 0;
}

struct kv_ring *kv_ring_create(void) {
    struct io_uring_params layout = {
        .flags = IORING_SETUP_SINGLE_ISSUER | IORING_SETUP_DEFER_TASKRUN | IORING_SETUP_R_DISABLED,
    };
    struct kv_ring *ring = calloc(1, sizeof *ring);
    if (!ring) return 0;
    ring->descriptor = (int)syscall(SYS_io_uring_setup, (long)KV_TRANSFERS_MAX, &layout);
    if (ring->descriptor < 0) {
        free(ring);
        return 0;
    }
    size_t indexes_end = layout.sq_off.array + layout.sq_entries * sizeof(unsigned);
    size_t completions_end = layout.cq_off.cqes + layout.cq_entries * sizeof(struct io_uring_cqe);
    ring->queues_size = indexes_end > completions_end ? indexes_end : completions_end;
    ring->queues = map(ring, ring->queues_size, IORING_OFF_SQ_RING);
    ring->requests = map(ring, REQUESTS_SIZE, IORING_OFF_SQES);
    // A seccomp filter may allow the setup and still forbid the use.
    if (ring->queues == MAP_FAILED || ring->requests == MAP_FAILED || !restrict_and_enable(ring) ||
        enter(ring, 0, 0) < 0) {
        kv_ring_destroy(ring);
        return 0;
    }
    ring->request_tail = (unsigned *)(ring->queues + layout.sq_off.tail);
    ring->completion_head = (unsigned *)(ring->queues + layout.cq_off.head);
    ring->completion_tail = (unsigned *)(ring->queues + layout.cq_off.tail);
    ring->completions = (struct io_uring_cqe *)(ring->queues + layout.cq_off.cqes);
    ring->completion_mask = layout.cq_entries - 1;
    unsigned *indexes = (unsigned *)(ring->queues + layout.sq_off.array);
    for (unsigned index = 0; index < KV_TRANSFERS_MAX; index++) indexes[index] = index;
    return ring;
}

void kv_ring_destroy(struct kv_ring *ring) {
    if (ring->queues != MAP_FAILED) munmap(ring->queues, ring->queues_size);
    if (ring->requests != MAP_FAILED) munmap(ring->requests, REQUESTS_SIZE);
    close(ring->descriptor);
    free(ring);
}

static void collect(struct kv_ring *ring, struct kv_transfer *transfers, long count) {
    unsigned head = *ring->completion_head;
    // With MSG_DONTWAIT, requests complete while they are submitted, so this loop does not normally run.
    while (__atomic_load_n(ring->completion_tail, __ATOMIC_ACQUIRE) - head < count) {
        if (enter(ring, 0, count) >= 0 || errno == EINTR) continue;
        // The kernel still owns the buffers, so plain calls cannot take over.
        perror("cannot wait for the socket transfers of an io_uring");
        abort();
    }
    for (; count > 0; count--, head++) {
        struct io_uring_cqe *completion = &ring->completions[head & ring->completion_mask];
        transfers[completion->user_data].result = completion->res;
    }
    __atomic_store_n(ring->completion_head, head, __ATOMIC_RELEASE);
}

// Returns the index of the first transfer that the kernel has not taken.
static int submit(struct kv_ring *ring, struct kv_transfer *transfers, int count, int is_sending) {
    unsigned start = *ring->request_tail, wanted = 0;
    for (int index = 0; index < count; index++) {
        if (transfers[index].socket < 0) continue;
        ring->requests[(start + wanted++) % KV_TRANSFERS_MAX] = (struct io_uring_sqe){
            .opcode = is_sending ? IORING_OP_SEND : IORING_OP_RECV,
            .fd = transfers[index].socket,
            .addr = (uintptr_t)transfers[index].bytes,
            .len = (uint32_t)transfers[index].count,
            .msg_flags = MSG_DONTWAIT | (is_sending ? MSG_NOSIGNAL : 0),
            .user_data = (uint64_t)index,
        };
    }
    __atomic_store_n(ring->request_tail, start + wanted, __ATOMIC_RELEASE);
    long taken = enter(ring, wanted, 0);
    if (taken < 0) taken = 0;
    // The kernel reads the tail only during `enter`, so the remaining requests can be taken back.
    __atomic_store_n(ring->request_tail, start + (unsigned)taken, __ATOMIC_RELEASE);
    collect(ring, transfers, taken);
    return taken == wanted ? count : (int)ring->requests[(start + taken) % KV_TRANSFERS_MAX].user_data;
}

void kv_ring_transfer(struct kv_ring *ring, struct kv_transfer *transfers, int count, int is_sending) {
    int done = count < KV_TRANSFERS_MIN ? 0 : submit(ring, transfers, count, is_sending);
    for (struct kv_transfer *next = transfers + done; next < transfers + count; next++) {
        if (next->socket < 0) continue;
        next->result = is_sending ? kv_send(next->socket, next->bytes, next->count)
                                  : kv_receive(next->socket, next->bytes, next->count);
    }
}
