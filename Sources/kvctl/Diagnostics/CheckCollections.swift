import ArgumentParser
import KVBase
import KVClient

struct CheckCollections: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "collections",
        abstract: "Find damaged sets, sorted sets and hashes in all databases, and repair them on request.",
        discussion: """
            In earlier releases, a script that wrote over 16 MiB could damage a collection. The check reads every \
            collection, and exits with 9 if damage remains. A repair keeps every element that the collection's pages \
            hold, and all expiries. Clients may keep writing meanwhile.
            """
    )

    @OptionGroup var global: GlobalOptions
    @Flag(help: "Repair the damaged collections.") var repair = false

    private struct Payload: Encodable {
        struct Finding: Encodable {
            let database: Int
            let key: JSONBytes
            let type: String
            let state: CollectionChecker.State
            /// Why the collection could not be checked or repaired.
            let error: String?
        }

        var checked = 0
        var findings: [Finding] = []

        func count(_ state: CollectionChecker.State) -> Int { findings.count { $0.state == state } }
    }

    func run() async throws {
        try await global.perform(changing: repair ? .keys : nil) { session in
            // A request reads a whole collection, so it can take much longer than a usual request.
            let connection = try await session.connect(requestTimeout: max(global.timeout.duration, .seconds(600)))
            defer { connection.close() }
            let checker = CollectionChecker(connection: connection, repairs: repair)
            var payload = Payload()
            for database in 0..<Database.count {
                for type in [KeyType.set, .sortedSet, .hash] {
                    payload.checked += try await checker.check(type, in: database) { key, state, error in
                        payload.findings.append(
                            .init(
                                database: database,
                                key: JSONBytes(key),
                                type: type.rawValue,
                                state: state,
                                error: error
                            )
                        )
                        guard printsTable else { return }
                        let name = "\(type.rawValue) '\(global.keyFormat.show(key))' in database \(database)"
                        write("\(state.rawValue): \(name)\(error.map { ": \($0)" } ?? "")\n")
                    }
                }
            }
            try conclude(payload)
        }
    }

    private func conclude(_ payload: Payload) throws {
        let (damaged, unchecked) = (payload.count(.damaged), payload.count(.unchecked))
        let exit: CtlExit = damaged > 0 ? .corruption : unchecked > 0 ? .partial : .ok
        var text = "\(counted(payload.checked, "collection")): \(damaged) damaged"
        if repair { text += ", \(payload.count(.repaired)) repaired" }
        if unchecked > 0 { text += ", \(unchecked) not checked" }
        if damaged > 0, !repair { text += "; run this command with --repair" }
        if printsTable { write(text + "\n") } else { try writeJSON(payload, ok: exit == .ok) }
        guard exit == .ok else { throw exit }
    }
}
