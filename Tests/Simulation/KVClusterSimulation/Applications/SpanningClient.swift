import KVBase
import KVRequests
import KVSimulation

/// A client that sends `UnmodelledCommands` with keys of several slots to the databases 1 and 2, and sometimes clears
/// one of them.
final class SpanningClient {
    private let caller: Caller

    private var random: SeededRandomness { caller.random }

    init(_ caller: Caller) { self.caller = caller }

    func work() {
        caller.pause { [self] in
            let database = Database(random.chance(0.8) ? 1 : 2) ?? .first
            switch random.below(60) {
            case 0: clear(database)
            case 1..<7: unite(in: database)
            default: sendCommands(to: database)
            }
        }
    }

    private func sendCommands(to database: Database) {
        let (commands, count) = (UnmodelledCommands(random, spansSlots: true), 1 + random.below(4))
        var batch = RequestBatch()
        for command in (0..<count).map({ _ in commands.next() }) {
            command.append(to: &batch, in: database, packedElementsMax: caller.packedElementsMax)
            if command.spansSlots { batch.makeLastSpanSlots() }
        }
        if count > 1 { batch.joinAcrossSlots(from: 0, tag: 0) }
        caller.send(batch, mayBeInvalid: true) { [self] outcome in
            if outcome.reply != nil { caller.count(.command) }
            work()
        }
    }

    /// Stores the union of two sets in a third slot, and reads all three in the same transaction.
    private func unite(in database: Database) {
        let commands = UnmodelledCommands(random, spansSlots: true)
        let (sources, target) = ([commands.key(of: .set), commands.key(of: .set)], commands.key(of: .set))
        var batch = RequestBatch()
        for key in sources { KeyCommand.collection(.smembers, [key]).append(to: &batch, in: database) }
        KeyCommand.collection(.sunionstore, [target] + sources)
            .append(to: &batch, in: database, packedElementsMax: caller.packedElementsMax)
        batch.makeLastSpanSlots()
        KeyCommand.collection(.smembers, [target]).append(to: &batch, in: database)
        batch.joinAcrossSlots(from: 0, tag: 0)
        caller.send(batch) { [self] outcome in
            defer { work() }
            // The transaction may fail because a source key is not a set.
            guard let sets = try? outcome.reply?.parts.map({ Set(try $0.get().words ?? []) }) else { return }
            if !sets[3].isEmpty { caller.count(.union) }
            if sets[0].union(sets[1]) != sets[3] { caller.report("a stored union has its sources' members", "\(sets)") }
        }
    }

    /// Writes a key, clears its database, and reads the key.
    private func clear(_ database: Database) {
        let key = "{marker-\(caller.newElement())}"
        var (write, read) = (RequestBatch(), RequestBatch())
        KeyCommand.put(key).append(to: &write, in: database)
        KeyCommand.get(key).append(to: &read, in: database)
        caller.send(write) { [self] written in
            caller.clear(database) { [self] cleared in
                guard written.reply != nil, cleared.reply != nil else { return work() }
                caller.count(.cleared)
                caller.send(read) { [self] outcome in
                    if outcome.reply?.outcome == .found {
                        caller.report("a cleared database is empty", "it has \(key)")
                    }
                    work()
                }
            }
        }
    }
}
