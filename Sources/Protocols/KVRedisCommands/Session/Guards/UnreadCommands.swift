import NIOCore

/// Finds the keys that a connection's undispatched input will write.
struct UnreadCommands {
    /// Parsing more would hold up the event loop, so further input counts as a write to all keys.
    static let bytesMax = 4 << 20

    private(set) var writes: [(reach: CommandReach, end: LeftWrites.End)] = []
    /// The writes since MULTI; nil if no transaction is open.
    private var queued: CommandReach?
    private let table: CommandTable

    init(after queue: CommandQueue?, _ table: CommandTable) {
        self.table = table
        queued = queue.map { CommandReach($0, table) }
    }

    /// Reads the commands in `all`, which begins at `offset` of the input; `isWhole` unless further input follows.
    mutating func read(_ all: UnsafeRawBufferPointer, from offset: Int, isWhole: Bool, with parser: inout RequestParser)
    {
        var consumed = 0
        while true {
            let bytes = UnsafeRawBufferPointer(rebasing: all[consumed...])
            var step = parser.parse(bytes)
            while case .longArgument(let argument) = step { step = parser.take(argument, in: bytes, after: 0) }
            let start = offset + consumed
            switch step {
            case .command(let size):
                parser.withArguments(in: bytes) { add($0, at: start) }
                consumed += size
            case .inlineCommand(let size):
                parser.inlineBytes.withUnsafeBytes { _ = parser.withArguments(in: $0) { add($0, at: start) } }
                consumed += size
            case .skipped(let size): consumed += size
            case .malformed: return
            case .incomplete where isWhole: return
            case .incomplete, .oversized, .longArgument: return giveUp()
            }
            parser.reset()
        }
    }

    /// Assumes that the rest of the input may write any key.
    mutating func giveUp() { writes.append((.all, .unread(offset: .max))) }

    private mutating func add(_ arguments: Arguments, at offset: Int) {
        guard let outer = table.find(arguments[0]), let (index, _) = table.unwrap(outer, arguments) else { return }
        switch table.commands[index].name {
        case "multi": queued = queued ?? CommandReach()
        case "discard", "reset": queued = nil
        case "exec": if let reach = queued.take() { writes.append((reach, .unread(offset: offset))) }
        default:
            guard table.entries[index].flags.contains(.write) else { return }
            let reach = CommandReach(outer, arguments, queue: nil, table)
            if queued == nil { writes.append((reach, .unread(offset: offset))) } else { queued?.add(reach) }
        }
    }
}
