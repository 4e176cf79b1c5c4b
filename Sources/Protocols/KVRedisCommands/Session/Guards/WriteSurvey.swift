import KVBase

/// Finds the last write to each place among the unfinished commands of a connection whose input has ended.
final class WriteSurvey {
    private let session: RedisSession
    /// Whether the client sets the pace by reading slowly.
    ///
    /// Such a client could hold up others for long, so it holds only keys that it names and is known to have rights to.
    private let isSlow: Bool
    private var hasBegun = false
    private var unread: UnreadCommands?
    private var ends: [Departures.Place: LeftWrites.End] = [:]
    /// The writes since MULTI; nil if no transaction is open.
    private var queued: CommandReach?
    /// Whether the client's rights may have changed before the next command runs.
    private var areRightsUnknown = false

    init(of session: RedisSession, isSlow: Bool) { (self.session, self.isSlow) = (session, isSlow) }

    /// Reads a part of the input, and returns the writes once all of it has been read.
    func advance() -> LeftWrites? {
        if !hasBegun {
            // The reader's position is known only between its runs.
            guard !session.reader.isProcessing else { return nil }
            begin()
        }
        var rest = unread.take()
        guard rest?.readSlice(add) == false else { return LeftWrites(ends) }
        unread = rest
        return nil
    }

    private func begin() {
        let (replies, table) = (session.replies, session.table)
        for sequence in replies.head..<replies.tail
        where !replies[sequence].isDone && replies.mayWrite(sequence) && sequence != session.blocking.blockedSequence {
            let usesKeys = table.commands[Int(replies[sequence].command)].usesKeys
            let reach = session.pipeline.reach(of: sequence) ?? (usesKeys ? .all : CommandReach())
            add(reach, until: .answered(before: sequence + 1))
        }
        (hasBegun, unread) = (true, session.reader.unreadCommands())
        queued = session.transaction.queue.map { CommandReach($0, table) }
        if session.login.isAuthenticating || session.databases.selectedAfterQueue != session.database { doubtRights() }
    }

    private func add(_ reach: CommandReach, until end: LeftWrites.End) {
        for slot in reach.slots { ends[slot] = end }
        if reach.extent == .all, !isSlow, !session.service.isLocked { ends[nil] = end }
    }

    private func add(_ arguments: Arguments, at offset: Int) {
        let table = session.table
        guard let outer = table.find(arguments[0]), let (index, words) = table.unwrap(outer, arguments) else { return }
        switch table.commands[index].name {
        case "multi": queued = queued ?? CommandReach()
        case "discard": queued = nil
        case "exec": if let reach = queued.take() { add(reach, until: .unread(offset: offset)) }
        case "auth", "hello", "select": doubtRights()
        case "reset":
            queued = nil
            doubtRights()
        default:
            guard table.entries[index].flags.contains(.write),
                areRightsUnknown ? !isSlow : session.authorization.allowsWrite(index, words)
            else { return }
            let reach = CommandReach(outer, arguments, queue: nil, table)
            if queued == nil { add(reach, until: .unread(offset: offset)) } else { queued?.add(reach) }
        }
    }

    private func doubtRights() { areRightsUnknown = !session.service.isAdministrator }
}
