import KVSimulation

/// Makes up the requests of all clients.
///
/// Each seed favours some kinds of request and leaves out others, which finds more bugs than one fixed mix does.
final class RequestMaker {
    enum Kind: CaseIterable {
        case command, reads, transaction, watchedTransaction, script, sessionWrite, blockingPop, publish, keyCount,
            flush, select, take, expiry
        /// Requests that can all travel in one sequence.
        case mixedPipeline

        var usualWeight: Int {
            switch self {
            case .command: 16
            case .reads, .transaction, .watchedTransaction, .script: 6
            case .sessionWrite: 4
            case .blockingPop, .publish, .select: 2
            case .keyCount, .flush: 1
            case .take, .expiry: 4
            case .mixedPipeline: 3
            }
        }
    }

    static let channel = "news"
    static let members = (0..<10).map { "m\($0)" }

    private let random: SeededRandomness
    private let keys: SessionKeys
    private let usesPlainKeys: Bool
    /// Each kind of request, as often as its weight says.
    private let kinds: [Kind]
    private let readShare: Double
    private let longShare: Double
    private let strings: LongStringMaker?
    private let shrinksLimits: Bool
    private let expiringKey: Int?
    private var lastNumber = 0
    private var lastExpiryMilliseconds = 0

    init(_ random: SeededRandomness, _ plan: SessionPlan) {
        (self.random, keys, usesPlainKeys) = (random, plan.keys, plan.usesPlainKeys)
        (shrinksLimits, expiringKey) = (plan.shrinksLimits, plan.expiringKey)
        var absent: [Kind] = plan.usesPlainKeys ? [.blockingPop, .publish] : []
        if !plan.shrinksLimits { absent.append(.take) }
        if plan.expiringKey == nil { absent.append(.expiry) }
        // In some seeds, one kind dominates. Only a steady stream of scripts keeps the leader executor busy, for example.
        let favourite = random.chance(0.35) ? random.pick([Kind.script, .script, .watchedTransaction, .reads]) : nil
        kinds = Kind.allCases.filter { !absent.contains($0) }.flatMap { kind -> [Kind] in
            if plan.delaysReads {
                return kind == .reads || kind == .command ? Array(repeating: kind, count: 12) : [kind]
            }
            let factor =
                kind == plan.focus?.favourite
                ? 120 / kind.usualWeight : kind == favourite ? 60 : [0, 1, 1, 5][random.below(4)]
            return Array(repeating: kind, count: kind.usualWeight * (kind == .command ? max(1, factor) : factor))
        }
        readShare = [0.2, 0.4, 0.6][random.below(3)]
        let hasManyLong = plan.focus?.keyKind != nil || plan.delaysReads
        longShare = hasManyLong ? 0.4 : [plan.shrinksLimits ? 0.2 : 0, 0.05, 0.4][random.below(3)]
        strings = plan.pageSize.map { LongStringMaker(random, $0) }
    }

    /// A number that no other call returns.
    func number() -> Int {
        lastNumber += 1
        return lastNumber
    }

    func kind() -> Kind { pick(kinds) }

