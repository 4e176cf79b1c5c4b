import FoundationEssentials
import KVAccess
import KVEtcd
import KVGRPC
import KVRequests
import NIOCore
import SwiftProtobuf

/// The state of a long-running call, such as a watch; the owning `EtcdCall` calls these methods.
protocol LastingCall: AnyObject {
    /// Takes a request of a duplex call.
    func receive(_ message: UnsafeRawBufferPointer) throws
    func inputEnded()
    func outputDrained()
    /// The node is stopping; returns false if the call will end by itself soon.
    func mayStopNow() -> Bool
    /// The call has ended; no other method is called afterwards.
    func callEnded()
}

extension LastingCall {
    func receive(_ message: UnsafeRawBufferPointer) {}
    func inputEnded() {}
    func outputDrained() {}
    func mayStopNow() -> Bool { true }
}

/// One call: it identifies the caller, hands requests to the method, and runs commands with the caller's permissions.
///
/// Input is consumed immediately and charged to a memory budget. Pausing the input instead would let each of a
/// connection's 10,000 streams buffer a whole flow-control window.
///
/// SENDABLE: used only on the connection's event loop, except for `onLoop`.
final class EtcdCall: CallHandler, @unchecked Sendable {
    /// The approximate memory use of an open call, including its HTTP/2 stream.
    private static let ownBytes = 1 << 10

    let server: EtcdServer
    let client: EtcdClient
    let metadata: CallMetadata
    var lasting: (any LastingCall)?
    private(set) var caller: Caller
    private(set) var hasEnded = false
    private let method: EtcdMethod
    private let line: any CallLine
    private var longResponse: LongResponse?
    /// An open stream counts as a use of its token.
    private var tokenHold: TokenLifetimes.Hold?
    private var wantsInput = true
    private var isServerStopping = false
    private var chargedBytes = 0
    /// The call's first key, which the slow log shows.
    private var firstKey: [UInt8] = []

    init(_ method: EtcdMethod, _ metadata: CallMetadata, _ line: any CallLine, _ client: EtcdClient) {
        (self.method, self.metadata, self.line) = (method, metadata, line)
        (self.client, server, caller) = (client, client.server, client.withoutToken)
    }

    // Release the memory only here, because a cancelled call's command still runs and keeps this object alive.
    deinit { server.callBudget.remove(chargedBytes) }

    var unreadBytes: Int { line.unreadBytes }

    /// Checks the login before any message is buffered.
    func start() {
        client.loop.assertInEventLoop()
        line.handler = self
        attempt {
            if method.needsLogin {
                if let token = metadata.token { caller = try client.caller(with: token) }
                if !method.isUnary { tokenHold = caller.holdToken(in: server.tokens.lifetimes) }
                // With an expired token, a duplex stream stays open and refuses each request instead. The Java client
                // jetcd logs in again only if the creation of a watch is refused.
                if !(caller.hasExpiredToken && method.isDuplex) { _ = try caller.restriction() }
            }
            try charge(Self.ownBytes)
            if case .duplex(let make) = method.shape { lasting = make(self) }
        }
    }

    /// Counts memory against the listener's budget, until it is released or the call is gone.
    func charge(_ bytes: Int) throws {
        chargedBytes += bytes
        guard server.callBudget.add(bytes) else { throw EtcdError.tooManyRequests }
    }

    func release(_ bytes: Int) {
        chargedBytes -= bytes
        server.callBudget.remove(bytes)
    }

    // MARK: The line's events

    func inputArrived() {
        attempt {
            while wantsInput, !hasEnded {
                switch (try line.nextInput(), method.shape) {
                case (.awaited, _): return
                case (.message(let message), .duplex): try message.withUnsafeReadableBytes { try lasting?.receive($0) }
                case (.message(let message), .unary(let serve)), (.message(let message), .following(let serve)):
                    wantsInput = false
                    try charge(message.readableBytes)
                    try serve(self, message)
                    if isServerStopping { serverIsStopping() }
                case (.ended, .duplex):
                    wantsInput = false
                    lasting?.inputEnded()
                case (.ended, _): throw EtcdError(.invalidArgument, "the call ended without a request message")
                }
            }
            line.discardInput()
        }
    }

    func outputDrained() {
        lasting?.outputDrained()
        longResponse?.advance(self)
    }

    func serverIsStopping() {
        isServerStopping = true
        if lasting?.mayStopNow() == true { finish(.stopped) }
    }

