import Testing

@testable import kvctl

@Suite struct ControlCharacterTests {
    @Test func `no text can control the terminal`() {
        #expect(harmlessText("a\u{1b}[2J\r\n\u{9b}\u{7f}") == "a\\x1b[2J\\x0d\n\\xc2\\x9b\\x7f")
        #expect(harmlessText("Müller\t\\x00\n") == "Müller\t\\x00\n")
    }
}