    /// A few requests that belong together; for `.sessionWrite`, the last of them is the write.
    func requests(_ kind: Kind, in database: Int) -> [ClientRequest] {
        let all = keys.keys(of: database)
        let tag = keys.tags[pick(all)]
        let slot = all.filter { keys.tags[$0] == tag }
        let pool = usesPlainKeys || random.chance(0.5) ? slot : all
        switch kind {
        case .command, .select:
            let command = command(on: random.chance(0.9) ? pool : all)
            let isAllowed = !usesPlainKeys || [.mget, .mset, .del, .exists].contains(command.verb)
            return [alone(isAllowed ? command : self.command(on: slot))]
        case .reads:
            let key = pick(all)
            return (0..<2 + random.below(5)).map { _ in alone(read(random.chance(0.7) ? key : pick(all), pool)) }
        case .transaction: return [transaction(on: pool, id: number(), hasScripts: !usesPlainKeys)]
        case .watchedTransaction: return watchedTransaction(on: pool, hasScripts: !usesPlainKeys)
        case .script: return [.step(script(on: pool))]
        case .sessionWrite:
            guard random.chance(0.6) else { return [alone(write(pick(slot), slot, isSimple: true))] }
            guard random.chance(0.6) else { return [transaction(on: slot, id: number(), hasScripts: false)] }
            return watchedTransaction(on: slot, hasScripts: false)
        case .blockingPop: return [alone(blockingPop(on: pool))]
        case .take:
            let key = pick(all)
            return [alone(read(key, slot)), alone(ModelCommand(.del, [key]))]
        case .expiry:
            guard let key = expiringKey, all.contains(key) else { return requests(.command, in: database) }
            // The duration is unique, so that it identifies the expiry in the model.
            lastExpiryMilliseconds += 1 + random.below(5)
            return [alone(ModelCommand(.pexpire, [key], [String(lastExpiryMilliseconds)]))]
        case .mixedPipeline: return (0..<3 + random.below(10)).flatMap { _ in sequenced(on: pool) }
        case .publish: return [alone(publish())]
        case .keyCount: return [alone(ModelCommand(.dbsize, all))]
        case .flush:
            return [alone(random.chance(0.7) ? ModelCommand(.flushdb, all) : .init(.flushall, Array(0..<keys.count)))]
        }
    }

    /// Reads that show all of a key's value, and whether its count agrees with its elements.
    func inspection(of key: Int, type: String) -> [ClientRequest] {
        let commands: [(ModelCommand.Verb, [String])] =
            switch type {
            case "hash": [(.hgetall, []), (.hlen, [])]
            case "list": [(.lrange, ["0", "-1"]), (.llen, [])]
            case "set": [(.smembers, []), (.scard, []), (.smismember, Self.members)]
            case "zset": [(.zrange, ["0", "-1", "withscores"]), (.zcard, [])]
            case "stream": [(.xrange, ["-", "+"]), (.xlen, [])]
            default: [(.get, [])]
            }
        return commands.map { alone(ModelCommand($0, [key], $1)) }
    }

    /// A read of the whole value that a key usually holds.
    func wholeRead(of key: Int) -> ClientRequest {
        inspection(of: key, type: keys.kinds[key] == .sortedSet ? "zset" : "\(keys.kinds[key])")[0]
    }

    private func sequenced(on pool: [Int]) -> [ClientRequest] {
        switch random.below(8) {
        case 0, 1: [.step(script(on: pool))]
        case 2: [transaction(on: pool, id: number(), hasScripts: !usesPlainKeys)]
        case 3 where !usesPlainKeys: [alone(write(pick(pool), pool, isSimple: false)), alone(publish())]
        default: [alone(command(on: pool))]
        }
    }

    private func pick<Element>(_ elements: [Element]) -> Element { elements[random.below(elements.count)] }

    private func alone(_ command: ModelCommand) -> ClientRequest { .step(.command(command)) }

    // MARK: Atomic requests

    private func transaction(on pool: [Int], id: Int, hasScripts: Bool) -> ClientRequest {
        var steps: [ModelStep] = (0...random.below(4)).map { _ in
            if hasScripts, random.chance(0.1) { return script(on: pool) }
            return .command(command(on: pool, isSimple: !hasScripts))
        }
        if !usesPlainKeys, random.chance(0.1) { steps.insert(.command(publish()), at: id % (steps.count + 1)) }
        return .transaction(steps, id: id)
    }

    private func watchedTransaction(on pool: [Int], hasScripts: Bool) -> [ClientRequest] {
        let id = number()
        let watched = Set((0...random.below(2)).map { _ in pick(pool) }).sorted()
        return watched.flatMap { [.watch(key: $0, transaction: id), alone(read($0, pool))] }
            + [transaction(on: pool, id: id, hasScripts: hasScripts)]
    }

