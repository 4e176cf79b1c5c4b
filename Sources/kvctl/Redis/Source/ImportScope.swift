import KVBase

/// Decides which of Redis's keys are imported, and under which stored keys.
struct ImportScope {
    enum Place: Equatable {
        case stored([UInt8])
        /// The user asked only for another database.
        case ignored
        case leftOut(reason: String)
    }

    /// If set, only this database is imported, and the others are skipped silently.
    var onlyDatabase: Database?

    /// Whether the user wants the keys of one of Redis's databases.
    func isAskedFor(_ number: UInt64) -> Bool { onlyDatabase == nil || onlyDatabase == Database(number) }

    /// Whether the keys of one of Redis's databases are imported.
    func imports(_ number: UInt64) -> Bool { isAskedFor(number) && Database(number) != nil }

    /// Whether a key of the cluster is in an imported database.
    func covers(stored key: [UInt8]) -> Bool { imports(UInt64(Database(of: key).number)) }

    func place(of name: [UInt8], in number: UInt64) -> Place {
        guard isAskedFor(number) else { return .ignored }
        guard let database = Database(number) else { return .leftOut(reason: LeftOut.reason(number)) }
        guard database != .first || !Database.isReserved(name) else {
            return .leftOut(reason: LeftOut.reservedName)
        }
        return .stored(database.stored(name))
    }
}
