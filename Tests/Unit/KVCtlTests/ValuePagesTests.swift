import Testing

@testable import KVClient
@testable import kvctl

struct ValuePagesTests {
    /// Reads a two-page value.
    ///
    /// `states` gives its type and version at each read, or nil if the key is absent.
    private func steps(_ states: [(KeyType, UInt64)?]) async throws -> (steps: [String], isTorn: Bool) {
        var states = states[...]
        var pages = ValuePages { cursor in
            states.removeFirst().map { type, version in
                let next = cursor == nil ? "1" : nil
                return ValuePage(type: type, count: 2, version: version, expiresAt: 0, elements: [], cursor: next)
            }
        }
        var steps: [String] = []
        while let step = try await pages.next() {
            switch step {
            case .page(let page, let isFirst): steps.append("\(isFirst ? "first" : "next") \(page.version)")
            case .gone: steps.append("gone")
            }
        }
        return (steps, pages.isTorn)
    }

    @Test func `a hash is read on although it changes`() async throws {
        #expect(try await steps([(.hash, 1), (.hash, 2)]) == (["first 1", "next 2"], false))
    }

    @Test(arguments: [KeyType.list, .set])
    func `a list that changes or is replaced is read again`(type: KeyType) async throws {
        let read = try await steps([(.list, 1), (type, 2), (type, 2), (type, 2)])
        #expect(read == (["first 1", "first 2", "next 2"], false))
    }

    @Test func `a list that still changes after three restarts is reported`() async throws {
        let read = try await steps((1...8).map { (.list, $0) })
        #expect(read == (["first 1", "first 3", "first 5", "first 7", "next 8"], true))
    }

    @Test func `get refuses over a million elements or 256 MiB`() async throws {
        // All elements share one 1 MiB buffer, so the test needs little memory.
        let element = ValueElement(Array(repeating: 0, count: 1 << 20))
        func get(count: UInt64, megabytes: Int) async throws -> WholeValue? {
            let elements = Array(repeating: element, count: megabytes)
            let page = ValuePage(type: .list, count: count, version: 1, expiresAt: 0, elements: elements)
            return try await WholeValue(ValuePages { _ in page })
        }
        #expect(try await get(count: 1_000_000, megabytes: 256)?.elements.count == 256)
        for (count, megabytes) in [(1_000_001, 1), (257, 257)] as [(UInt64, Int)] {
            let failure = await #expect(throws: CtlFailure.self) { try await get(count: count, megabytes: megabytes) }
            #expect(failure?.code == "too_large")
        }
    }

    @Test func `a key that is deleted between pages is gone`() async throws {
        #expect(try await steps([(.set, 1), nil]) == (["first 1", "gone"], false))
    }
}
