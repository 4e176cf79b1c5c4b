import KVBase
import KVRequests

/// The handlers of string writes that depend on a stored value, or on several keys.
struct ConditionalWrites: CommandHandlers {
    let session: RedisSession

    /// The maximum number of keys; each key can need two requests, a check and a write.
    private static let keysMax = SessionLimits.transactionRequestsMax / 2

    // MARK: Comparisons

    /// SET with IFEQ, IFNE, IFDEQ or IFDNE at `index`.
    @inline(never)
    func set(
        _ arguments: Arguments,
        comparingAt index: Int,
        _ options: WriteOptions,
        _ expiry: Expiry
    ) throws(RESPError) {
        if let length = session.uploads.length(ofReference: arguments[2]) {
            throw .line(
                "ERR a value of \(length) bytes is over the limit of \(shared.limits.valueBytesMax) for SET with"
                    + " \(arguments.text(index).uppercased()); use WATCH and MULTI instead"
            )
        }
        var words = expiry.words
        if options.condition != .none { words.append(options.condition == .absent ? "NX" : "XX") }
        if options.returnsPrevious { words.append("GET") }
        var call = CommandQueue.Queued(index: 0, bytes: [], ranges: [])
        for position in [0, 1, index, index + 1, 2] { call.append(arguments[position]) }
        for word in words { call.append(word.utf8) }
        var failure: RESPError?
        call.withArguments { arguments in
            do throws(RESPError) {
                try CollectionCommands(session: session).send(.setIf, arguments, .result)
            } catch {
                failure = error
            }
        }
        if let failure { throw failure }
    }

    /// DELEX key [comparison operand].
    func delete(_ arguments: Arguments) throws(RESPError) {
        if arguments.count == 4 { return try CollectionCommands(session: session).send(.deleteIf, arguments, .result) }
        guard arguments.count == 2 else { throw .wrongArity("delex") }
        let key = try key(arguments, 1)
        batch.delete(key, tag: expect(.flag, .write))
    }

    // MARK: Several keys

    /// MSETNX.
    func setManyIfAbsent(_ arguments: Arguments) throws(RESPError) {
        guard arguments.count % 2 == 1 else { throw .wrongArity("msetnx") }
        try setTogether(arguments, pairsIn: 1..<arguments.count, "MSETNX", .absent, .none)
    }

    /// MSETEX count key value … [NX | XX] [EX s | PX ms | EXAT s | PXAT ms | KEEPTTL].
    func setManyExpiring(_ arguments: Arguments) throws(RESPError) {
        guard let count = decimal(arguments[1]).flatMap(Int32.init(exactly:)), count > 0 else {
            throw .own("ERR invalid numkeys value")
        }
        let end = 2 + 2 * Int(count)
        guard end <= arguments.count else { throw .own("ERR wrong number of key-value pairs") }
        let options = try WriteOptions(arguments, from: end, of: .msetex)
        let expiry = try options.expiry(arguments, "msetex", now: shared.settings.now())
        try setTogether(arguments, pairsIn: 2..<end, "MSETEX", options.condition, expiry)
    }

    /// Writes keys in one transaction if the condition holds for all of them, and replies with 1 or 0.
    private func setTogether(
        _ arguments: Arguments,
        pairsIn pairs: Range<Int>,
        _ name: String,
        _ condition: Condition,
        _ expiry: Expiry
    ) throws(RESPError) {
        let keys = stride(from: pairs.lowerBound, to: pairs.upperBound, by: 2)
        let slots = try keys.map { index throws(RESPError) in Slot(key: try key(arguments, index)) }
        if slots.contains(where: { $0 != slots[0] }) { try requireSpanning() }
        guard slots.count <= Self.keysMax else { throw .line("ERR \(name) may have at most \(Self.keysMax) keys") }
        let first = batch.items.count
        for index in keys where condition != .none { batch.check(arguments[index], condition, tag: 0) }
        for index in keys { batch.put(arguments[index], arguments[index + 1], tag: 0, expiry: expiry) }
        let tag = expect(.flag, .write)
        if batch.joinAsTransaction(from: first, flags: .allOrNothing, tag: tag) {
            session.destination.sendLastIfLong()
            return
        }
        batch.joinAcrossSlots(from: first, tag: tag)
        session.destination.isolateLast(using: slots)
    }
}
