import KVBase
import KVCollections
import KVRequests
import KVShard
import KVStorage

/// An open answer whose parts are read from a snapshot: a string, a collection's elements, or several keys.
///
/// It holds no values. It does not need its replica, so a change of leader, a move or a split does not affect it.
///
/// SENDABLE: touched on the home scheduler only.
final class SnapshotAnswer: @unchecked Sendable {
    /// The unread part of a string or a collection.
    struct Rest: Sendable {
        var listing: Listing
        var reader: ShardReader<Tablet>
        let loggedTime: UInt64
        /// Set if a read in the log has opened the answer.
        var opening: LoggedOpening?
    }

    /// The start of a part; any thread may read from it.
    enum Place: Sendable {
        case listing(Rest)
        case groupRead(GroupRead, next: Int)

        /// Reads one part; `next` is nil after the last one.
        func read() throws -> (reply: Result<OwnedReply, ServiceError>, next: Place?) {
            switch self {
            case .listing(var rest):
                var part = Result<OwnedReply, ServiceError>.failure(SnapshotAnswer.unreadable)
                let listing = try rest.reader.resume(rest.listing, of: rest.opening, loggedTime: rest.loggedTime) {
                    part = $0.owned
                }
                guard let listing else { return (part, nil) }
                rest.listing = listing
                return (part, .listing(rest))
            case .groupRead(let groupRead, let next):
                guard let part = try groupRead.read(continuing: GroupRead.Part(next: next), now: nil) else {
                    return (.failure(SnapshotAnswer.unreadable), nil)
                }
                let reply = OwnedReply(.done, value: part.replies)
                return (.success(reply), part.next < groupRead.count ? .groupRead(groupRead, next: part.next) : nil)
            }
        }
    }

    private static let unreadable = ServiceError(.internalError, "a part of a long reply cannot be read")
    /// The approximate memory of a snapshot and its bookkeeping.
    private static let overheadBytes = 1 << 10

    /// Used only to learn of damage, and to report it.
    private(set) weak var group: GroupReplica?
    private let shift: MomentShift
    private let groupRead: GroupRead?
    /// The next part and the one before it, which is read again if its reply was lost.
    private var places: [(cursor: Int64, place: Place)] = []

    private init(groupRead: GroupRead?, in group: GroupReplica) {
        (self.groupRead, shift) = (groupRead, group.momentShift)
        self.group = group
    }

    /// Sends the first reply of an answer, and keeps the rest open for the receiver.
    static func open(
        _ next: Place,
        after reply: OwnedReply,
        readAt position: ReadPosition?,
        to origin: Origin,
        in group: GroupReplica
    ) {
        let groupRead: GroupRead? = if case .groupRead(let groupRead, _) = next { groupRead } else { nil }
        let answer = SnapshotAnswer(groupRead: groupRead, in: group)
        let handle = group.host.answers.open(answer)
        answer.send(reply, at: handle.id, next: next, handle, readAt: position, to: origin)
    }

    var isGroupRead: Bool { groupRead != nil }
    var byteCount: Int { Self.overheadBytes + (groupRead?.byteCount ?? 0) }
    var mayReadManyRows: Bool { groupRead?.hasManyReads ?? true }

    func reads(_ tablet: Tablet) -> Bool {
        if case .listing(let rest) = places.last?.place { return rest.reader.store === tablet }
        return groupRead?.reads(from: tablet) == true
    }

    func place(at cursor: Int64) -> Place? { places.first { $0.cursor == cursor }?.place }

    /// Sends the part at `cursor`, with the cursor and the handle for the next part if there is one.
    func send(
        _ part: OwnedReply,
        at cursor: Int64,
        next: Place?,
        _ handle: AnswerHandle,
        readAt position: ReadPosition? = nil,
        to origin: Origin
    ) {
        var part = part
        if let next {
            let step = if case .groupRead(_, let read) = next { read } else { AnswerCursor.position(of: cursor) + 1 }
            (part.integer, part.handle) = (AnswerCursor.make(handle.id, position: step), handle)
            // A repeated part must not move the answer back.
            if places.last?.cursor ?? cursor == cursor { places = places.suffix(1) + [(part.integer, next)] }
        }
        part.lend { shift.complete(origin, $0, readAt: position ?? groupRead?.position, isOfTransaction: isGroupRead) }
    }
}

extension GroupReplica {
    /// Answers the read at `position` of the last entry, which has opened a long string.
    ///
    /// The budget cannot refuse this answer, because a later command of the entry may have deleted the string.
    @inline(never)
    func complete(_ origin: Origin, opened reply: borrowing Reply, at position: Int) {
        var opened = OwnedReply(copying: reply)
        opened.integer = 0
        guard let rest = shards?.takeOpening(at: position) else {
            return opened.lend { momentShift.complete(origin, $0, isOfTransaction: false) }
        }
        SnapshotAnswer.open(.listing(rest), after: opened, readAt: nil, to: origin, in: self)
    }
}
