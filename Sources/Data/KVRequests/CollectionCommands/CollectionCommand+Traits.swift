extension CollectionCommand {
    /// The rows of the command table, indexed by command number.
    ///
    /// Unused numbers hold a placeholder that is never read.
    private static let rowsByNumber: [Row] = {
        let rows = Group.all.flatMap(\.rows)
        var table = Array(repeating: rows[0], count: Int(UInt8.max) + 1)
        for row in rows { table[Int(row.command.rawValue)] = row }
        for command in allCases {
            precondition(table[Int(command.rawValue)].command == command, "\(command) has no row in the command table")
        }
        return table
    }()

    private static let traitsByNumber = rowsByNumber.map(\.traits)

    package var row: Row { Self.rowsByNumber[Int(rawValue)] }

    var traits: Traits { Self.traitsByNumber[Int(rawValue)] }

    /// The name in lower case.
    package var name: String { row.name }

    /// The argument count including the command's name, as in Redis; `-n` means at least `n`.
    package var arity: Int { Int(traits.arity) }

    package var keyLayout: KeyLayout { traits.keys }

    var reach: Reach { traits.reach }

    /// The type of collection that the command works on or stores; nil for strings, or if the type varies.
    package var collectionType: ValueType? { traits.type }

    /// The default keyspace event for a key that this command changes.
    ///
    /// It is not used if the command's implementation reports events itself.
    package var usualEvent: KeyEvent? { traits.event }

    /// Whether the command can change anything, and so goes through the log.
    package var isWrite: Bool { traits.effect != .read }

    /// Whether the command only removes elements, and so is accepted when the disk is full.
    package var isRemoval: Bool { traits.effect == .remove }

    package var storesInFirstKey: Bool { traits.effect == .store }

    package var mergesIntoFirstKey: Bool { traits.effect == .merge }

    /// Whether the work grows with the number of arguments, and at most logarithmically with the collection's size.
    package var isQuick: Bool { traits.flags.contains(.quick) }

    /// Whether this is a write that returns or compares stored content, and so also needs read permission.
    package var revealsContent: Bool { traits.flags.contains(.revealsContent) }

    /// Whether an argument can be a Unix time.
    var namesMoments: Bool { traits.flags.contains(.namesMoments) }

    /// Whether the caller must supply a random seed.
    ///
    /// Only read commands need one, because write commands use the shard's seed.
    package var needsSeed: Bool { traits.flags.contains(.needsSeed) }

    var changesBitmap: Bool { traits.flags.contains(.changesBitmap) }

    /// Whether consecutive calls on one key can share a `CommandSeries`.
    package var joinsSeries: Bool { traits.flags.contains(.joinsSeries) }
}
