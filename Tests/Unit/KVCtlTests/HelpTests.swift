import Testing

@testable import kvctl

struct HelpTests {
    @Test func `the hint for an unknown command names a real command`() {
        #expect(unknownCommand(["increment"])?.contains("did you mean 'incr'?") == true)
    }
}
