import FoundationEssentials
import KVBase
import KVRequests
import KVService

// The change stream over gRPC. docs/use/changes.md

extension GRPCServerContext {
    func watch(_ request: Kv_V1_WatchRequest, _ task: TaskCall) async throws {
        let follower = ChangeFollower(task.call.session, try ChangeQuery(request))
        task.whenCancelled { follower.stop() }
        try await send(follower, to: task)
        throw task.call.endedEarly
    }

    /// Many clients accept only 8 KiB of trailers, and replace a longer error with one of their own.
    private static let trailerPositionBytesMax = 4_096

    /// Sends pages of changes until `follower` is stopped.
    ///
    /// Each write waits for flow control.
    private func send(_ follower: ChangeFollower, to task: TaskCall) async throws {
        do {
            while !follower.isStopped { try await send(try await follower.next(), to: task) }
        } catch let error as ChangeFailure {
            var failure = GRPCFailure(error.error)
            if let oldest = error.oldest?.text {
                // Send the oldest position as a message too, because many client libraries make error details hard to
                // read.
                var message = Kv_V1_WatchResponse()
                message.compacted.oldest = oldest
                try await task.write(message)
                if oldest.utf8.count <= Self.trailerPositionBytesMax { failure.metadata["oldest"] = oldest }
            }
            throw failure
        }
    }

    /// Sends a page in messages of a bounded size; only the last one has the position.
    private func send(_ page: ChangePage, to task: TaskCall) async throws {
        defer { page.charge?.end() }
        var message = Kv_V1_WatchResponse()
        var bytes = 0
        for event in page.events {
            if bytes > 0, bytes + event.pageBytes > settings.scanMessageBytes {
                message.hasMore_p = true
                try await task.write(message)
                (message, bytes) = (Kv_V1_WatchResponse(), 0)
            }
            message.events.append(Kv_V1_WatchResponse.Event(event))
            bytes += event.pageBytes
        }
        message.position = page.position.text
        message.hasMore_p = page.hasMore
        try await task.write(message)
    }
}

extension ChangeQuery {
    fileprivate init(_ message: Kv_V1_WatchRequest) throws(GRPCFailure) {
        var databases: DatabaseSet = message.databases.isEmpty ? DatabaseSet(.first) : .none
        for number in message.databases {
            guard let database = Database(number) else {
                throw .badRequest("'databases' has \(number); expected 0 to \(Database.count - 1)")
            }
            databases.rawValue |= DatabaseSet(database).rawValue
        }
        let (keys, prefixes) = (message.keys.map { [UInt8]($0) }, message.prefixes.map { [UInt8]($0) })
        self.init(ChangeFilter(keys: keys, prefixes: prefixes, databases: databases), wantsValues: !message.keysOnly)
        guard !message.position.isEmpty else { return }
        do throws(ServiceError) { start = try Start(parsing: message.position) } catch { throw GRPCFailure(error) }
    }
}

extension Kv_V1_WatchResponse.Event {
    fileprivate init(_ event: ChangeEvent) {
        self.init()
        kind = event.kind.name
        key = Data(event.key)
        removed = event.isRemoval
        if let type = event.type { self.type = Kv_V1_ValueType(type) }
        if let value = event.value { self.value = Data(value) }
        omittedValueBytes = UInt64(event.omittedValueBytes)
        superseded = event.isSuperseded
        revision = event.revision
        shard = UInt32(event.shard.rawValue)
        timeMilliseconds = event.time
        expiresAtMilliseconds = event.expiresAt
        database = UInt32(event.database.number)
        if let range = event.slots { (slots.first, slots.last) = (UInt32(range.lowerBound), UInt32(range.upperBound)) }
    }
}
