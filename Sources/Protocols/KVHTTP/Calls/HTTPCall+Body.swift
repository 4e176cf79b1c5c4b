import HTTPTypes
import Hummingbird
import KVRequests
import KVService
import NIOCore
import Synchronization

extension HTTPCall {
    /// Reads the body, and rejects the request as soon as the body is known to exceed `bytesMax`.
    ///
    /// By default, the limit is that of a value, and the timeout is the listener's.
    ///
    /// - Throws: 411 if the length is missing, 413 if the body is too long, 408 on timeout, 400 if the body is truncated,
    ///   or 429 if the memory budget is exhausted.
    package func readBody(bytesMax: Int? = nil, timeout: Duration? = nil) async throws(HTTPFailure) -> [UInt8] {
        let (bytesMax, budget) = (bytesMax ?? service.requestLimits.valueBytesMax, server.bodies)
        let length = request.headers[.contentLength]
        let coding = request.headers[.transferEncoding]?.lowercased()
        guard coding == nil || coding == "chunked" else {
            var failure = HTTPFailure.badRequest("Transfer-Encoding is '\(coding ?? "")'; only chunked is supported")
            failure.closesConnection = true
            throw failure
        }
        var expected: Int?
        if let length {
            guard let count = Int(length), count >= 0 else { throw .badRequest("invalid Content-Length '\(length)'") }
            guard count <= bytesMax else { throw tooLarge(bytesMax) }
            if count == 0 { return [] }
            expected = count
        } else if coding == nil {
            throw HTTPFailure(
                .lengthRequired,
                "length_required",
                "send Content-Length (0 for an empty value) or a chunked body"
            )
        }
        let deadline = BodyDeadline(channel, timeout ?? settings.bodyTimeout)
        defer { deadline.cancel() }
        var bytes: [UInt8] = []
        bytes.reserveCapacity(min(expected ?? 0, 1 << 20))
        defer { budget.remove(bytes.count) }
        do {
            for try await part in request.body {
                guard bytes.count + part.readableBytes <= bytesMax else { throw tooLarge(bytesMax) }
                bytes.append(contentsOf: part.readableBytesView)
                guard budget.add(part.readableBytes) else { throw overloaded(budget) }
            }
        } catch let failure as HTTPFailure {
            throw failure
        } catch {
            throw ended(early: "\(error)", deadline)
        }
        if let expected, expected != bytes.count {
            throw ended(early: "received \(bytes.count) of \(expected) bytes", deadline)
        }
        if deadline.isOver { throw ended(early: "", deadline) }
        return bytes
    }
}

private func tooLarge(_ bytesMax: Int) -> HTTPFailure {
    var failure = HTTPFailure(
        .contentTooLarge,
        "too_large",
        "the body is over the limit of \(bytesMax) bytes; for data, see limits.value_bytes"
    )
    failure.closesConnection = true
    return failure
}

private func overloaded(_ budget: ByteBudget) -> HTTPFailure {
    let text = "the server's buffer for request bodies (\(budget.bytesMax) bytes) is full; try again later"
    var failure = HTTPFailure(ServiceError(.overloaded, text))
    failure.closesConnection = true
    return failure
}

private func ended(early detail: String, _ deadline: BodyDeadline) -> HTTPFailure {
    var failure =
        deadline.isOver
        ? HTTPFailure(.requestTimeout, "timeout", "timed out while reading the request body")
        : HTTPFailure.badRequest("the body ended early: \(detail)")
    failure.closesConnection = true
    return failure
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
