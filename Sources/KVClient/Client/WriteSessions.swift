import Synchronization

/// The sessions under which a client's writes are repeated without taking effect twice.
///
/// Each write has a number in one of them, and a repetition has the same; the node answers it with the first result. A session
/// that is old, or in which an outcome is not known, is left alone: nodes forget it by themselves.
final class WriteSessions: Sendable {
    /// One write's place.
    struct Stamp: Equatable {
        let session: Int64
        let sequence: UInt64
        /// The lowest number whose result is still waited for.
        let lowest: UInt64
    }

    /// How long a shard keeps a session that is not used in it, in milliseconds.
    static let lifeMilliseconds = 600_000
    /// How long writes begin in a session after it was opened, however much it is used.
    ///
    /// Use in one shard does not keep it in the others. Writes that are under way then have the rest of its life for their repetitions.
    static let ageMax = Duration.milliseconds(lifeMilliseconds / 2)
    /// Nodes keep 256 results of a session in a shard: half of that may be waited for.
    static let outstandingMax = 128
    /// So far may the numbers go beyond the lowest that is waited for: past it nodes would take that one for answered.
    static let spanMax: UInt64 = 250

    private struct Session {
        let number: Int64
        var next: UInt64 = 1
        var outstanding: Set<UInt64> = []
        let openedAt: ContinuousClock.Instant
    }

    private let sessions = Mutex<[Session]>([])

    /// A place in a session that is open and has room; nil where one must be opened first.
    func take(at now: ContinuousClock.Instant = .now) -> Stamp? {
        sessions.withLock { sessions in
            sessions.removeAll { now - $0.openedAt > Self.ageMax }
            let open = sessions.firstIndex { session in
                session.outstanding.count < Self.outstandingMax
                    && session.next - (session.outstanding.min() ?? session.next) < Self.spanMax
            }
            guard let index = open else { return nil }
            let sequence = sessions[index].next
            sessions[index].next += 1
            sessions[index].outstanding.insert(sequence)
            let lowest = sessions[index].outstanding.min() ?? sequence
            return Stamp(session: sessions[index].number, sequence: sequence, lowest: lowest)
        }
    }

    /// A session was opened, in all shards, no earlier than `openedAt`.
    func add(_ number: Int64, openedAt: ContinuousClock.Instant) {
        sessions.withLock { $0.append(Session(number: number, openedAt: openedAt)) }
    }

    /// A write's outcome is known, or nobody waits for it any more.
    ///
    /// Where it is not known, the session ends with it: a result that came late would otherwise be taken for another's.
    func finish(_ stamp: Stamp, isKnown: Bool) {
        sessions.withLock { sessions in
            guard let index = sessions.firstIndex(where: { $0.number == stamp.session }) else { return }
            sessions[index].outstanding.remove(stamp.sequence)
            if !isKnown { sessions.remove(at: index) }
        }
    }
}

extension KVClient {
    /// Sends a write; under a session where the configuration says so, and then repeated until its outcome is known.
    func write(_ words: [[UInt8]], key: [UInt8]? = nil) async throws(ClientError) -> RESPValue {
        guard configuration.repeatsWrites else { return try await execute(words, .write, key: key) }
        let stamp = try await stamp()
        let numbers = [String(stamp.session), String(stamp.sequence), String(stamp.lowest)].map { Array($0.utf8) }
        do throws(ClientError) {
            let reply = try await execute(
                [Array("KV.SESSION".utf8), Array("DO".utf8)] + numbers + words,
                .once,
                key: key
            )
            sessions.finish(stamp, isKnown: true)
            return reply
        } catch {
            sessions.finish(stamp, isKnown: !error.isOutcomeUnknown)
            throw error
        }
    }

    private func stamp() async throws(ClientError) -> WriteSessions.Stamp {
        while true {
            if let stamp = sessions.take() { return stamp }
            let life = Array(String(WriteSessions.lifeMilliseconds).utf8)
            let openedAt = ContinuousClock.now
            // Opening one more than is needed does no harm.
            let reply = try await execute([Array("KV.SESSION".utf8), Array("OPEN".utf8), life], isRead: true)
            guard case .integer(let number) = reply else {
                throw .protocolViolation("KV.SESSION OPEN answered \(reply)")
            }
            sessions.add(number, openedAt: openedAt)
        }
    }
}
