import KVClient
import Testing

@testable import kvctl

/// The writes here never use the client, which therefore needs no endpoint.
struct KeyWriterTests {
    private let writer = KeyWriter(KVClient(KVClient.Configuration(endpoints: [])), inFlightMax: 4)

    @Test func `a refused key is left out, and the other writes are counted`() async throws {
        try await writer.perform([
            KeyWrite(key: Array("a".utf8)) { _ in throw ClientError.rejected(code: "ERR", message: "too long") },
            KeyWrite(key: [2]) { _ in .written }, KeyWrite(key: [3]) { _ in .deleted },
            KeyWrite(key: [4]) { _ in .uncounted },
        ])
        let summary = writer.summary(leftOut: LeftOut())
        #expect(summary.keysWritten == 1 && summary.keysDeleted == 1)
        #expect(writer.takeOmissions().map { $0.name(as: .utf8) } == ["a (too long)"])
        await writer.client.shutdown()
    }

    @Test func `no write starts after any other failure`() async {
        let writes = [KeyWrite(key: [1]) { _ in throw ClientError.closed }, KeyWrite(key: [2]) { _ in .written }]
        await #expect(throws: ClientError.closed) { try await writer.perform(writes) }
        #expect(writer.keysWritten == 0 && writer.isIdle)
        await writer.client.shutdown()
    }
}
