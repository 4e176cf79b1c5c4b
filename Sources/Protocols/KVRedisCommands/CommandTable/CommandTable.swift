import KVRequests

/// All commands that the server runs.
let commandTable = CommandTable(CommandGroup.all)

/// Finds commands by name in an open-addressing hash table, whose key is the upper-case name packed into 128 bits.
///
/// Looking up a name of up to 16 letters creates no string. The table is a class, so that holding it costs one retain
/// instead of one for each array.
final class CommandTable: Sendable {
    /// An index into `commands`; the value `commands.count` means an unknown command.
    typealias Index = UInt16

    /// The number of hash buckets, which must be a power of two.
    ///
    /// At most half of them are used, so that probes stay short.
    private static let bucketCount = 1_024
    private static let shortNameBytesMax = 16
    private static let nameBytesMax = 32

    /// The fields that the dispatcher needs for each command.
    ///
    /// Copying them involves no reference counting.
    struct Entry {
        var arity: Int16
        var flags: Command.Flags
        var firstKey: Int8
        var lastKey: Int8
        var order: CommandOrder
        /// Whether a script may call the command, and needs nothing but its handler for that.
        var isPlainInScripts: Bool
        var collectionCommand: CollectionCommand?

        init(_ command: Command) {
            arity = Int16(command.arity)
            (flags, order, collectionCommand) = (command.flags, command.order, command.collectionCommand)
            isPlainInScripts =
                command.reasonAgainstScripts == nil && !flags.contains(.alone)
                && command.keys.movable?.keyLayout != .sort
            (firstKey, lastKey) = (Int8(command.keys.first), Int8(command.keys.last))
        }

        /// Whether the command's handler only makes requests and replies.
        var isPlain: Bool { mayBeDispatchedEarly && flags.isDisjoint(with: [.script, .publishes]) }

        /// Whether the command's effects can wait in the `Sequencer`, so that its handler may run before its turn.
        var mayBeDispatchedEarly: Bool {
            flags.isDisjoint(with: [.alone, .blocking, .inSteps, .transaction])
                && (order == .read || order == .write || !flags.isDisjoint(with: [.script, .publishes]))
        }

        func accepts(argumentCount: Int) -> Bool {
            arity >= 0 ? argumentCount == Int(arity) : argumentCount >= -Int(arity)
        }
    }

    /// A command's handlers; as elements of an array, closures would be called through a wrapper.
    struct Handlers {
        let direct: Command.Handler
        let nested: Command.Handler
    }

    private struct Bucket {
        var low: UInt64 = 0
        var high: UInt64 = 0
        var index: Int32 = -1
    }

    let commands: [Command]
    let entries: [Entry]
    let handlers: [Handlers]
    private let buckets: [Bucket]
    /// The commands with names of over 16 letters, by lower-case name.
    private let longNames: [String: Int]
    /// Maps the name of each refused command, such as `dump` or `client|pause`, to the reason for refusing it.
    private let refusals: [String: String]

    /// Builds the table from the commands of all `groups`.
    ///
    /// - Precondition: there are at most 512 commands, and their names are unique. Each name has 1 to 32 characters,
    ///   which are ASCII letters, `.`, `_` or `-`.
    init(_ groups: [CommandGroup]) {
        let refused = groups.flatMap(\.refused).flatMap { row in row.names.map { ($0, row.reason) } }
        refusals = Dictionary(uniqueKeysWithValues: refused)
        let commands = groups.flatMap(\.commands)
        precondition(commands.count <= Self.bucketCount / 2, "\(commands.count) commands need more buckets")
        self.commands = commands
        entries = commands.map(Entry.init)
        handlers = commands.map { Handlers(direct: $0.handler, nested: $0.nestedHandler) }
        var buckets = Array(repeating: Bucket(), count: Self.bucketCount)
        var longNames: [String: Int] = [:]
        for (index, command) in commands.enumerated() {
            let name = Array(command.name.utf8)
            if (Self.shortNameBytesMax + 1...Self.nameBytesMax).contains(name.count) {
                longNames[command.name] = index
                continue
            }
            guard let key = name.withUnsafeBytes({ Self.fold($0) }) else {
                preconditionFailure("bad name \(command.name)")
            }
            var bucket = Self.hash(key) & (Self.bucketCount - 1)
            while buckets[bucket].index >= 0 { bucket = (bucket + 1) & (Self.bucketCount - 1) }
            buckets[bucket] = Bucket(low: key.low, high: key.high, index: Int32(index))
        }
        self.buckets = buckets
        self.longNames = longNames
    }

    /// The index of the command with this name, ignoring case.
    func find(_ name: UnsafeRawBufferPointer) -> Int? {
        guard let key = Self.fold(name) else { return findLong(name) }
        return buckets.withUnsafeBufferPointer { buckets in
            var bucket = Self.hash(key) & (Self.bucketCount - 1)
            while buckets[bucket].index >= 0 {
                if buckets[bucket].low == key.low && buckets[bucket].high == key.high {
                    return Int(buckets[bucket].index)
                }
                bucket = (bucket + 1) & (Self.bucketCount - 1)
            }
            return nil
        }
    }

    @inline(never)
    private func findLong(_ name: UnsafeRawBufferPointer) -> Int? {
        guard name.count <= Self.nameBytesMax, name.allSatisfy({ $0 < 0x80 }) else { return nil }
        return longNames[String(decoding: name, as: UTF8.self).lowercased()]
    }

    /// The error for a Redis command that this server lacks, or nil if Redis has no such command either.
    func unsupportedLine(_ name: String) -> String? {
        if !name.contains("|"), let line = refusalLine(name) { return line }
        guard let group = unsupportedGroups.first(where: { $0.commands.contains(name) }) else { return nil }
        return "ERR '\(name)' is not supported: this server has no \(group.about); see COMMAND LIST"
    }

    /// Returns the error line for a command or subcommand that a `CommandGroup` lists as refused; nil for any other
    /// name.
    func refusalLine(_ name: String) -> String? {
        refusals[name].map { "ERR '\(name)' is refused: \($0)" }
    }

    /// Converts a name to upper case and packs it into 128 bits.
    ///
    /// Returns nil unless the name has 1 to 16 characters, each a letter, `.`, `_` or `-`.
    private static func fold(_ name: UnsafeRawBufferPointer) -> (low: UInt64, high: UInt64)? {
        guard name.count > 0, name.count <= shortNameBytesMax else { return nil }
        var (low, high): (UInt64, UInt64) = (0, 0)
        for byte in name {
            let folded = byte & 0xdf
            guard
                folded >= UInt8(ascii: "A") && folded <= UInt8(ascii: "Z") || byte == UInt8(ascii: ".")
                    || byte == UInt8(ascii: "_") || byte == UInt8(ascii: "-")
            else { return nil }
            (low, high) = (low << 8 | UInt64(folded), high << 8 | low >> 56)
        }
        return (low, high)
    }

    private static func hash(_ key: (low: UInt64, high: UInt64)) -> Int {
        let mixed = (key.low ^ (key.high &* 0x9e37_79b9_7f4a_7c15)) &* 0xff51_afd7_ed55_8ccd
        return Int(truncatingIfNeeded: mixed >> 40)
    }
}

extension CommandTable {
    /// Whether the command at `index` has no effect apart from its reply.
    func onlyReplies(_ index: Int) -> Bool {
        index < entries.count && entries[index].flags.intersection([.readOnly, .script, .transaction]) == .readOnly
    }
}
