/// etcd's `WatchCreateRequest`.
package struct EtcdWatch: Equatable, Sendable {
    package var keys: EtcdKeyRange
    /// The first revision to report; 0 means the revision after the current one.
    package var startRevision: Int64
    /// The client's choice of an id; 0 for the next free one.
    package var id: Int64 = 0
    package var wantsPrevious = false
    package var wantsProgress = false
    package var acceptsFragments = false
    package var omitsPuts = false
    package var omitsDeletions = false

    package init(_ keys: EtcdKeyRange, from startRevision: Int64 = 0) {
        (self.keys, self.startRevision) = (keys, startRevision)
        if keys.key.isEmpty { self.keys.key = [0] }
    }
}

/// A client's message on a watch stream.
package enum EtcdWatchRequest: Equatable, Sendable {
    case create(EtcdWatch)
    /// A create request that the listener has refused.
    ///
    /// It is answered in turn with the other requests, because clients match responses to requests by their order.
    case refused(reason: String)
    case cancel(id: Int64)
    case progress
}

/// Writes etcd's `WatchResponse`, without its header.
enum WatchResponse {
    /// The id of a response that belongs to no single watch.
    static let noID: Int64 = -1

    static func progress(_ id: Int64) -> [UInt8] {
        var message: [UInt8] = []
        message.append(field: 2, id)
        return message
    }

    static func created(_ id: Int64) -> [UInt8] {
        var message = progress(id)
        message.append(field: 3, true)
        return message
    }

    static func cancelled(_ id: Int64, compacted: Int64 = 0, reason: String = "") -> [UInt8] {
        var message = progress(id)
        message.append(field: 4, true)
        message.append(field: 5, compacted)
        if !reason.isEmpty { message.append(field: 6, bytes: reason.utf8) }
        return message
    }

    static func refused(_ reason: String) -> [UInt8] { created(0) + cancelled(noID, reason: reason) }

    /// Returns one message, or several fragments.
    static func events(_ events: [EtcdEvent], for watch: EtcdWatch, fragmentBytes: Int) -> [[UInt8]] {
        let bodies = events.map { $0.message.dropLast(watch.wantsPrevious ? 0 : $0.previousBytes) }
        var (messages, message): ([[UInt8]], [UInt8]) = ([], progress(watch.id))
        message.reserveCapacity(min(fragmentBytes, bodies.reduce(16) { $0 + $1.count + 5 }))
        for (index, body) in bodies.enumerated() {
            if watch.acceptsFragments, index > 0, message.count + body.count >= fragmentBytes {
                message.append(field: 7, true)
                messages.append(exchange(&message, with: progress(watch.id)))
            }
            message.append(field: 11, bytes: body)
        }
        return messages + [message]
    }
}
