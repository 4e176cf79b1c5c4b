import HTTPTypes
import Hummingbird
import KVBase
import KVRequests
import KVService
import NIOCore
import Synchronization

/// The body of a write to a string.
enum ValueBody {
    case whole([UInt8])
    /// The value is stored under a temporary key, which is removed when `upload` is released.
    case uploaded(ValueUpload, owner: UInt64)
}

extension HTTPCall {
    /// Reads the body, and rejects the request as soon as the body is known to exceed `bytesMax`.
    ///
    /// By default, the limit is that of an element, and the timeout is the listener's.
    ///
    /// - Throws: 411 if the length is missing, 413 if the body is too long, 408 on timeout, 400 if the body is truncated,
    ///   or 429 if the memory budget is exhausted.
    package func readBody(bytesMax: Int? = nil, timeout: Duration? = nil) async throws(HTTPFailure) -> [UInt8] {
        let limits = service.requestLimits
        let advice =
            bytesMax != nil
            ? ""
            : limits.valueBytesMax < Limits.valueBytesMax
                ? Self.adviceOnValueLimit : "; send less at a time, and a long string with PUT /v1/kv/{key}"
        var reader = try BodyReader(self, bytesMax: bytesMax ?? limits.valueBytesMax, advice, timeout: timeout)
        defer { reader.close() }
        while try await reader.receive() {}
        return reader.bytes
    }

    private static let adviceOnValueLimit = " (limits.value_bytes); raise that setting, or split the value"

    /// Reads the body as a string for `key`.
    ///
    /// A long string is stored while it arrives, and the timeout then applies to each piece.
    ///
    /// - Throws: like `readBody`, and if the upload fails.
    func readValue(for key: [UInt8]) async throws(HTTPFailure) -> ValueBody {
        let (policy, bytesMax) = (service.stringPolicy, service.requestLimits.stringBytesMax)
        var reader = try BodyReader(self, bytesMax: bytesMax, Self.adviceOnValueLimit)
        defer { reader.close() }
        while !policy.prefersUpload(ofLength: reader.length ?? reader.bytes.count) {
            guard try await reader.receive() else { return .whole(reader.bytes) }
        }
        let (owner, pieceBytes) = (UInt64.random(in: 1 ... .max), 4 * policy.rules.pageSize.uploadPartBytes)
        var upload: ValueUpload?
        do {
            let begun = try key.withUnsafeBytes { try ValueUpload(for: $0, in: service, owner: owner) }
            upload = begun
            while try await reader.receive() {
                if reader.bytes.count >= pieceBytes { try await reader.pass(to: begun) }
            }
            try await reader.pass(to: begun)
            reader.stopClock()
            try await begun.finish()
            return .uploaded(begun, owner: owner)
        } catch {
            upload?.cancel()
            throw HTTPFailure(thrown: error).closingConnection
        }
    }
}

/// Receives one request's body within its limits of size, time and memory.
private struct BodyReader {
    /// The announced length; nil for a chunked body.
    let length: Int?
    /// The bytes that were received and not passed on, which count towards the listener's budget.
    private(set) var bytes: [UInt8] = []

    private let bytesMax: Int
    /// The end of the error message for a body that is too long.
    private let advice: String
    private let budget: ByteBudget
    private let channel: (any Channel)?
    private let timeout: Duration
    private var deadline: BodyDeadline
    private var parts: RequestBody.AsyncIterator
    private var receivedCount = 0

    init(_ call: HTTPCall, bytesMax: Int, _ advice: String, timeout: Duration? = nil) throws(HTTPFailure) {
        length = try Self.announcedLength(call.request.headers)
        guard length ?? 0 <= bytesMax else { throw tooLarge(bytesMax, advice) }
        (self.bytesMax, self.advice, budget, channel) = (bytesMax, advice, call.server.bodies, call.channel)
        self.timeout = timeout ?? call.settings.bodyTimeout
        deadline = BodyDeadline(length == 0 ? nil : channel, self.timeout)
        parts = call.request.body.makeAsyncIterator()
        bytes.reserveCapacity(min(length ?? 0, 1 << 20))
    }

