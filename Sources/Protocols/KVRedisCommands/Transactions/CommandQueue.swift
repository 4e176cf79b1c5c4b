/// The commands of a client between MULTI and EXEC.
struct CommandQueue {
    struct Queued {
        var index: Int
        var bytes: [UInt8]
        var ranges: [ArgumentRange]

        mutating func append(_ word: some Collection<UInt8>) {
            ranges.append(ArgumentRange(offset: bytes.count, count: word.count))
            bytes.append(contentsOf: word)
        }

        func withArguments(_ body: (Arguments) throws -> Void) rethrows {
            try bytes.withUnsafeBytes { bytes in
                try ranges.withUnsafeBufferPointer { ranges in
                    guard let base = bytes.baseAddress ?? UnsafeRawPointer(bitPattern: 1) else { return }
                    try body(Arguments(base: base, ranges: ranges))
                }
            }
        }
    }

    private(set) var commands: [Queued] = []
    private(set) var byteCount = 0
    /// Whether a command was refused on arrival, which makes EXEC fail.
    var isRefused = false
    /// The keys of the commands that kv has refused for reasons of its own; nil if there are no such commands.
    var refusedByLimit: CommandReach?
    /// Whether all queued commands are read-only.
    private(set) var onlyReads = true

    mutating func append(_ index: Int, _ arguments: Arguments, mayWrite: Bool) {
        if mayWrite { onlyReads = false }
        byteCount += Self.size(arguments)
        commands.append(Queued(index, arguments))
    }

    /// The approximate memory that a queued command takes, including overhead.
    static func size(_ arguments: Arguments) -> Int {
        arguments.ranges.reduce(128) { $0 + $1.count + MemoryLayout<ArgumentRange>.size }
    }
}

extension CommandQueue.Queued {
    /// Copies a command out of the session's input.
    init(_ index: Int, _ arguments: Arguments) {
        self.init(index: index, bytes: [], ranges: [])
        for argument in 0..<arguments.count { append(arguments[argument]) }
    }
}
