package import KVBase
package import KVRaft

/// Tracks which replicas of a group could take over leadership now.
///
/// The leader judges by time, not by entries, so that the same rule fits any load:
///
///     close ── lacks what was committed 3 s ago, or needs a snapshot ──▶ behind
///     close ◀── holds what was committed 1 s ago ─────────────────────── behind
///
/// Heartbeats carry the result, so each follower knows whether it is behind and whether the group could spare it.
package struct ReplicaStandings: Sendable {
    /// The reasons why a replica is not ready to take over leadership.
    package struct Shortfall: Sendable, Equatable {
        package var replica: ReplicaID
        /// The number of committed entries that the replica has not acknowledged.
        package var entries: UInt64
        /// Whether the replica needs entries that the leader's log no longer has.
        package var needsSnapshot: Bool
        /// Whether the replica has stopped responding to the leader.
        package var isSilent: Bool

        package init(replica: ReplicaID, entries: UInt64, needsSnapshot: Bool = false, isSilent: Bool = false) {
            self.replica = replica
            self.entries = entries
            self.needsSnapshot = needsSnapshot
            self.isSilent = isSilent
        }
    }

    private static let closeNanoseconds: UInt64 = 1_000_000_000
    private static let behindNanoseconds: UInt64 = 3_000_000_000
    private static let sampleNanoseconds: UInt64 = 250_000_000

    /// The replicas that are currently unfit to take over as leader.
    ///
    /// The value is nil if this is unknown, because the leader was just elected.
    package private(set) var shortfalls: [Shortfall]?

    /// Samples of the commit index that this replica takes while it is leader, oldest first.
    ///
    /// The initial sample holds the log's last index at the time of the election instead.
    private var samples: [(at: UInt64, commit: LogIndex)] = []
    private var close: Set<ReplicaID> = []
    private(set) var heardAt: [ReplicaID: UInt64] = [:]
    /// When the group's last sleep ended.
    private var excusedAt: UInt64 = 0
    /// The shortfalls that the previous leader last reported.
    private(set) var formerShortfalls: [Shortfall] = []
    /// The time without a response after which a replica counts as silent.
    private let silenceNanoseconds: UInt64

    package init(silenceNanoseconds: UInt64) { self.silenceNanoseconds = silenceNanoseconds }

    /// Forgets the standings of the other replicas; called when the leader or the term changes.
    package mutating func reset() {
        let former = shortfalls ?? formerShortfalls
        self = ReplicaStandings(silenceNanoseconds: silenceNanoseconds)
        formerShortfalls = former
    }

    // MARK: At the leader

    /// Resets the tracking when this replica becomes leader; `lastIndex` is the last index of its log at that moment.
    package mutating func beginReign(at now: UInt64, lastIndex: LogIndex) {
        reset()
        samples = [(now, lastIndex)]
    }

    /// Records that `replica` responded at the time `now`.
    package mutating func heard(from replica: ReplicaID, at now: UInt64) { heardAt[replica] = now }

    /// Advances each replica's last response time, so that the time in which the group slept does not count as silence.
    ///
    /// The group slept without the consent of the `unasked` replicas. Such a replica is excused only if it has responded
    /// since the previous sleep. Otherwise a standby replica that a recovery has cut off would still seem to respond.
    mutating func excuseSilence(of nanoseconds: UInt64, at now: UInt64, unasked: [ReplicaID] = []) {
        for position in heardAt.values.indices {
            let heard = heardAt.values[position]
            if !unasked.contains(heardAt.keys[position]) {
                heardAt.values[position] += nanoseconds
            } else if heard > excusedAt {
                heardAt.values[position] = min(heard + nanoseconds, now)
            }
        }
        excusedAt = now
    }

    func isSilent(_ replica: ReplicaID, at now: UInt64) -> Bool {
        heardAt[replica].map { now > $0 + silenceNanoseconds } ?? true
    }

    /// Updates the standing of every other replica from its replication progress; `own` is the id of this replica.
    package mutating func judge(
        _ progress: [ReplicaProgress],
        own: ReplicaID,
        commit: LogIndex,
        now: UInt64,
        isStandby: (ReplicaID) -> Bool = { _ in false }
    ) {
        guard let began = samples.first?.at else { return }
        note(commit, now)
        let settled = samples.last { $0.at + Self.closeNanoseconds <= now } ?? samples[0]
        let old = samples.last { $0.at + Self.behindNanoseconds <= now }
        var found: [Shortfall] = []
        var isKnown = true
        for other in progress where other.replica != own {
            let needsSnapshot = other.state == .snapshot
            if needsSnapshot {
                close.remove(other.replica)
            } else if other.match >= settled.commit {
                close.insert(other.replica)
            } else if let old, other.match < old.commit {
                close.remove(other.replica)
            }
            let isSilent = isSilent(other.replica, at: now)
            guard isSilent || !close.contains(other.replica) else { continue }
            // A new leader may not have heard from this replica yet, so do not publish the result during a short grace
            // period. Transfers wait for the result, so a standby replica that was unfit already gets no such period.
            if !needsSnapshot, shortfalls == nil, now < began + Self.closeNanoseconds,
                !isStandby(other.replica) || !formerShortfalls.contains(where: { $0.replica == other.replica })
            {
                isKnown = false
            }
            found.append(
                Shortfall(
                    replica: other.replica,
                    entries: commit - min(other.match, commit),
                    needsSnapshot: needsSnapshot,
                    isSilent: isSilent
                )
            )
        }
        if isKnown { shortfalls = found }
    }

    private mutating func note(_ commit: LogIndex, _ now: UInt64) {
        guard let last = samples.last, last.at + Self.sampleNanoseconds <= now else { return }
        // The samples need not be ascending. The first sample is the log's last index at the election, which may be
        // higher than the current commit index.
        samples.append((now, commit))
        while samples.count > 2, samples[1].at + Self.behindNanoseconds <= now { samples.removeFirst() }
    }

    // MARK: On the wire

    /// The tag that identifies the list of shortfalls among the extra fields ("notes") of a heartbeat.
    private static let noteKind: UInt8 = 1

    /// The list of replicas that cannot take over leadership, encoded for a heartbeat; empty if the list is unknown.
    ///
    /// See docs/formats/peer-frame.md.
    package var note: [UInt8] {
        guard let shortfalls else { return [] }
        var body: [UInt8] = []
        for shortfall in shortfalls {
            body.append(varint: shortfall.replica.rawValue)
            body.append(varint: shortfall.entries)
            body.append((shortfall.needsSnapshot ? 1 : 0) | (shortfall.isSilent ? 2 : 0))
        }
        // Every round of heartbeats for reads sends this note, so allocate only once. The 4 extra bytes hold the kind
        // and the length.
        var note: [UInt8] = []
        note.reserveCapacity(body.count + 4)
        note.append(Self.noteKind)
        note.append(lengthPrefixed: body)
        return note
    }

    /// Decodes the leader's list of replicas that cannot take over leadership, from the notes attached to a heartbeat.
    ///
    /// Unknown and malformed notes are ignored.
    package mutating func take(notes: [UInt8]) {
        shortfalls =
            notes.isEmpty
            ? nil
            : notes.withUnsafeBufferPointer { buffer in
                var reader = ByteReader(UnsafeRawBufferPointer(buffer))
                return try? Self.readShortfalls(&reader)
            }
    }

    private static func readShortfalls(_ reader: inout ByteReader) throws(DecodingError) -> [Shortfall]? {
        while !reader.isAtEnd {
            let kind = try reader.readByte()
            var body = ByteReader(try reader.readLengthPrefixed())
            guard kind == noteKind else { continue }
            var found: [Shortfall] = []
            while !body.isAtEnd {
                let (replica, entries) = (ReplicaID(try body.readVarint()), try body.readVarint())
                let flags = try body.readByte()
                found.append(
                    Shortfall(
                        replica: replica,
                        entries: entries,
                        needsSnapshot: flags & 1 != 0,
                        isSilent: flags & 2 != 0
                    )
                )
            }
            return found
        }
        return nil
    }
}