    private static func announcedLength(_ headers: HTTPFields) throws(HTTPFailure) -> Int? {
        let coding = headers[.transferEncoding]?.lowercased()
        guard coding == nil || coding == "chunked" else {
            throw HTTPFailure.badRequest("Transfer-Encoding is '\(coding ?? "")'; only chunked is supported")
                .closingConnection
        }
        guard let length = headers[.contentLength] else {
            guard coding == nil else { return nil }
            let text = "send Content-Length (0 for an empty value) or a chunked body"
            throw HTTPFailure(.lengthRequired, "length_required", text)
        }
        guard let count = Int(length), count >= 0 else { throw .badRequest("invalid Content-Length '\(length)'") }
        return count
    }

    /// Adds the next part to `bytes`; returns false at the end of a complete body.
    mutating func receive() async throws(HTTPFailure) -> Bool {
        guard length != 0 else { return false }
        let part: ByteBuffer?
        do { part = try await parts.next() } catch { throw ended(early: "\(error)", deadline) }
        guard let part else {
            guard length ?? receivedCount == receivedCount, !deadline.isOver else {
                throw ended(early: "received \(receivedCount) of \(length ?? 0) bytes", deadline)
            }
            return false
        }
        receivedCount += part.readableBytes
        guard receivedCount <= bytesMax else { throw tooLarge(bytesMax, advice) }
        bytes.append(contentsOf: part.readableBytesView)
        guard budget.add(part.readableBytes) else { throw overloaded(budget) }
        return true
    }

    /// Moves `bytes` to an upload, and restarts the timeout, so that the client is not blamed for a slow store.
    mutating func pass(to upload: ValueUpload) async throws {
        deadline.cancel()
        guard !deadline.isOver else { throw ended(early: "", deadline) }
        try await upload.write(bytes)
        budget.remove(bytes.count)
        bytes = []
        deadline = BodyDeadline(channel, timeout)
    }

    /// Stops the timeout; call it before waiting for the store once the body is complete.
    func stopClock() { deadline.cancel() }

    func close() {
        stopClock()
        budget.remove(bytes.count)
    }
}

private func tooLarge(_ bytesMax: Int, _ advice: String) -> HTTPFailure {
    HTTPFailure(.contentTooLarge, "too_large", "the body is over the limit of \(bytesMax) bytes\(advice)")
        .closingConnection
}

private func overloaded(_ budget: ByteBudget) -> HTTPFailure {
    let text = "the server's buffer for request bodies (\(budget.bytesMax) bytes) is full; try again later"
    return HTTPFailure(ServiceError(.overloaded, text)).closingConnection
}

private func ended(early detail: String, _ deadline: BodyDeadline) -> HTTPFailure {
    let failure =
        deadline.isOver
        ? HTTPFailure(.requestTimeout, "timeout", "timed out while reading the request body")
        : HTTPFailure.badRequest("the body ended early: \(detail)")
    return failure.closingConnection
}

/// Stops reading from a client whose body takes too long.
private final class BodyDeadline: Sendable {
    private let hasPassed = Atomic(false)
    private let task = Mutex<Scheduled<Void>?>(nil)

    init(_ channel: (any Channel)?, _ timeout: Duration) {
        guard let channel else { return }
        let amount = TimeAmount.nanoseconds(Int64(timeout / .nanoseconds(1)))
        let scheduled = channel.eventLoop.scheduleTask(in: amount) { [self] in
            hasPassed.store(true, ordering: .relaxed)
            channel.close(mode: .input, promise: nil)
        }
        task.withLock { $0 = scheduled }
    }

    var isOver: Bool { hasPassed.load(ordering: .relaxed) }

    func cancel() {
        task.withLock { $0 }?.cancel()
    }
}