    func callWasCut() { if !hasEnded { close(.cancelled) } }

    // MARK: Waiting for results

    /// Runs `body` unless the call has ended; an error ends the call.
    func attempt(_ body: () throws -> Void) {
        client.loop.assertInEventLoop()
        guard !hasEnded else { return }
        do { try body() } catch { finish(method.status(for: error)) }
    }

    /// Runs `job` on the call's event loop; any thread may call this.
    func onLoop(_ job: @escaping @Sendable () -> Void) {
        if client.loop.inEventLoop { job() } else { client.loop.execute(job) }
    }

    /// Returns a completion handler that any thread may call; it runs `next` through `attempt` on the call's event
    /// loop.
    func resuming<Value: Sendable>(_ next: @escaping @Sendable (Value) throws -> Void) -> @Sendable (Value) -> Void {
        { [self] value in onLoop { [self] in attempt { try next(value) } } }
    }

    /// Runs a command if the caller may; a failure ends the call.
    func run(_ command: EtcdCommand, then next: @escaping @Sendable (EtcdReply) throws -> Void) throws {
        if firstKey.isEmpty, case .step(let step) = command { firstKey = step.firstKey }
        try authorize(command) { [self] in
            server.keyspace.run(command) { [self] result in onLoop { [self] in attempt { try next(result.get()) } } }
        }
    }

    /// Calls `next` once it is known that the caller may run the command.
    func authorize(_ command: EtcdCommand, then next: @escaping @Sendable () -> Void) throws {
        guard let rights = try caller.require({ $0.allows(command) }) else { return next() }
        checkKeys(ofLeases: rights.leasesToCheck(for: command)[...], then: next)
    }

    private func checkKeys(ofLeases leases: ArraySlice<Int64>, then next: @escaping @Sendable () -> Void) {
        guard let lease = leases.first else { return next() }
        server.keyspace.run(
            .timeToLive(lease: lease, withKeys: true),
            completion: resuming { [self] result in
                let reply = try result.get()
                try caller.require { try $0.allows(.put, leaseKeysIn: reply) }
                checkKeys(ofLeases: leases.dropFirst(), then: next)
            }
        )
    }

    // MARK: Answering

    /// Sends a response; that ends a unary call.
    func send(_ reply: EtcdReply) {
        guard let message = reply.longMessage else { return send(head: server.member.header(of: reply), reply.message) }
        longResponse = LongResponse(message, on: line)
        longResponse?.advance(self)
    }

    /// Sends a response whose header has the revision and the term of `reply`.
    func send(_ response: some Message, at reply: EtcdReply) throws {
        send(head: server.member.header(of: reply), try response.serializedBytes())
    }

    func send(head: [UInt8], _ message: [UInt8]) {
        if line.send(head: head, message: message), method.isUnary { finish(nil) }
    }

    /// Sends a response of a stream, even if memory is short; the caller must wait for `outputDrained` afterwards.
    func send(head: [UInt8], awaited message: [UInt8]) { line.send(head: head, part: message, bytesLeft: 0) }

    func finish(_ error: EtcdError?) {
        client.loop.assertInEventLoop()
        guard !hasEnded else { return }
        if error?.code == .permissionDenied { client.noteDenial(of: caller, method) }
        close(error?.code ?? .ok)
        line.end(error)
    }

    private func close(_ code: GRPCStatus.Code) {
        (hasEnded, longResponse, tokenHold) = (true, nil, nil)
        let nanoseconds = UInt64(max(0, (NIODeadline.now() - line.startedAt).nanoseconds))
        server.metrics.record(method, code, nanoseconds: nanoseconds)
        if let lasting = lasting.take() { return lasting.callEnded() }
        let slowNanoseconds = server.settings.transport.slowNanoseconds
        guard slowNanoseconds > 0, nanoseconds >= slowNanoseconds else { return }
        caller.session.noteSlow(.grpc, "etcd \(method.name)", key: KeyStart(firstKey), nanoseconds: nanoseconds)
    }
}

extension EtcdStep {
    fileprivate var firstKey: [UInt8] {
        switch self {
        case .range(let range): range.keys.key
        case .put(let put): put.key
        case .delete(let keys, _): keys.key
        case .transaction(let transaction): transaction.success.first?.firstKey ?? []
        }
    }
}

extension Message {
    init(_ buffer: ByteBuffer) throws { try self.init(serializedBytes: Array(buffer: buffer)) }
}
