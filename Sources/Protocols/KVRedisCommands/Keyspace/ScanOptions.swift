import KVRequests

struct ScanOptions: Sendable {
    var pattern: GlobPattern?
    var count = 10
    /// The page size, which is capped so that processing one page cannot stall the event loop.
    var limit: Int { min(count, 10_000) }
    /// The types that pass the TYPE filter; empty if the filter names an unknown type.
    var types = ValueType.allCases

    init(_ arguments: Arguments) throws(RESPError) {
        var index = 2
        while index < arguments.count {
            guard index + 1 < arguments.count else { throw .syntax }
            if arguments.matches(index, "MATCH") {
                pattern = try GlobPattern(argument: Array(arguments[index + 1]))
            } else if arguments.matches(index, "COUNT") {
                count = Int(try arguments.integer(index + 1))
                guard count > 0 else { throw .syntax }
            } else if arguments.matches(index, "TYPE") {
                types = ValueType(name: arguments.shown(index + 1, bytesMax: 16)).map { [$0] } ?? []
            } else {
                throw .syntax
            }
            index += 2
        }
    }

    func accepts(_ row: ScanPage.Row) -> Bool {
        types.contains(row.type) && (pattern?.matches(row.key) ?? true)
    }
}

extension GlobPattern {
    init(argument: [UInt8]) throws(RESPError) {
        do { try self.init(argument) } catch { throw RESPError(error) }
    }
}
