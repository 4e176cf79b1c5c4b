import KVBase
import KVRequests
import KVService
import Testing

@Suite struct GeoAndHyperLogLogRequestTests {
    /// The user may read `{k}r…`, write `{k}w…`, and do both with `{k}a…`.
    private func isAllowed(_ command: CollectionCommand, _ line: String) throws -> Bool {
        let grants = [(Permissions.all, "{k}a"), (.read, "{k}r"), (.write, "{k}w")].map {
            AccessGrant($0, prefix: Array($1.utf8))
        }
        let principal = Principal("u", AccessUser(isAdministrator: false, passwordHash: "", grants: grants))
        var batch = RequestBatch()
        batch.collection(command, line.split(separator: " ").map { Array($0.utf8) }, tag: 0)
        return try batch.bytes.withUnsafeBytes { try Request($0).isAllowed(to: principal) }
    }

    @Test(
        arguments: [
            (.pfadd, "{k}w e", true), (.pfadd, "{k}r e", false),
            (.pfcount, "{k}r {k}a", true), (.pfcount, "{k}r {k}w", false),
            (.pfmerge, "{k}a {k}r", true), (.pfmerge, "{k}a {k}w", false), (.pfmerge, "{k}r {k}a", false),
            (.geoadd, "{k}w 1 2 m", true), (.geoadd, "{k}r 1 2 m", false),
            (.geosearchstore, "{k}w {k}r FROMMEMBER m BYRADIUS 1 m", true),
            (.geosearchstore, "{k}w {k}w FROMMEMBER m BYRADIUS 1 m", false),
            (.geosearchstore, "{k}r {k}r FROMMEMBER m BYRADIUS 1 m", false),
            (.georadius, "{k}r 1 2 3 m STORE {k}w", true), (.georadius, "{k}w 1 2 3 m STORE {k}w", false),
            (.georadius, "{k}r 1 2 3 m STORE {k}w storedist {k}r", false),
            (.georadiusbymember, "{k}r store 3 m STOREDIST {k}w", true),
            (.georadiusbymember, "{k}r m 3 m STORE {k}r", false),
        ] as [(CollectionCommand, String, Bool)]
    )
    func `sources must be readable, and destinations writable`(
        command: CollectionCommand,
        line: String,
        expected: Bool
    ) throws {
        #expect(try isAllowed(command, line) == expected)
    }
}
