import KVBase
import Synchronization

/// The sessions that let a client retry writes without applying them twice.
///
/// Each write has a sequence number in a session. A retry reuses the number, and gets the original result. A session is
/// abandoned when it is old or has a write with an unknown outcome; nodes expire it automatically.
///
/// A general session serves all keys, but opening it needs every group. A slot session needs only the group of its
/// slot.
final class WriteSessions: Sendable {
    /// Identifies one write within a session.
    struct Stamp: Equatable {
        let session: Int64
        let sequence: UInt64
        /// The lowest sequence number that still awaits its result.
        let lowest: UInt64
        /// The slot that the session is limited to; nil for a general session, which serves all keys.
        var slot: Slot?
    }

    /// How long a shard keeps an idle session.
    static let lifeMilliseconds = 600_000
    /// The age at which the client stops using a session for new writes.
    ///
    /// Earlier releases let even a busy session expire in a shard that it has not used.
    /// Stopping at half of the lifetime leaves time for retries.
    static let ageMax = Duration.milliseconds(lifeMilliseconds / 2)
    /// The maximum number of unanswered writes in one session.
    ///
    /// This is half of the 256 results that a shard keeps per session.
    static let outstandingMax = 128
    /// How far a session's sequence numbers may run ahead of its oldest unanswered write.
    ///
    /// With a much larger gap, nodes would discard that write's result.
    static let spanMax: UInt64 = 250
    /// How long the client retries opening a general session.
    static let generalPatience = Duration.milliseconds(500)
    /// How long to use per-slot sessions before trying again to open a general session.
    static let generalPause = Duration.seconds(30)

    private struct Session {
        let number: Int64
        var next: UInt64 = 1
        var outstanding: Set<UInt64> = []
        let openedAt: ContinuousClock.Instant
    }

    /// The sessions by their slot; general sessions are under nil.
    private let sessions = Mutex<[Slot?: [Session]]>([:])
    private let generalPausedUntil = Mutex<ContinuousClock.Instant?>(nil)

    /// Allocates a stamp in a session for `slot`, or in a general session.
    ///
    /// Returns nil if a session must be opened first.
    func take(in slot: Slot? = nil, at now: ContinuousClock.Instant = .now) -> Stamp? {
        withSessions(of: slot) { sessions in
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
            return Stamp(session: sessions[index].number, sequence: sequence, lowest: lowest, slot: slot)
        }
    }

    /// Adds a session that was opened no earlier than `openedAt`.
    ///
    /// Adding a general session, which serves all keys, drops the per-slot sessions.
    func add(_ number: Int64, in slot: Slot? = nil, openedAt: ContinuousClock.Instant) {
        withSessions(of: slot) { $0.append(Session(number: number, openedAt: openedAt)) }
        guard slot == nil else { return }
        sessions.withLock { all in all = all.filter { $0.key == nil } }
        generalPausedUntil.withLock { $0 = nil }
    }

    /// Marks a write as finished or abandoned.
    ///
    /// An unknown outcome ends the session, so that a late result cannot be mistaken for that of another write.
    func finish(_ stamp: Stamp, isKnown: Bool) {
        withSessions(of: stamp.slot) { sessions in
            guard let index = sessions.firstIndex(where: { $0.number == stamp.session }) else { return }
            sessions[index].outstanding.remove(stamp.sequence)
            if !isKnown { sessions.remove(at: index) }
        }
    }

    /// Notes that a general session could not be opened.
    func pauseGeneral(at now: ContinuousClock.Instant = .now) {
        generalPausedUntil.withLock { $0 = now + Self.generalPause }
    }

    /// Whether the caller should try to open a general session.
    ///
    /// After a failed attempt, this returns true only once per `generalPause`.
    func shouldOpenGeneral(at now: ContinuousClock.Instant = .now) -> Bool {
        generalPausedUntil.withLock { until in
            guard let end = until else { return true }
            if now >= end { until = now + Self.generalPause }
            return now >= end
        }
    }

    private func withSessions<Value: Sendable>(of slot: Slot?, _ body: (inout [Session]) -> Value) -> Value {
        sessions.withLock { body(&$0[slot, default: []]) }
    }
}

