import Testing

extension EndToEnd {
    @Suite struct `the report of make bench` {
        @Test func `judges each result and renders a self-contained page`() throws {
            let python = try #require(ForeignClients.systemPython)
            try Command.run(python, ["scripts/lib/bench_test.py"]).successfulText()
        }
    }
}
