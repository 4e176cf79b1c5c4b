import Testing

@testable import kvctl

@Suite struct `before what cannot be undone` {
    @Test(arguments: ["yes", "y", " Yes\r", "YES"]) func `yes is yes`(_ answer: String) {
        #expect(Confirmation.isYes(answer))
    }

    @Test(arguments: ["", "no", "n", "yesterday", "yes no", nil])
    func `anything else is no, and so is the end of the input`(
        _ answer: String?
    ) {
        #expect(!Confirmation.isYes(answer))
    }
}
