import Testing

@testable import KVTelemetry

@Suite struct RequestIDTests {
    @Test func `no two are the same, and each is one`() {
        let ids = (0..<10_000).map { _ in RequestID.make() }
        #expect(Set(ids).count == ids.count)
        #expect(ids.allSatisfy { $0.utf8.count == 16 && RequestID.isOne($0) })
    }

    @Test func `a client's own is visible characters, not too many`() {
        #expect(RequestID.isOne("a-b/7") && RequestID.isOne(String(repeating: "x", count: 128)))
        for text in ["", "a b", "\u{e9}", "a\n", String(repeating: "x", count: 129)] { #expect(!RequestID.isOne(text)) }
    }
}