    private func script(on pool: [Int]) -> ModelStep {
        var commands: [ModelCommand] = []
        for _ in 0...random.below(4) {
            let key = pick(pool)
            let verbs: [SessionKeys.Kind: (take: ModelCommand.Verb, give: ModelCommand.Verb)] = [
                .set: (.spop, .sadd), .list: (.lpop, .rpush), .string: (.get, .set),
            ]
            guard let (take, give) = verbs[keys.kinds[key]], random.chance(0.3) else {
                commands.append(command(on: pool))
                continue
            }
            commands += [
                ModelCommand(take, [key]), ModelCommand(give, [peer(of: key, pool)], [ModelCommand.previousReply]),
            ]
        }
        if !usesPlainKeys, random.chance(0.1) { commands.append(publish()) }
        return .script(commands, fails: random.chance(0.08))
    }

    // MARK: Commands

    private func publish() -> ModelCommand {
        let padding = shrinksLimits && random.chance(0.3) ? ShortForm.run(from: UInt8(ascii: "~"), count: 200) : ""
        return ModelCommand(.publish, [], [Self.channel, "p\(number())" + padding])
    }

    private func value() -> String {
        // The longer padding is long enough to count against the reply budget.
        let label = "v\(number())"
        if random.chance(longShare) { return label + ShortForm.run(from: UInt8(ascii: "^"), count: 4_200) }
        return random.chance(0.2) ? label + ShortForm.run(from: UInt8(ascii: "~"), count: 200) : label
    }

    private func string() -> String { strings?.value("v\(number())") ?? value() }

    private func values() -> [String] { (0...random.below(3)).map { _ in value() } }

    private func small() -> String { String(1 + random.below(9)) }

    /// A key that usually has the same type as `key`.
    private func peer(of key: Int, _ pool: [Int]) -> Int {
        random.pick(pool.filter { keys.kinds[$0] == keys.kinds[key] }) ?? key
    }

    private func some(_ pool: [Int]) -> [Int] { Set((0...random.below(4)).map { _ in pick(pool) }).sorted() }

    /// The type to treat a key as, which is sometimes the wrong one.
    private func kind(of key: Int) -> SessionKeys.Kind { random.chance(0.02) ? pick(keys.kinds) : keys.kinds[key] }

    /// A simple command is one that a session can hold.
    private func command(on pool: [Int], isSimple: Bool = false) -> ModelCommand {
        random.chance(readShare) ? read(pick(pool), pool) : write(pick(pool), pool, isSimple: isSimple)
    }

    private func blockingPop(on pool: [Int]) -> ModelCommand {
        guard let key = random.pick(pool.filter { [.list, .sortedSet].contains(keys.kinds[$0]) }) else {
            return command(on: pool)
        }
        let (other, timeout) = (peer(of: key, pool), pick(["0.005", "0.03", "0.2"]))
        let sources = other == key ? [key] : [key, other]
        guard keys.kinds[key] == .list else { return ModelCommand(.bzpopmin, sources, [timeout]) }
        guard random.chance(0.3) else { return ModelCommand(.blpop, sources, [timeout]) }
        return ModelCommand(.blmove, [key, other], ["left", "right", timeout])
    }

