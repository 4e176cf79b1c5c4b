import CEpoll
import Glibc
import KVListening
import NIOCore
import NIOPosix

/// What a socket is watched for, or is ready for.
struct SocketConditions: OptionSet {
    let rawValue: UInt32

    static var readable: Self { Self(rawValue: KV_READABLE) }
    static var writable: Self { Self(rawValue: KV_WRITABLE) }
    /// The other side has finished sending, but input may be left to read.
    static var inputEnded: Self { Self(rawValue: KV_INPUT_ENDED) }

    /// Whether the socket has failed, or both directions have ended; this is reported without being watched for.
    var isBroken: Bool { rawValue & KV_BROKEN != 0 }
}

protocol WatchedSocket: AnyObject {
    /// The conditions are only a hint, because they may belong to a closed socket that had the same descriptor.
    func handle(_ conditions: SocketConditions, readingInto buffer: inout ByteBuffer)

    func close()
}

/// The sockets of one event loop that have no channel.
///
/// SENDABLE: used only on its event loop, except for the constants.
final class SocketSet: @unchecked Sendable {
    private static let ofThread = ThreadSpecificVariable<EventLoopFuture<SocketSet>>()
    private static let readBytesMax = 64 << 10

    let eventLoop: any EventLoop
    let descriptor: CInt
    /// The sockets by their descriptor.
    private var sockets: [(any WatchedSocket)?] = []
    private let events: UnsafeMutablePointer<kv_event>
    private var buffer = ByteBufferAllocator().buffer(capacity: readBytesMax)
    private var isClosed = false

    /// The set of a loop, which is created on first use.
    static func of(_ loop: any EventLoop) -> EventLoopFuture<SocketSet> {
        loop.flatSubmit {
            if let existing = ofThread.currentValue { return existing }
            do {
                let set = try SocketSet(on: loop)
                let linked = try EpollLink.link(set).map { set }
                ofThread.currentValue = linked
                return linked
            } catch {
                return loop.makeFailedFuture(error)
            }
        }
    }

    private init(on eventLoop: any EventLoop) throws {
        self.eventLoop = eventLoop
        descriptor = try checkedCall("epoll_create1", kv_epoll_create())
        events = .allocate(capacity: Int(KV_EVENTS_MAX))
    }

    deinit {
        events.deallocate()
        Glibc.close(descriptor)
    }

    /// Watches a socket, and keeps it alive until `close`.
    func add(_ socket: any WatchedSocket, as number: CInt, for conditions: SocketConditions) throws {
        guard !isClosed else { throw EventLoopError.shutdown }
        try checkedCall("epoll_ctl", kv_epoll_set(descriptor, number, conditions.rawValue, 1))
        sockets += repeatElement(nil, count: max(0, Int(number) + 1 - sockets.count))
        sockets[Int(number)] = socket
    }

    /// Changes the conditions of a socket that was added, which cannot fail.
    func watch(_ number: CInt, for conditions: SocketConditions) {
        kv_epoll_set(descriptor, number, conditions.rawValue, 0)
    }

    /// Closes a descriptor, whether or not it was added.
    func close(_ number: CInt) {
        kv_epoll_remove(descriptor, number)
        Glibc.close(number)
        if number < sockets.count { sockets[Int(number)] = nil }
    }

    /// Serves each ready socket once; if there are too many, epoll reports the others first next time.
    func poll() {
        for event in UnsafeBufferPointer(start: events, count: Int(kv_epoll_poll(descriptor, events))) {
            guard let socket = sockets[Int(event.descriptor)] else { continue }
            socket.handle(SocketConditions(rawValue: event.conditions), readingInto: &buffer)
        }
    }

    func closeAll() {
        isClosed = true
        Self.ofThread.currentValue = nil
        for socket in sockets { socket?.close() }
    }
}
