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

    /// Asks the kernel for each socket whether the other side has finished sending, or the connection has failed.
    static func haveInputsEnded(of sockets: [CInt]) -> [Bool] {
        // poll and epoll use the same bits.
        var watched = sockets.map { pollfd(fd: $0, events: Int16(inputEnded.rawValue), revents: 0) }
        _ = poll(&watched, nfds_t(watched.count), 0)
        return watched.map { $0.revents != 0 }
    }
}

/// The sockets of one event loop that have no channel.
///
/// SENDABLE: used only on its event loop, except for the constants.
final class SocketSet: @unchecked Sendable {
    private static let ofThread = ThreadSpecificVariable<EventLoopFuture<SocketSet>>()
    private static let readBytesMax = 64 << 10

    let eventLoop: any EventLoop
    let descriptor: CInt
    let receives = TransferArena(isSending: false)
    let sends = TransferArena(isSending: true)
    /// Whether short writes wait in `sends`; true during a `SendBatch`.
    private(set) var isCollectingSends = false
    /// Nil if the loop makes only plain system calls.
    private let ring: RingHandle?
    /// The streams that have had to queue a write of the current `SendBatch`.
    ///
    /// Their owners learn of that at the end, so that no owner is called from within another stream's write.
    private var blocked: [SocketStream] = []
    /// The sockets by their descriptor.
    private var streams: [SocketStream?] = []
    private var ready = ReadyStreams()
    private var listeners: [CInt: SocketListener] = [:]
    private let events: UnsafeMutablePointer<kv_event>
    private var buffer = ByteBufferAllocator().buffer(capacity: readBytesMax)
    private var isClosed = false

    var hasRing: Bool { ring != nil }

    /// The set of a loop, which is created on first use.
    static func of(_ loop: any EventLoop) -> EventLoopFuture<SocketSet> { of(loop) { RingHandle() } }

    static func of(_ loop: any EventLoop, makeRing: @escaping @Sendable () -> RingHandle?) -> EventLoopFuture<SocketSet>
    {
        loop.flatSubmit {
            if let existing = ofThread.currentValue { return existing }
            do {
                let set = try SocketSet(on: loop, ring: makeRing())
                let linked = try EpollLink.link(set).map { set }
                ofThread.currentValue = linked
                if set.hasRing {
                    SendBatch.current = SendBatch(connectionsMin: TransferArena.slotsMin, collect: set.collectSends)
                }
                return linked
            } catch {
                return loop.makeFailedFuture(error)
            }
        }
    }

    private init(on eventLoop: any EventLoop, ring: RingHandle?) throws {
        (self.eventLoop, self.ring) = (eventLoop, ring)
        descriptor = try checkedCall("epoll_create1", kv_epoll_create())
        events = .allocate(capacity: Int(KV_EVENTS_MAX))
    }

    deinit {
        events.deallocate()
        Glibc.close(descriptor)
    }

    /// Watches a stream, and keeps it alive until `close`.
    func add(_ stream: SocketStream, as number: CInt, for conditions: SocketConditions) throws {
        try register(number, for: conditions)
        streams[Int(number)] = stream
    }

    /// Watches a listener, and keeps it alive until `close`.
    func add(_ listener: SocketListener, as number: CInt, for conditions: SocketConditions) throws {
        try register(number, for: conditions)
        listeners[number] = listener
    }

    private func register(_ number: CInt, for conditions: SocketConditions) throws {
        guard !isClosed else { throw EventLoopError.shutdown }
        try checkedCall("epoll_ctl", kv_epoll_set(descriptor, number, conditions.rawValue, 1))
        streams += repeatElement(nil, count: max(0, Int(number) + 1 - streams.count))
    }

    /// Changes the conditions of a socket that was added, which cannot fail.
    func watch(_ number: CInt, for conditions: SocketConditions) {
        eventLoop.assertInEventLoop()
        kv_epoll_set(descriptor, number, conditions.rawValue, 0)
    }

    /// Closes a descriptor, whether or not it was added.
    func close(_ number: CInt) {
        eventLoop.assertInEventLoop()
        kv_epoll_remove(descriptor, number)
        Glibc.close(number)
        if number < streams.count { streams[Int(number)] = nil }
        listeners[number] = nil
    }

    /// Serves the ready sockets within the loop's `TurnBudget`.
    ///
    /// A socket that has to wait stays ready, so the loop polls again without sleeping.
    func poll() {
        eventLoop.assertInEventLoop()
        for event in UnsafeBufferPointer(start: events, count: Int(kv_epoll_poll(descriptor, events))) {
            if let stream = streams[Int(event.descriptor)] {
                let kind = stream.noteReady(SocketConditions(rawValue: event.conditions))
                if let kind { ready.append(stream, as: kind) }
            } else {
                listeners[event.descriptor]?.accept()
            }
        }
        ready.serve { queue, mayBatch in
            var count = 1
            if mayBatch, queue.count >= TransferArena.slotsMin, let ring {
                count = min(queue.count, TransferArena.slotsMax)
                receives.removeAll()
                for offset in 0..<count { queue[offset: offset].joinReceives() }
                receives.run(on: ring)
            }
            for _ in 0..<count { queue.popFirst()?.handle(readingInto: &buffer) }
        }
    }

    /// Serves the streams whose other side has finished sending, ahead of their turn.
    func serveEndedStreams() {
        eventLoop.assertInEventLoop()
        guard !isClosed else { return }
        for event in UnsafeBufferPointer(start: events, count: Int(kv_epoll_poll(descriptor, events))) {
            let conditions = SocketConditions(rawValue: event.conditions)
            guard conditions.isBroken || conditions.contains(.inputEnded) else { continue }
            if let stream = streams[Int(event.descriptor)] { serve(stream, conditions) }
        }
    }

    /// If the stream also waits in `ready`, that later turn finds nothing to do.
    func serve(_ stream: SocketStream, _ conditions: SocketConditions) {
        _ = stream.noteReady(conditions)
        stream.handle(readingInto: &buffer)
    }

    func closeAll() {
        eventLoop.assertInEventLoop()
        isClosed = true
        Self.ofThread.currentValue = nil
        SendBatch.current = nil
        for listener in listeners.values { listener.close() }
        for stream in streams { stream?.close() }
        ready = ReadyStreams()
    }

    // MARK: Batches of sends

    private func collectSends(during body: () -> Void) {
        guard !exchange(&isCollectingSends, with: true) else { return body() }
        body()
        isCollectingSends = false
        runSends()
        while let stream = blocked.popLast() { stream.reportQueue() }
    }

    /// Copies the output of a stream that was added, and returns its slot in `sends`.
    func sendLater(_ bytes: UnsafeRawBufferPointer, to number: CInt) -> Int {
        eventLoop.assertInEventLoop()
        if sends.count == TransferArena.slotsMax { runSends() }
        let slot = sends.add(number, byteCount: bytes.count)
        sends.bytes(in: slot).copyMemory(from: bytes)
        return slot
    }

    func noteBlocked(_ stream: SocketStream) { blocked.append(stream) }

    private func runSends() {
        guard let ring else { return }
        sends.run(on: ring)
        for slot in 0..<sends.count where sends.result(of: slot) < sends.bytes(in: slot).count {
            guard let number = sends.socket(of: slot) else { continue }
            streams[Int(number)]?.queueRest(of: slot, after: sends.result(of: slot))
        }
        sends.removeAll()
    }
}
