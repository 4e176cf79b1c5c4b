import KVBase
import KVRequests

private struct SortOptions {
    var isDescending = false
    var isAlphabetic = false
    var offset = 0
    var count = -1
    var destination: Bytes?
    var weights: Bytes?
    /// False if the BY pattern has no `*`; the elements then stay in the collection's own order.
    var sorts = true
    var columns: [Bytes] = []

    init(_ run: CommandRun) throws {
        var index = 1
        while index < run.arguments.count {
            if run.isOption(index, "ASC") || run.isOption(index, "DESC") {
                isDescending = run.isOption(index, "DESC")
            } else if run.isOption(index, "ALPHA") {
                isAlphabetic = true
            } else if run.isOption(index, "LIMIT", values: 2) {
                (offset, count) = (max(0, try run.integer(index + 1)), try run.integer(index + 2))
                index += 2
            } else if run.command == .sort, run.isOption(index, "STORE", values: 1) {
                index += 1
                destination = run.arguments[index]
            } else if run.isOption(index, "BY", values: 1) {
                index += 1
                weights = try Self.checked(run.arguments[index], "BY", run.workspace.slot)
                if !run.arguments[index].contains(UInt8(ascii: "*")) { sorts = false }
            } else if run.isOption(index, "GET", values: 1) {
                index += 1
                columns.append(try Self.checked(run.arguments[index], "GET", run.workspace.slot))
            } else {
                throw ServiceError.syntax
            }
            index += 1
        }
    }

    /// Throws if the pattern could produce a key outside `slot`.
    ///
    /// To stay in one slot, a pattern needs a hash tag before its `*`. If `slot` is nil, every pattern is accepted.
    private static func checked(_ pattern: Bytes, _ option: String, _ slot: Slot?) throws -> Bytes {
        guard let slot, !SortKeys.stays(pattern, in: slot) else { return pattern }
        throw ServiceError.refused(
            "\(option) option of SORT denied: its keys may be in other slots; give the pattern the {tag} of the sorted key"
        )
    }
}

extension CommandRun {
    /// SORT and SORT_RO.
    func sort() throws {
        var options = try SortOptions(self)
        let row = try workspace.row(of: arguments[0])
        guard [nil, .list, .set, .sortedSet].contains(row?.kind.type) else { throw ServiceError.wrongType }
        let collection = try row.map { try StoredCollection(arguments[0], $0, workspace) }
        if !options.sorts, collection?.type == .set, options.destination != nil {
            // Sets are unordered, so sort alphabetically to make the stored result deterministic.
            (options.sorts, options.isAlphabetic, options.weights) = (true, true, nil)
        }
        var members = try collection?.elements().map(\.member) ?? []
        if options.sorts {
            members = try sorted(members, options)
        } else if options.isDescending, collection?.isRanked == true {
            members.reverse()
        }
        let chosen = members.dropFirst(options.offset).prefix(options.count < 0 ? members.count : options.count)
        let columns = options.columns.isEmpty ? [Bytes(text: "#")] : options.columns
        let destination = options.destination.map { replace($0, .list) }
        if destination == nil { reply(.array(chosen.count * columns.count)) }
        for member in chosen {
            for column in columns {
                let value = try lookUp(column, member)
                if let destination { try destination.add(Element(member: value ?? [])) } else { try reply(value) }
            }
        }
        if let destination { reply(destination.count) }
    }

    private func sorted(_ members: [Bytes], _ options: SortOptions) throws -> [Bytes] {
        let weights = try members.map { member -> (text: Bytes?, number: Double) in
            let text = try options.weights.map { try lookUp($0, member) } ?? member
            try workspace.hold(options.weights == nil ? 0 : text?.count ?? 0)
            guard !options.isAlphabetic, let text else { return (text, 0) }
            // Stop at the first zero byte, because Redis parses the weight as a C string.
            guard let number = text.prefix(while: { $0 != 0 }).lenientScore else {
                throw ServiceError.refused("One or more scores can't be converted into double")
            }
            return (nil, number)
        }
        func order(_ a: Int, _ b: Int) -> Int {
            guard options.isAlphabetic else {
                let (x, y) = (weights[a].number, weights[b].number)
                return x == y ? members[a].compared(to: members[b]) : x < y ? -1 : 1
            }
            guard let x = weights[a].text, let y = weights[b].text else {
                return (weights[a].text == nil ? 0 : 1) - (weights[b].text == nil ? 0 : 1)
            }
            return x.compared(to: y)
        }
        // Charge extra work for sorting, because the comparisons cost far more than reading the elements.
        try workspace.spend(members.count * 256)
        let indices = members.indices.sorted { a, b in
            let order = order(a, b)
            return order == 0 ? a < b : (order < 0) != options.isDescending
        }
        return indices.map { members[$0] }
    }

    /// Looks up the value of a BY or GET pattern for a member.
    ///
    /// `#` returns the member itself. `a*b` reads a string key, with the member substituted for `*`. `a*b->c` reads the
    /// field `c` of a hash.
    private func lookUp(_ pattern: Bytes, _ member: Bytes) throws -> Bytes? {
        if pattern.elementsEqual("#".utf8) { return member }
        try workspace.spend(pattern.count + member.count + 64)
        guard let star = pattern.firstIndex(of: UInt8(ascii: "*")) else { return nil }
        let suffix = pattern[(star + 1)...]
        let arrow = suffix.indices.first { suffix[$0...].starts(with: "->".utf8) }.flatMap {
            $0 + 2 < suffix.endIndex ? $0 : nil
        }
        let key = Bytes(Array(pattern[..<star]) + member + suffix[..<(arrow ?? suffix.endIndex)])
        // The checks of a command cover only the text before the `*`, and a member could complete the reserved bytes.
        // Such a pattern has no hash tag, so it is tried before it is logged. Logged commands must apply as they did.
        if workspace.context.isTrial, Database.isReserved(key), Database(of: pattern) == .first {
            throw ServiceError.reservedKey
        }
        guard key.count <= Limits.keyBytesMax, Database(of: key) != .system, let row = try workspace.row(of: key) else {
            return nil
        }
        guard let arrow else { return row.kind.type == .string ? try contents(ofString: key, row)[...] : nil }
        guard row.kind.type == .hash else { return nil }
        return try StoredCollection(key, row, workspace).value(ofField: suffix[(arrow + 2)...])
    }
}
