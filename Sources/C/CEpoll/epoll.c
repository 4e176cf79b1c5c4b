#define _GNU_SOURCE
#include "CEpoll.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

// The C library wraps this call only from glibc 2.35 on. Its number is the same on x86-64 and arm64.
#ifndef SYS_epoll_pwait2
#define SYS_epoll_pwait2 441
#endif

int kv_epoll_create(void) { return epoll_create1(EPOLL_CLOEXEC); }

int kv_epoll_watch(int set, int descriptor, uint64_t tag, int is_new, int writing) {
    struct epoll_event event = {.events = EPOLLIN | EPOLLRDHUP | (writing ? EPOLLOUT : 0), .data.u64 = tag};
    return epoll_ctl(set, is_new ? EPOLL_CTL_ADD : EPOLL_CTL_MOD, descriptor, &event);
}

// epoll_pwait2 needs Linux 5.11, and older container runtimes forbid it. ppoll has the same precision.
static int wait_for_events(int set, struct epoll_event *events, int count, const struct timespec *limit) {
    static _Thread_local int lacks_pwait2;
    if (!lacks_pwait2) {
        int found = (int)syscall(SYS_epoll_pwait2, (long)set, events, (long)count, limit, 0L, 0L);
        if (found >= 0 || (errno != ENOSYS && errno != EPERM)) return found;
        lacks_pwait2 = 1;
    }
    struct pollfd watched = {.fd = set, .events = POLLIN};
    int found = ppoll(&watched, 1, limit, 0);
    return found > 0 ? epoll_wait(set, events, count, 0) : found;
}

int kv_epoll_wait(int set, struct kv_ready *ready, int count, int64_t nanoseconds) {
    struct epoll_event events[64];
    if (count > 64) count = 64;
    struct timespec limit = {.tv_sec = nanoseconds / 1000000000, .tv_nsec = nanoseconds % 1000000000};
    int found = wait_for_events(set, events, count, nanoseconds < 0 ? 0 : &limit);
    if (found < 0) return errno == EINTR ? 0 : -1;
    for (int place = 0; place < found; place++) {
        ready[place].tag = events[place].data.u64;
        ready[place].readable = (events[place].events & (EPOLLIN | EPOLLRDHUP | EPOLLHUP | EPOLLERR)) != 0;
        ready[place].writable = (events[place].events & (EPOLLOUT | EPOLLHUP | EPOLLERR)) != 0;
    }
    return found;
}

_Static_assert(KV_READABLE == EPOLLIN && KV_WRITABLE == EPOLLOUT, "the conditions must be epoll's");
_Static_assert(KV_BROKEN == (EPOLLERR | EPOLLHUP) && KV_INPUT_ENDED == EPOLLRDHUP, "the conditions must be epoll's");

int kv_epoll_set(int set, int descriptor, uint32_t conditions, int is_new) {
    struct epoll_event event = {.events = conditions, .data.u64 = descriptor};
    return epoll_ctl(set, is_new ? EPOLL_CTL_ADD : EPOLL_CTL_MOD, descriptor, &event);
}

void kv_epoll_remove(int set, int descriptor) { epoll_ctl(set, EPOLL_CTL_DEL, descriptor, 0); }

int kv_epoll_poll(int set, struct kv_event *events) {
    struct epoll_event found[KV_EVENTS_MAX];
    int count = epoll_wait(set, found, KV_EVENTS_MAX, 0);
    for (int place = 0; place < count; place++) {
        events[place] = (struct kv_event){(int)found[place].data.u64, found[place].events};
    }
    return count < 0 ? 0 : count;
}

int kv_endless_input(void) {
    int descriptor = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK | EFD_SEMAPHORE);
    if (descriptor >= 0) eventfd_write(descriptor, UINT64_MAX - 1);
    return descriptor;
}

int kv_redirect(int descriptor, int source) { return dup3(source, descriptor, O_CLOEXEC); }

int kv_accept(int listener, void *peer) {
    socklen_t size = sizeof(struct sockaddr_storage);
    return accept4(listener, (struct sockaddr *)peer, &size, SOCK_CLOEXEC | SOCK_NONBLOCK);
}
