import ArgumentParser
import Testing

@testable import kvctl

@Suite struct `options before the command` {
    @Test(arguments: [
        ("-o json status", "status -o json"), ("--context east --tls get a", "get --context east --tls a"),
        ("--output=yaml member list", "member list --output=yaml"), ("-o json put -- -a b", "put -o json -- -a b"),
        ("status -o json", "status -o json"), ("--help", "--help"), ("--version", "--version"), ("-o", "-o"),
        ("-o json", "-o json"), ("--wrong x status", "--wrong x status"), ("-o json nonsense", "-o json nonsense"),
        ("", ""),
    ])
    func `go where the parser looks for them`(_ typed: String, _ parsed: String) {
        func words(_ text: String) -> [String] { text.split(separator: " ").map(String.init) }
        #expect(commandFirst(words(typed)) == words(parsed))
    }

    /// Every common option may precede the subcommand.
    @Test func `are all that every command takes`() throws {
        let help = MemberListCommand.helpMessage(columns: 200)
        let shown = help.matches(of: #/(?m)^  (?:(-\w), )?(--[\w-]+)( <[^>]+>)?/#).filter {
            !["--version", "--help"].contains($0.output.2)
        }
        #expect(shown.count >= 10)
        for option in shown {
            let name = String(option.output.2)
            let typed = option.output.3 == nil ? [name] : [name, "x"]
            #expect(commandFirst(typed + ["status"]) == ["status"] + typed, "\(name)")
        }
    }
}
