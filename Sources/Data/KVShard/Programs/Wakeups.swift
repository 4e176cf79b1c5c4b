package import KVBase
package import KVRequests
import KVStorage

/// The clients that are blocked at this node's leaders, as the leader executor sees them.
///
/// Thread-safe.
package protocol WaitingClients: Sendable {
    /// Whether a client is blocked on a key that has nothing for it.
    func isAwaited(_ key: UnsafeRawBufferPointer) -> Bool
    /// The encoded reads that count a key's elements, one for each queue of the key.
    func probes(of key: [UInt8]) -> [[UInt8]]
    /// Takes the first client out of a queue whose probe has found `count`; nil if nobody can be served now.
    func reserve(for key: [UInt8], probe: [UInt8], count: Int) -> ReservedClient?
}

/// A blocked client that only its reserver may serve.
package struct ReservedClient {
    /// The keys that the client prefers, followed by the key that has an element.
    package let sources: [BlockingRequest.Source]
    /// Nil if the command consumes nothing.
    package let claim: ClaimStamp?
    /// Takes the command's reply once it is committed.
    ///
    /// If the sink is freed without a reply, the client waits again.
    package let sink: any ReplySink

    package init(sources: [BlockingRequest.Source], claim: ClaimStamp?, sink: any ReplySink) {
        (self.sources, self.claim, self.sink) = (sources, claim, sink)
    }
}

/// Serves blocked clients between the jobs of a round, as Redis does between commands.
///
/// No later job can thus see an element that belongs to a blocked client. A client that cannot be served here stays
/// blocked, and gets its element after the round's entry is applied. See docs/design/scripts.md.
package final class Wakeups<Store: RowStore> {
    package struct Served {
        package let sink: any ReplySink
        package let answer: Result<OwnedReply, ServiceError>
        /// The positions of the client's changes among the trial's writes.
        package let writes: Range<Int>
        package let shard: ShardID
        package let epoch: Epoch
    }

    // These two limit how long one job's clients can hold up the group, and the memory of their replies.
    private static var clientsMax: Int { 4_096 }
    private static var replyBytesMax: Int { Limit.collectionReplyBytes.builtIn }

    package private(set) var served: [Served] = []
    /// The clients that could not be served; keeping them reserved prevents a second attempt in this round.
    private var unserved: [any ReplySink] = []
    private var replyBytes = 0
    private let clients: any WaitingClients
    private let trial: GroupTrial<Store>

    package init(_ clients: any WaitingClients, _ trial: GroupTrial<Store>) {
        (self.clients, self.trial) = (clients, trial)
    }

    /// Whether the round should begin no further job, whose clients might exceed the limits.
    package var isBusy: Bool { served.count >= Self.clientsMax / 4 || replyBytes >= Self.replyBytesMax / 16 }

    /// Serves the clients of the keys that were filled since the last call, also by the served clients themselves.
    func serve(with job: ExecutorJob<Store>) {
        while !trial.filledKeys.isEmpty {
            for key in exchange(&trial.filledKeys, with: []) {
                for probe in clients.probes(of: key) { serveQueue(of: key, probe: probe, job) }
            }
        }
    }

    private func serveQueue(of key: [UInt8], probe: [UInt8], _ job: ExecutorJob<Store>) {
        while served.count < Self.clientsMax, !trial.needsParts, let count = count(probe, job), count > 0,
            let client = clients.reserve(for: key, probe: probe, count: count)
        {
            guard serve(client, job) else { return unserved.append(client.sink) }
        }
    }

    /// Returns nil if the key is locked or unreadable; a key of another type counts as empty.
    private func count(_ probe: [UInt8], _ job: ExecutorJob<Store>) -> Int? {
        let reply = try? probe.withUnsafeBytes { job.run($0) }.get()
        guard trial.failure == nil else { return nil }
        return Int(clamping: reply.flatMap { try? CollectionResult($0) }?.integer ?? 0)
    }

    private func serve(_ client: ReservedClient, _ job: ExecutorJob<Store>) -> Bool {
        for source in client.sources.dropLast() {
            guard let count = count(source.probe, job) else { return false }
            if count > 0 { return run(source.take, for: client, job) }
        }
        return run(client.sources[client.sources.count - 1].take, for: client, job)
    }

    private func run(_ take: [UInt8], for client: ReservedClient, _ job: ExecutorJob<Store>) -> Bool {
        var batch = RequestBatch()
        try? take.withUnsafeBytes {
            try batch.append(encoded: $0, tag: 0, consistency: .linearizable, joinsPrevious: false)
        }
        guard let slot = batch.items.first?.slot else { return false }
        if let claim = client.claim { batch.claimLast(claim) }
        let start = trial.writes.count
        var isKept = false
        let answer = batch.bytes.withUnsafeBytes { bytes in
            job.attempt(bytes, readBytesMax: .max) { reply in
                // The job that filled the key may have used most of the entry.
                isKept =
                    !reply.isEmptyHanded && !trial.needsParts && trial.writtenBytes <= trial.limits.entryBytesMax
                    && replyBytes + (reply.value?.count ?? 0) <= Self.replyBytesMax
                return isKept
            }
        }
        guard trial.failure == nil else { return false }
        switch answer {
        case .success(let reply):
            guard isKept else { return false }
            replyBytes += reply.value?.count ?? 0
        case .failure(let error): guard error.isCommandsOwn else { return false }
        }
        let (shard, _, epoch) = trial.locate(slot)
        served.append(
            Served(sink: client.sink, answer: answer, writes: start..<trial.writes.count, shard: shard, epoch: epoch)
        )
        return true
    }
}

extension WaitingClients {
    /// Whether an encoded write may give an element to a blocked client, so that it must run in a round.
    package func mayBeWoken(by write: UnsafeRawBufferPointer) -> Bool {
        guard let request = try? Request(write, from: .logged) else { return false }
        switch request.body {
        case .rename(let destination, _): return isAwaited(destination)
        case .inSession(_, let inner), .once(_, _, let inner), .claim(_, let inner): return mayBeWoken(by: inner)
        case .transaction(let all):
            var reader = ByteReader(all)
            while !reader.isAtEnd, let inner = try? reader.readLengthPrefixed() {
                if mayBeWoken(by: inner) { return true }
            }
            return false
        case .collection(let collection):
            let command = collection.command
            guard command.isWrite, !command.isRemoval, command.collectionType?.traits.isRanked != false,
                command != .xreadgroup, command != .xclaim, command != .xautoclaim
            else { return false }
            var isFound = false
            collection.forEachKey(first: request.key) { isFound = isFound || isAwaited($0) }
            return isFound
        default: return false
        }
    }
}

extension KeyEvent {
    /// Whether the key may have gained an element that a blocking command returns.
    var mayFillKey: Bool {
        switch self {
        case .renameTo, .moveTo, .copyTo, .restore, .lpush, .rpush, .linsert, .sortstore, .zadd, .zincr, .zrangestore,
            .zinterstore, .zunionstore, .zdiffstore, .georadiusstore, .geosearchstore, .xadd, .xgroupSetid:
            true
        default: false
        }
    }
}