    private func read(_ key: Int, _ pool: [Int]) -> ModelCommand {
        func on(_ verb: ModelCommand.Verb, _ arguments: String...) -> ModelCommand { .init(verb, [key], arguments) }
        if random.chance(0.1) { return pick([on(.type), .init(.exists, some(pool)), .init(.mget, some(pool))]) }
        let isWhole = random.chance(0.6)
        switch kind(of: key) {
        case .string, .counter: return strings?.read(key) ?? (isWhole ? on(.get) : on(.strlen))
        case .hash: return isWhole ? on(.hgetall) : pick([on(.hlen), on(.hget, pick(Self.members))])
        case .list: return isWhole ? on(.lrange, "0", "-1") : on(.llen)
        case .set:
            // This reply exceeds even the built-in size limits, and costs nothing.
            if random.chance(0.08) { return on(.srandmember, "-20000000") }
            return isWhole ? on(.smembers) : pick([on(.scard), .init(.smismember, [key], Self.members)])
        case .sortedSet: return isWhole ? on(.zrange, "0", "-1", "withscores") : on(.zcard)
        case .stream: return isWhole ? on(.xrange, "-", "+") : on(.xlen)
        }
    }

    private func write(_ key: Int, _ pool: [Int], isSimple: Bool) -> ModelCommand {
        func on(_ verb: ModelCommand.Verb, _ arguments: String...) -> ModelCommand { .init(verb, [key], arguments) }
        let (other, member, choice) = (peer(of: key, pool), pick(Self.members), random.below(10))
        if shrinksLimits, random.chance(0.03) { return on(.unlink) }
        if random.chance(0.12) {
            switch choice {
            case 0, 1: return ModelCommand(.del, some(pool))
            case 2, 3: return on(.expire, "1000000")
            case 4: return on(.persist)
            // The model does not follow a short expiry to another key.
            case 5...8 where key == expiringKey: return on(.persist)
            case 5, 6: return ModelCommand(.rename, [key, other])
            case 7: return ModelCommand(.copy, [key, other], ["replace"])
            case 8 where keys.databaseCount > 1: return ModelCommand(.move, [key, keys.namesake(of: key)])
            default: return on(.del)
            }
        }
        if let strings, keys.kinds[key] == .string, random.chance(0.4) {
            return strings.edit(key, sources: [other, peer(of: key, pool)], label: "v\(number())")
        }
        let members = (0...random.below(5)).map { _ in pick(Self.members) }
        switch (kind(of: key), choice) {
        case (.string, 0...2): return on(.set, string())
        case (.string, 3...5): return on(.append, string())
        case (.string, 6): return pick([on(.getset, string()), on(.getdel), on(.setnx, string())])
        case (.string, _):
            let targets = Set([key, other, peer(of: key, pool)]).sorted()
            return ModelCommand(choice == 7 && !isSimple ? .msetnx : .mset, targets, targets.map { _ in string() })
        case (.counter, 0): return on(.set, String(100 * number()))
        case (.counter, _): return on(.incrby, small())
        case (.hash, 0...5): return ModelCommand(.hset, [key], members.prefix(3).flatMap { [$0, value()] })
        case (.hash, 6...7): return on(.hdel, member)
        case (.hash, _): return on(.hincrby, "count", small())
        case (.list, 0...3): return ModelCommand(choice == 0 ? .lpush : .rpush, [key], values())
        case (.list, 4...6): return on(choice == 4 ? .rpop : .lpop)
        case (.list, 7): return on(.ltrim, "0", small())
        case (.list, _): return ModelCommand(.lmove, [key, other], ["left", "right"])
        case (.set, 0...3): return ModelCommand(.sadd, [key], members + (random.chance(0.3) ? [value()] : []))
        case (.set, 4...6): return on(.spop)
        case (.set, 7): return pick([on(.srem, member), .init(.sunionstore, [key, other, peer(of: key, pool)])])
        case (.set, _): return ModelCommand(.smove, [key, other], [member])
        case (.sortedSet, 0...4): return ModelCommand(.zadd, [key], members.flatMap { [String(number()), $0] })
        case (.sortedSet, 5...6): return on(.zincrby, small(), member)
        case (.sortedSet, _): return choice == 7 ? on(.zrem, member) : on(.zpopmin)
        case (.stream, 0...7): return on(.xadd, String(number()), "f", value())
        case (.stream, _): return on(.xtrim, "maxlen", small())
        }
    }
}
