import KVBase

/// A slow request, with the time from its arrival to its reply as measured by the protocol server.
package struct ServedRequest: Sendable, Equatable {
    package enum Transport: String, Sendable { case resp, http, grpc }

    package var transport: Transport
    /// A Redis command, an HTTP method with its route, or a gRPC method.
    package var command: String
    /// The start of the request's first key or pattern; empty if it has neither.
    package var key: [UInt8]
    package var user: String
    package var nanoseconds: UInt64
    /// How many pipelined requests this record represents.
    package var count = 1

    package init(_ transport: Transport, _ command: String, key: KeyStart, user: String, nanoseconds: UInt64) {
        (self.transport, self.command, self.key) = (transport, command, key.bytes)
        (self.user, self.nanoseconds) = (user, nanoseconds)
    }
}

/// The first 64 bytes of a key, kept without an allocation in case its request turns out to be slow.
package struct KeyStart: Sendable {
    private var words: (UInt64, UInt64, UInt64, UInt64, UInt64, UInt64, UInt64, UInt64) = (0, 0, 0, 0, 0, 0, 0, 0)
    private var count = 0

    package init() {}

    package init(_ key: UnsafeRawBufferPointer) {
        guard let source = key.baseAddress else { return }
        let count = min(key.count, MemoryLayout.size(ofValue: words))
        // SAFETY: `count` exceeds neither the key's length nor the size of `words`.
        withUnsafeMutableBytes(of: &words) { $0.baseAddress?.copyMemory(from: source, byteCount: count) }
        self.count = count
    }

    package init(_ key: [UInt8]) { self = key.withUnsafeBytes { KeyStart($0) } }

    /// The first key of one request in a batch.
    package init(of item: RequestBatch.Item, in batch: borrowing RequestBatch) {
        self = batch.withRequest(item) { KeyStart(request: $0) }
    }

    /// The first key of an encoded request.
    package init(request bytes: UnsafeRawBufferPointer) {
        self.init()
        guard let request = try? Request(bytes, from: .logged) else { return }
        switch request.body {
        case .inSession(_, let inner), .once(_, _, let inner), .across(let inner), .coordinated(let inner):
            self = KeyStart(request: inner)
        case .transaction(let requests), .sequence(let requests):
            var reader = ByteReader(requests)
            if let first = try? reader.readLengthPrefixed() { self = KeyStart(request: first) }
        default: self = KeyStart(request.key)
        }
    }

    package var bytes: [UInt8] { withUnsafeBytes(of: words) { Array($0.prefix(count)) } }
}
