#ifndef KV_CEPOLL_H
#define KV_CEPOLL_H

#include <stdint.h>

// The kernel's epoll with a number for each descriptor and a time-out in nanoseconds: the C library's module for Swift lacks it.

/// What is ready at a descriptor.
struct kv_ready {
    uint64_t tag;
    uint32_t readable;
    uint32_t writable;
};

/// A new set of descriptors, or -1.
int kv_epoll_create(void);

/// Watches a descriptor for reading, and for writing where asked; 0 or -1.
int kv_epoll_watch(int set, int descriptor, uint64_t tag, int is_new, int writing);

/// Waits at most so many nanoseconds, without end where negative; how many of `ready` were filled, or -1.
int kv_epoll_wait(int set, struct kv_ready *ready, int count, int64_t nanoseconds);

/// The conditions of a descriptor. `KV_BROKEN` is always reported.
#define KV_READABLE 0x001u
#define KV_WRITABLE 0x004u
#define KV_BROKEN 0x018u
#define KV_INPUT_ENDED 0x2000u

#define KV_EVENTS_MAX 1024

struct kv_event {
    int descriptor;
    uint32_t conditions;
};

/// Watches a descriptor for exactly these conditions; 0 or -1.
int kv_epoll_set(int set, int descriptor, uint32_t conditions, int is_new);

void kv_epoll_remove(int set, int descriptor);

/// Fills up to `KV_EVENTS_MAX` events of `kv_epoll_set` without waiting, and returns their number.
int kv_epoll_poll(int set, struct kv_event *events);

/// A new descriptor from which every read gets eight bytes, or -1.
int kv_endless_input(void);

/// Makes `descriptor` refer to the open file of `source`; `descriptor` or -1.
int kv_redirect(int descriptor, int source);

/// Accepts a non-blocking connection, and stores its peer in a `sockaddr_storage`; the descriptor or -1.
int kv_accept(int listener, void *peer);

/// `recv` and `send` for a non-blocking socket; the number of bytes, or a negated `errno`.
///
/// Unlike the C library's functions, these are not cancellation points, which saves two atomic instructions each.
long kv_receive(int socket, void *bytes, long count);
long kv_send(int socket, const void *bytes, long count);

#define KV_TRANSFERS_MAX 32
/// With fewer transfers than this, plain calls are at least as cheap as one call of io_uring.
#define KV_TRANSFERS_MIN 4

/// One receive or send of a batch.
struct kv_transfer {
    /// Negative if the transfer is cancelled.
    int socket;
    void *bytes;
    long count;
    /// The result that `kv_receive` or `kv_send` would have returned.
    long result;
};

struct kv_ring;

/// A new io_uring for the calling thread that can only send and receive, or null if the kernel lacks or forbids it.
struct kv_ring *kv_ring_create(void);

void kv_ring_destroy(struct kv_ring *ring);

/// Completes up to `KV_TRANSFERS_MAX` transfers on different sockets, without waiting for any socket.
///
/// If the kernel refuses transfers, plain calls make them.
void kv_ring_transfer(struct kv_ring *ring, struct kv_transfer *transfers, int count, int is_sending);

#endif
