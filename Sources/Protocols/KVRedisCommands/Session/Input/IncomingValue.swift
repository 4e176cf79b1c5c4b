import KVBase
import KVRedisFormat
import KVRequests
import KVService
import NIOCore

/// Passes the bytes of one bulk string to a `ValueUpload`, no faster than the upload stores them.
///
/// SENDABLE: used only on its session's event loop.
final class IncomingValue: @unchecked Sendable {
    enum Status {
        case needsInput
        /// The session is marked dirty when the wait is over.
        case waits
        case stored
        case failed(ServiceError)
        case lacksLineEnd
    }

    let upload: ValueUpload
    /// The value so far, if its command may turn out to need the bytes themselves.
    private(set) var copy: [UInt8]?
    /// The bytes that have not been taken, including the final CRLF.
    private(set) var unreadBytes: Int
    private let partBytes: Int
    private var payload: StringPayloadReader?
    private var isWaiting = false
    private var failure: ServiceError?

    init(_ upload: ValueUpload, length: Int, payload: StringPayloadReader?, pageSize: StringPageSize, keepsCopy: Bool) {
        self.payload = payload
        (self.upload, unreadBytes, partBytes) = (upload, length + 2, pageSize.uploadPartBytes)
        copy = keepsCopy ? [] : nil
    }

    /// The memory that the value holds: the upload has two full parts at most, and fills a third.
    var byteCount: Int { 3 * partBytes + (copy?.count ?? 0) }

    /// Takes no bytes until this node is known to lead the key's group; otherwise the value fails with a redirect.
    func awaitLeadership(of key: UnsafeRawBufferPointer, for session: RedisSession) {
        var batch = RequestBatch()
        batch.redirects = true
        batch.head(key, tag: 0)
        let resume = pause(session)
        // The client may lack the permission to read, and never sees this reply.
        let sink = GatheringSink(count: 1) { results in
            guard case .failure(let error) = results[0], error.code == .notLeader else { return resume(nil) }
            resume(error)
        }
        session.shared.service.submit(batch, to: sink)
    }

    /// Takes as many bytes as the upload has room for, and returns their count.
    func take(_ bytes: UnsafeRawBufferPointer, for session: RedisSession) -> (count: Int, status: Status) {
        var count = 0
        while !isWaiting {
            if let error = failure ?? upload.failure { return (count, .failed(error)) }
            guard unreadBytes > 0 else { return (count, .stored) }
            let rest = bytes[count...]
            if unreadBytes == 2 {
                if let failure = payload?.failure { return (count, .failed(ServiceError(failure))) }
                guard rest.count >= 2 else { return (count, .needsInput) }
                guard rest.starts(with: "\r\n".utf8) else { return (count, .lacksLineEnd) }
                (count, unreadBytes) = (count + 2, 0)
                upload.finish(pause(session))
            } else if upload.isFull {
                upload.waitForRoom(pause(session))
            } else {
                guard !rest.isEmpty else { return (count, .needsInput) }
                // A payload may be compressed, so its pieces are smaller.
                let pieceBytes = min(payload == nil ? partBytes : partBytes / 32, unreadBytes - 2)
                let piece = UnsafeRawBufferPointer(rebasing: rest.prefix(pieceBytes))
                if let zeros = payload?.skipZeros(Array(piece)) {
                    upload.append(zeros: zeros)
                } else if let bytes = payload?.add(Array(piece)) {
                    bytes.withUnsafeBytes(upload.append)
                } else {
                    upload.append(piece)
                }
                copy?.append(contentsOf: piece)
                (count, unreadBytes) = (count + piece.count, unreadBytes - piece.count)
            }
        }
        return (count, .waits)
    }

    /// Begins a wait, and returns the closure that ends it from any thread.
    private func pause(_ session: RedisSession) -> ValueUpload.Completion {
        isWaiting = true
        return { [self] error in
            session.eventLoop.execute { [self] in
                (isWaiting, failure) = (false, error)
                session.markDirty()
            }
        }
    }
}
