import KVRequests
import KVService

/// Which arguments of a command are keys, and what the command does with them.
struct CommandKeys: Sendable {
    /// How a command uses a key; the raw value holds the flags of Redis's key specification.
    enum Use: String {
        case inspect = "RO"
        case read = "RO access"
        case create = "OW insert"
        case overwrite = "OW update"
        case insert = "RW insert"
        case update = "RW update"
        case readAndUpdate = "RW access update"
        case readAndDelete = "RW access delete"
        case delete = "RM delete"

        var flags: [String] { rawValue.split(separator: " ").map(String.init) }
    }

    /// The form in which a write command only reads its key.
    enum ReadOnlyForm {
        case withoutOptions
        case ofCollection(CollectionCommand)

        fileprivate func matches(_ arguments: Arguments) -> Bool {
            switch self {
            case .withoutOptions: arguments.count == 2
            case .ofCollection(let command): command.onlyReadsKey(count: arguments.count - 1) { arguments[$0 + 1] }
            }
        }
    }

    /// The argument index of the first key, or 0 if there are no keys.
    let first: Int
    /// The argument index of the last key; −1 is the last argument.
    let last: Int
    /// The distance between two keys.
    let step: Int
    /// How the keys are used: either a single entry that applies to all keys, or one entry per key.
    let uses: [Use]
    /// The options that make this write return or compare the old value, such as GET in `SET key value GET`.
    var readingOptions: [StaticString] = []
    /// The command whose syntax locates the keys; set only if the key positions depend on the arguments.
    var movable: CollectionCommand?
    var readOnlyForm: ReadOnlyForm?
    /// The number of leading arguments to skip before locating the keys, such as 1 for the timeout of BLMPOP.
    var movableOffset = 0
    /// If the first argument is the number of keys that follow it, the distance between two of those keys.
    var countedStep: Int?

    /// Whether the positions of the keys depend on the arguments.
    var areMovable: Bool { movable != nil || countedStep != nil }

    static let none = CommandKeys(first: 0, last: 0, step: 0, uses: [])

    static func first(_ use: Use, readsWith options: [StaticString] = []) -> CommandKeys {
        CommandKeys(first: 1, last: 1, step: 1, uses: [use], readingOptions: options)
    }

    static func first(_ use: Use, onlyReads form: ReadOnlyForm) -> CommandKeys {
        CommandKeys(first: 1, last: 1, step: 1, uses: [use], readOnlyForm: form)
    }

    static func second(_ use: Use) -> CommandKeys {
        CommandKeys(first: 2, last: 2, step: 1, uses: [use])
    }

    static func firstTwo(_ source: Use, _ destination: Use) -> CommandKeys {
        CommandKeys(first: 1, last: 2, step: 1, uses: [source, destination])
    }

    static func all(_ use: Use, step: Int = 1) -> CommandKeys {
        CommandKeys(first: 1, last: -1, step: step, uses: [use])
    }

    static func counted(_ use: Use, step: Int) -> CommandKeys {
        CommandKeys(first: 0, last: 0, step: 0, uses: [use], countedStep: step)
    }

    /// How one call uses its keys, which can depend on its options.
    func uses(in arguments: Arguments) -> [Use] { useByOptions(in: arguments).map { [$0] } ?? uses }

    /// The use of all keys of one call, if its options replace `uses`.
    @inline(__always)
    func useByOptions(in arguments: Arguments) -> Use? {
        guard !readingOptions.isEmpty else { return readOnlyForm?.matches(arguments) == true ? .read : nil }
        let options = min(last + 2, arguments.count)..<arguments.count
        let reads = options.contains { index in readingOptions.contains { arguments.matches(index, $0) } }
        return reads ? .readAndUpdate : nil
    }

    /// The positions of keys that are not movable.
    ///
    /// - Precondition: the command has keys, and accepts `argumentCount`.
    func fixedIndices(argumentCount: Int) -> StrideThrough<Int> {
        stride(from: first, through: last < 0 ? argumentCount + last : last, by: step)
    }
}

extension Command {
    /// The positions of a command's keys among its arguments.
    func keyIndices(in arguments: Arguments) throws(RESPError) -> [Int] {
        if flags.contains(.script) {
            guard accepts(argumentCount: arguments.count) else { throw .badCount }
            let count = try arguments.scriptKeyCount()
            guard count > 0 else { throw .keyless }
            return Array(3..<(3 + count))
        }
        if !subcommands.isEmpty, arguments.count > 1 {
            guard let found = subcommand(arguments[1]) else { throw .own("ERR Invalid command specified") }
            guard found.accepts(argumentCount: arguments.count) else { throw .badCount }
            guard found.keys.first > 0 else { throw .keyless }
            return [found.keys.first]
        }
        if let movable = keys.movable {
            guard accepts(argumentCount: arguments.count) else { throw .badCount }
            let first = 1 + keys.movableOffset
            let indices = movable.keyIndices(count: arguments.count - first) { arguments[$0 + first] }
            guard !indices.isEmpty else { throw .badArguments }
            return indices.map { $0 + first }
        }
        if let step = keys.countedStep {
            guard accepts(argumentCount: arguments.count) else { throw .badCount }
            let possible = Array(stride(from: 2, to: arguments.count, by: step))
            guard let count = decimal(arguments[1]), count > 0, count <= possible.count else {
                throw .badArguments
            }
            return Array(possible.prefix(Int(count)))
        }
        guard keys.first > 0 else { throw .keyless }
        guard accepts(argumentCount: arguments.count) else { throw .badCount }
        return Array(keys.fixedIndices(argumentCount: arguments.count))
    }
}

extension Arguments {
    /// The validated key count of EVAL or FCALL.
    func scriptKeyCount() throws(RESPError) -> Int {
        let count = try self.integer(2)
        guard count <= self.count - 3 else {
            throw .own("ERR Number of keys can't be greater than number of args")
        }
        guard count >= 0 else { throw .own("ERR Number of keys can't be negative") }
        return Int(count)
    }
}

extension RESPError {
    fileprivate static let badCount = RESPError.own("ERR Invalid number of arguments specified for command")
    fileprivate static let badArguments = RESPError.own("ERR Invalid arguments specified for command")
    fileprivate static let keyless = RESPError.own("ERR The command has no key arguments")
}
