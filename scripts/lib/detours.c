// Redirects some of a node's connections on 127.0.0.1, so that only the links between two sites pass a relay.
//
// A node has one address for all its peers, so its configuration cannot do that. KV_DETOURS lists the ports, as in
// "7404=31001 7405=31002".
#include <netinet/in.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

static long detour(long port) {
    for (char *rest = getenv("KV_DETOURS"); rest;) {
        long from = strtol(rest, &rest, 10);
        if (*rest != '=') break;
        long to = strtol(rest + 1, &rest, 10);
        if (from == port) return to;
    }
    return port;
}

int connect(int descriptor, const struct sockaddr *address, socklen_t size) {
    struct sockaddr_in changed;
    if (address->sa_family == AF_INET && size >= sizeof changed) {
        changed = *(const struct sockaddr_in *)address;
        if (changed.sin_addr.s_addr == htonl(INADDR_LOOPBACK)) {
            changed.sin_port = htons((uint16_t)detour(ntohs(changed.sin_port)));
            return (int)syscall(SYS_connect, descriptor, &changed, sizeof changed);
        }
    }
    return (int)syscall(SYS_connect, descriptor, address, size);
}
