import KVRequests

extension CommandRun {
    func addMembers() throws {
        let set = try editOrCreate(arguments[0], .set)
        reply(try arguments.dropFirst().count { try set.addMember($0) })
    }

    /// SMISMEMBER.
    func testMembers() throws {
        let set = try read(arguments[0], .set)
        reply(.array(arguments.count - 1))
        for member in arguments.dropFirst() { reply(try set?.score(of: member) != nil) }
    }

    /// SPOP.
    func popMembers() throws {
        guard arguments.count <= 2 else { throw ServiceError.syntax }
        let wanted = arguments.count == 2 ? try integer(1, atLeast: 0, ServiceError.mustBePositive) : nil
        guard let set = try edit(arguments[0], .set) else { return reply(wanted == nil ? .null : .set(0)) }
        if let wanted {
            reply(.set(min(wanted, set.count)))
            if wanted >= set.count {
                try set.visitAll { try reply($0.member) }
                return set.removeAll()
            }
        }
        for _ in 0..<(wanted ?? 1) {
            let member = try set.draw(&draws).member
            try set.remove(member)
            try reply(member)
        }
    }

    /// SMOVE.
    func moveMember() throws {
        guard let source = try edit(arguments[0], .set) else { return reply(0) }
        let destination = try editOrCreate(arguments[1], .set)
        guard source !== destination else { return reply(try source.score(of: arguments[2]) != nil) }
        let isMoved = try source.remove(arguments[2])
        if isMoved { try destination.addMember(arguments[2]) }
        reply(isMoved)
    }

    /// SINTER, SUNION, SDIFF and their STORE forms.
    func combineSets(_ operation: Algebra.Operation) throws {
        let keys = arguments.dropFirst(command.storesInFirstKey ? 1 : 0)
        let algebra = Algebra(operation, try keys.map { try read($0, .set) }, workspace)
        guard command.storesInFirstKey else {
            return try replyWithHeader {
                var count = 0
                try algebra.visit { element in
                    try reply(element.member)
                    count += 1
                    return true
                }
                return [.set(count)]
            }
        }
        try store(algebra, as: .set)
    }

    /// SINTERCARD.
    func countIntersection() throws {
        let keyCount = try integer(0, atLeast: 1, "numkeys should be greater than 0")
        guard keyCount < arguments.count else {
            throw ServiceError.refused("Number of keys can't be greater than number of args")
        }
        var limit = 0
        for index in stride(from: keyCount + 1, to: arguments.count, by: 2) {
            guard isOption(index, "LIMIT", values: 1) else { throw ServiceError.syntax }
            limit = try integer(index + 1, atLeast: 0, "LIMIT can't be negative")
        }
        let sets = try arguments[1...keyCount].map { try read($0, .set) }
        reply(try Algebra(.intersection, sets, workspace).count(limit: limit))
    }

    /// Stores the result of a set operation under the command's first key, and replies with its size.
    func store(_ algebra: Algebra, as type: ValueType) throws {
        let destination = replace(arguments[0], type)
        try algebra.visit { element in
            try destination.add(element)
            return true
        }
        reply(destination.count)
    }
}
