/// What follows the cursor in SCAN.
struct ScanOptions: Sendable {
    var pattern: GlobPattern?
    var limit = 10
    /// False if TYPE names a type other than `string`.
    var isForStrings = true

    init(_ arguments: Arguments) throws(RESPError) {
        var index = 2
        while index < arguments.count {
            guard index + 1 < arguments.count else { throw .syntax }
            if arguments.matches(index, "MATCH") {
                pattern = try GlobPattern(Array(arguments[index + 1]))
            } else if arguments.matches(index, "COUNT") {
                let count = try arguments.integer(index + 1)
                guard count > 0 else { throw .syntax }
                limit = Int(min(count, 10_000))
            } else if arguments.matches(index, "TYPE") {
                isForStrings = arguments.matches(index + 1, "STRING")
            } else {
                throw .syntax
            }
            index += 2
        }
    }

    func accepts(_ key: [UInt8]) -> Bool {
        isForStrings && (pattern?.matches(key) ?? true)
    }
}
