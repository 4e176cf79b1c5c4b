/// Times the calls of `kvbench grpc` on one connection.
final class CallConnection {
    private static let pipelineMessageBytesMax = 15_000

    let link: MethodConnection
    private let kind: CallKind
    /// The send time of each call, keyed by stream id, or by call id for a pipeline.
    private var sent: [UInt32: UInt64] = [:]
    private var answered: Set<UInt32> = []
    private var answers = MessageBuffer()
    private var nextID: UInt32 = 1

    init(_ endpoint: LoadEndpoint, _ kind: CallKind) throws {
        link = try MethodConnection(endpoint, path: kind.path, isStreaming: kind == .pipeline)
        self.kind = kind
    }

    /// Sends requests until `depth` are in flight, as far as flow control allows.
    func fill(depth: Int, now: UInt64, _ next: (inout [UInt8]) -> Void) {
        if kind == .pipeline { return fillPipeline(depth: depth, now: now, next) }
        var message: [UInt8] = []
        while sent.count < depth {
            message.removeAll(keepingCapacity: true)
            next(&message)
            guard message.count <= link.sendableBytes else { return }
            sent[link.send(message)] = now
        }
    }

    private func fillPipeline(depth: Int, now: UInt64, _ next: (inout [UInt8]) -> Void) {
        var (message, put): ([UInt8], [UInt8]) = ([], [])
        let room = min(link.sendableBytes - CallKind.overheadBytesMax, Self.pipelineMessageBytesMax)
        while sent.count < depth {
            put.removeAll(keepingCapacity: true)
            next(&put)
            guard message.count + put.count <= room else { break }
            CallKind.append(call: UInt64(nextID), put: put, to: &message)
            sent[nextID] = now
            nextID &+= 1
        }
        if !message.isEmpty { link.send(message) }
    }

    /// Reads the available input, and reports the latency and success of each finished call.
    func receive(now: UInt64, _ completed: (_ nanoseconds: UInt64, _ isGood: Bool) -> Void) throws {
        func end(_ call: UInt32, isGood: Bool) {
            if let then = sent.removeValue(forKey: call) { completed(now - then, isGood) }
        }
        try link.receive { stream, event in
            switch event {
            case .data(let bytes) where kind == .pipeline:
                try answers.take(bytes) { message in
                    // An answer has its call's id in field 1, and any error in field 2.
                    try message.forEach(1) { answer in
                        end(UInt32(truncatingIfNeeded: try answer.number(1)), isGood: try !answer.has(2))
                    }
                }
            case .data: answered.insert(stream)
            case .ended: end(stream, isGood: answered.remove(stream) != nil)
            case .reset:
                answered.remove(stream)
                end(stream, isGood: false)
            }
        }
    }
}
