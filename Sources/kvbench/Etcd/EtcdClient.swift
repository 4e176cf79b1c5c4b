/// Calls etcd's methods on one thread, with connections of their own for each method.
///
/// A failed call ends the run, because the figures of a store that refuses work mean nothing.
final class EtcdClient {
    enum Method: String {
        case range = "KV/Range"
        case transaction = "KV/Txn"
        case compact = "KV/Compact"
        case watch = "Watch/Watch"
    }

    typealias Handler = (ProtobufMessage) throws -> Void

    private final class Call {
        let handle: Handler
        var buffer = MessageBuffer()
        var isAnswered = false

        init(_ handle: @escaping Handler) { self.handle = handle }
    }

    private final class Channel {
        let method: Method
        let link: MethodConnection
        var unsent: [(request: [UInt8], call: Call)] = []
        var calls: [UInt32: Call] = [:]

        init(_ endpoint: LoadEndpoint, _ method: Method) throws {
            self.method = method
            link = try MethodConnection(
                endpoint,
                path: "/etcdserverpb.\(method.rawValue)",
                isStreaming: method == .watch
            )
        }
    }

    private static let silenceSecondsMax: UInt64 = 120

    private let channels: [Channel]
    private let channelsByMethod: [Method: [Channel]]
    private let set: ConnectionSet
    /// The unary calls that have not ended.
    private var inFlight = 0
    private var lastAnswer = nowNanoseconds()

    init(_ endpoint: LoadEndpoint, connections: [Method]) throws {
        channels = try connections.map { try Channel(endpoint, $0) }
        channelsByMethod = Dictionary(grouping: channels, by: \.method)
        set = try ConnectionSet(channels.map(\.link))
    }

    /// Queues a call; each `caller` always uses the same connection.
    func call(_ method: Method, _ request: [UInt8], caller: Int = 0, _ handle: @escaping Handler) {
        guard let choice = channelsByMethod[method] else { preconditionFailure("no connection for \(method)") }
        choice[caller % choice.count].unsent.append((request, Call(handle)))
        if method != .watch { inFlight += 1 }
    }

    /// Runs until all unary calls have ended and the condition holds.
    func run(until isDone: () -> Bool = { true }) throws {
        while inFlight > 0 || !isDone() {
            for index in channels.indices { try send(index) }
            try set.wait { index, now in
                try receive(channels[index], now)
                try send(index)
            }
            guard nowNanoseconds() - lastAnswer < Self.silenceSecondsMax * 1_000_000_000 else {
                throw BenchmarkError("an answer or an event is still missing after \(Self.silenceSecondsMax) s")
            }
        }
    }

    private func send(_ index: Int) throws {
        let channel = channels[index]
        var count = 0
        for (request, call) in channel.unsent {
            guard request.count <= channel.link.sendableBytes else { break }
            channel.calls[channel.link.send(request)] = call
            count += 1
        }
        channel.unsent.removeFirst(count)
        try set.flush(index)
    }

    private func receive(_ channel: Channel, _ now: UInt64) throws {
        try channel.link.receive { stream, event in
            guard let call = channel.calls[stream] else { return }
            lastAnswer = now
            if case .data(let bytes) = event {
                return try call.buffer.take(bytes) { message in
                    call.isAnswered = true
                    try call.handle(message)
                }
            }
            guard call.isAnswered else {
                throw BenchmarkError(
                    "\(channel.link.host) refused a call of \(channel.method.rawValue); "
                        + "check that it serves etcd's API without a login, and is neither full nor overloaded"
                )
            }
            channel.calls[stream] = nil
            inFlight -= 1
        }
    }
}
