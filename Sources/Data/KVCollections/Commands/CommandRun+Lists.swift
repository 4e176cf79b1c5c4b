import KVRequests

extension CommandRun {
    func push(toFront: Bool, creates: Bool) throws {
        guard let list = creates ? try editOrCreate(arguments[0], .list) : try edit(arguments[0], .list) else {
            return reply(0)
        }
        for index in 1..<arguments.count { try list.insert(arguments.view(index), at: toFront ? 0 : list.count) }
        reply(list.count)
    }

    /// LPOP and RPOP.
    func pop(fromFront: Bool) throws {
        guard arguments.count <= 2 else { throw ServiceError.wrongArity(command) }
        let count = arguments.count == 2 ? try integer(1, atLeast: 0, ServiceError.mustBePositive) : nil
        guard let list = try edit(arguments[0], .list) else { return reply(count == nil ? .null : .nullArray) }
        let ranks = list.end(count ?? 1, isFront: fromFront)
        if count != nil { reply(.array(ranks.count)) }
        try take(ranks, of: list, isReversed: !fromFront) { try reply($0.member) }
    }

    /// LMPOP.
    func popFromFirstList() throws {
        guard let (list, ranks, isReversed) = try firstToPop(.list, "LEFT", or: "RIGHT") else {
            return reply(.nullArray)
        }
        reply(.array(2))
        try reply(key: list.key)
        reply(.array(ranks.count))
        try take(ranks, of: list, isReversed: isReversed) { try reply($0.member) }
    }

    /// LMOVE and RPOPLPUSH.
    func moveElement(fromFront: Bool, toFront: Bool) throws {
        guard let source = try edit(arguments[0], .list) else { return reply(.null) }
        let destination = try editOrCreate(arguments[1], .list)
        let rank = source.end(1, isFront: fromFront)
        let element = try source.tree.element(at: rank.lowerBound, source.space)
        try source.remove(rank)
        try destination.insert(element, at: toFront ? 0 : destination.count)
        try reply(element)
    }

    /// LRANGE.
    func listRange() throws {
        let (start, stop) = (try integer(1), try integer(2))
        guard let elements = try read(arguments[0], .list) else { return reply(.array(0)) }
        try list(ranks(from: start, through: stop, count: elements.count), of: elements, .members)
    }

    /// LINDEX.
    func getElement() throws {
        guard let list = try read(arguments[0], .list), let index = try index(in: list) else { return reply(.null) }
        try reply(list.tree.element(at: index, list.space))
    }

    /// LSET.
    func setElement() throws {
        guard let list = try edit(arguments[0], .list) else { throw ServiceError(.notFound, "no such key") }
        guard let index = try index(in: list) else { throw ServiceError.refused("index out of range") }
        try list.replace(at: index, with: arguments.view(2))
        reply(.ok)
    }

    private func index(in list: StoredCollection) throws -> Int? {
        let given = try integer(1)
        let index = given < 0 ? given + list.count : given
        return (0..<list.count).contains(index) ? index : nil
    }

    /// LTRIM.
    func trim() throws {
        let (start, stop) = (try integer(1), try integer(2))
        reply(.ok)
        guard let list = try edit(arguments[0], .list) else { return }
        let kept = ranks(from: start, through: stop, count: list.count)
        // Trim the longer end first, because a large range can sometimes be dropped in one step.
        if kept.lowerBound > list.count - kept.upperBound {
            try list.remove(0..<kept.lowerBound)
            try list.remove(kept.count..<list.count)
        } else {
            try list.remove(kept.upperBound..<list.count)
            try list.remove(0..<kept.lowerBound)
        }
    }

    /// LINSERT.
    func insertElement() throws {
        let isBefore = try choice(1, "BEFORE", or: "AFTER")
        guard let list = try edit(arguments[0], .list) else { return reply(0) }
        guard let pivot = try indices(of: arguments[2], in: list, countMax: 1).first else { return reply(-1) }
        try list.insert(arguments[3], at: isBefore ? pivot : pivot + 1)
        reply(list.count)
    }

    /// LREM.
    func removeElements() throws {
        let count = try symmetricInteger(1)
        guard let list = try edit(arguments[0], .list) else { return reply(0) }
        var found = try indices(of: arguments[2], in: list, isReversed: count < 0, countMax: abs(count)).sorted()[...]
        reply(found.count)
        // Remove from the back, so that the other indices stay valid. Adjacent matches are removed as one range.
        while let last = found.popLast() {
            var first = last
            while found.last == first - 1 { first = found.removeLast() }
            try list.remove(first..<last + 1)
        }
    }

    /// LPOS.
    func findElement() throws {
        var (rank, count, lengthMax): (Int, Int?, Int) = (1, nil, 0)
        for index in stride(from: 2, to: arguments.count, by: 2) {
            if isOption(index, "RANK", values: 1) {
                rank = try symmetricInteger(index + 1)
                guard rank != 0 else {
                    throw ServiceError.refused(
                        "RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative"
                            + " to start from the end of the list"
                    )
                }
            } else if isOption(index, "COUNT", values: 1) {
                count = try integer(index + 1, atLeast: 0, "COUNT can't be negative")
            } else if isOption(index, "MAXLEN", values: 1) {
                lengthMax = try integer(index + 1, atLeast: 0, "MAXLEN can't be negative")
            } else {
                throw ServiceError.syntax
            }
        }
        let found = try read(arguments[0], .list).map { list in
            try indices(
                of: arguments[1],
                in: list,
                isReversed: rank < 0,
                skipping: abs(rank) - 1,
                countMax: count ?? 1,
                lengthMax: lengthMax
            )
        }
        guard count != nil else { return reply(found?.first.map { .integer(Int64($0)) } ?? .null) }
        reply(.array(found?.count ?? 0))
        for index in found ?? [] { reply(index) }
    }

    /// Returns the indices at which an element occurs in a list.
    ///
    /// `countMax` limits the number of matches, and `lengthMax` the number of elements examined. For both, 0 means no
    /// limit.
    private func indices(
        of wanted: Bytes,
        in list: StoredCollection,
        isReversed: Bool = false,
        skipping: Int = 0,
        countMax: Int,
        lengthMax: Int = 0
    ) throws -> [Int] {
        let ranks = list.end(lengthMax == 0 ? list.count : lengthMax, isFront: !isReversed)
        var (found, skipped, index) = ([Int](), 0, isReversed ? list.count - 1 : 0)
        try list.tree.visit(ranks, isReversed: isReversed, list.space) { element in
            defer { index += isReversed ? -1 : 1 }
            guard element.count == wanted.count, element.compared(to: wanted) == 0 else { return true }
            skipped += 1
            guard skipped > skipping else { return true }
            try workspace.hold(0)
            found.append(index)
            return found.count != countMax
        }
        return found
    }
}
