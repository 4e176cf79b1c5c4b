import KVRequests

/// The longest common subsequence of two strings.
private struct CommonSubsequence {
    /// A run of bytes that occurs in both strings; `first` and `second` are its start offsets.
    struct Match {
        var first: Int
        var second: Int
        var length: Int
    }

    /// The matches, ordered from the end of the strings to their start.
    private(set) var matches: [Match] = []

    init(_ a: [UInt8], _ b: [UInt8]) {
        // To save memory, keep only one row of the table of lengths. For backtracking, one bit per cell records whether
        // to skip the byte of `a`. Lengths fit in 16 bits because `a.count * b.count` is limited.
        var lengths = [UInt16](repeating: 0, count: a.isEmpty ? 0 : b.count)
        var dropsFirst = [UInt8](repeating: 0, count: (a.count * b.count + 7) / 8)
        for i in a.indices {
            var (diagonal, left): (UInt16, UInt16) = (0, 0)
            for j in b.indices {
                let (above, cell) = (lengths[j], i * b.count + j)
                if above > left { dropsFirst[cell / 8].setBit(cell, to: true) }
                left = a[i] == b[j] ? diagonal + 1 : max(above, left)
                (lengths[j], diagonal) = (left, above)
            }
        }
        var (i, j) = (a.count, b.count)
        while i > 0, j > 0 {
            guard a[i - 1] == b[j - 1] else {
                let cell = (i - 1) * b.count + j - 1
                if dropsFirst[cell / 8].bit(cell) { i -= 1 } else { j -= 1 }
                continue
            }
            let continued = matches.last?.first == i && matches.last?.second == j ? matches.removeLast().length : 0
            (i, j) = (i - 1, j - 1)
            matches.append(Match(first: i, second: j, length: continued + 1))
        }
    }
}

extension CommandRun {
    /// LCS.
    func longestCommonSubsequence() throws {
        let strings = try arguments.prefix(2).map { key -> [UInt8] in
            guard let row = try workspace.row(of: key) else { return [] }
            guard row.kind.type == .string else {
                throw ServiceError.refused("The specified keys must contain string values")
            }
            return try contents(ofString: key, row)
        }
        var (wantsLength, wantsIndices, withLengths, lengthMin, index) = (false, false, false, 0, 2)
        while index < arguments.count {
            if isOption(index, "MINMATCHLEN", values: 1) {
                index += 1
                lengthMin = try integer(index)
            } else if isOption(index, "WITHMATCHLEN") {
                withLengths = true
            } else if try choice(index, "LEN", or: "IDX") {
                wantsLength = true
            } else {
                wantsIndices = true
            }
            index += 1
        }
        guard !(wantsLength && wantsIndices) else {
            throw ServiceError.refused("If you want both the length and indexes, please just use IDX.")
        }
        try workspace.hold((strings[0].count + 1) * (strings[1].count + 1) * 4)
        let matches = CommonSubsequence(strings[0], strings[1]).matches
        let length = matches.reduce(0) { $0 + $1.length }
        guard wantsIndices else {
            if wantsLength { return reply(length) }
            return try reply(Bytes(matches.reversed().flatMap { strings[0][$0.first..<$0.first + $0.length] }))
        }
        reply(.map(2))
        try reply(Bytes(text: "matches"))
        reply(matches.filter { $0.length >= lengthMin }, withLengths: withLengths)
        try reply(Bytes(text: "len"))
        reply(length)
    }

    private func reply(_ matches: [CommonSubsequence.Match], withLengths: Bool) {
        reply(.array(matches.count))
        for match in matches {
            reply(.array(withLengths ? 3 : 2))
            for start in [match.first, match.second] {
                reply(.array(2))
                reply(start)
                reply(start + match.length - 1)
            }
            if withLengths { reply(match.length) }
        }
    }
}