extension KVClient {
    /// Sends a write.
    ///
    /// With `repeatsWrites`, it uses a session and retries until the outcome is known.
    package func write(_ words: [[UInt8]], key: [UInt8]) async throws(ClientError) -> RESPValue {
        try await write(key: key) { session in RESPCommands(session + words) }
    }

    /// Sends several commands on one key as one atomic write, and drops their replies.
    func write(atomically commands: [[[UInt8]]], key: [UInt8]) async throws(ClientError) {
        guard commands.count > 1 else {
            for words in commands { _ = try await write(words, key: key) }
            return
        }
        _ = try await write(transaction: commands, key: key)
    }

    /// Sends commands on the slot of `key` as one atomic write, and returns their replies or throws the first error.
    package func write(transaction commands: [[[UInt8]]], key: [UInt8]) async throws(ClientError) -> [RESPValue] {
        let reply = try await write(key: key) { session in
            var request = RESPCommands()
            request.keepsResults = true
            request.append(transaction: commands, exec: session + [Array("EXEC".utf8)])
            return request
        }
        guard case .array(let results) = reply else { throw Self.unexpected("EXEC", reply) }
        return results
    }

    /// Sends a write that `request` builds.
    ///
    /// The closure gets the `KV.SESSION DO` prefix for its command, or an empty prefix if `repeatsWrites` is off.
    private func write(
        key: [UInt8],
        request: (_ session: [[UInt8]]) -> RESPCommands
    ) async throws(ClientError) -> RESPValue {
        guard configuration.repeatsWrites else { return try await execute(request: request([]), .write, key: key) }
        let stamp = try await stamp(for: key)
        let numbers = [String(stamp.session), String(stamp.sequence), String(stamp.lowest)].map { Array($0.utf8) }
        do throws(ClientError) {
            let reply = try await execute(
                request: request([Array("KV.SESSION".utf8), Array("DO".utf8)] + numbers),
                .once,
                key: key
            )
            sessions.finish(stamp, isKnown: true)
            return reply
        } catch {
            sessions.finish(stamp, isKnown: !error.isOutcomeUnknown)
            // A write that is too long for a session, such as the longest field with its value, is sent without one.
            guard case .rejected("EXECABORT", let message) = error,
                message.contains("a session cannot hold a transaction")
            else { throw error }
            return try await execute(request: request([]), .write, key: key)
        }
    }

    private func stamp(for key: [UInt8]) async throws(ClientError) -> WriteSessions.Stamp {
        while true {
            if let stamp = sessions.take() ?? sessions.take(in: Slot(key: key)) { return stamp }
            try await openAnySession(for: key)
        }
    }

    /// Opens a session that covers all keys.
    ///
    /// If opening it takes too long, this opens a session for only the slot of `key` instead.
    private func openAnySession(for key: [UInt8]) async throws(ClientError) {
        let deadline = ContinuousClock.now + configuration.requestTimeout
        if sessions.shouldOpenGeneral() {
            let patience = min(WriteSessions.generalPatience, configuration.requestTimeout / 2)
            do throws(ClientError) {
                return try await openSession(for: nil, retryingUntil: .now + patience)
            } catch {
                switch error {
                case .unavailable: sessions.pauseGeneral()
                case .cannotConnect where ContinuousClock.now < deadline: break
                default: throw error
                }
            }
        }
        try await openSession(for: key, retryingUntil: deadline)
    }

    private func openSession(
        for key: [UInt8]?,
        retryingUntil deadline: ContinuousClock.Instant
    ) async throws(ClientError) {
        var words = ["KV.SESSION", "OPEN", String(WriteSessions.lifeMilliseconds)].map { Array($0.utf8) }
        if let key { words.append(key) }
        let openedAt = ContinuousClock.now
        // Opening a session can be retried as freely as a read, because a duplicate session is harmless.
        let reply = try await execute(words, .read, key: key, retryingUntil: deadline)
        guard case .integer(let number) = reply else { throw .protocolViolation("KV.SESSION OPEN answered \(reply)") }
        sessions.add(number, in: key.map { Slot(key: $0) }, openedAt: openedAt)
    }
}
