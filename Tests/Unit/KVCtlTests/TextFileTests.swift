import ArgumentParser
import Foundation
import KVClient
import Testing

@testable import kvctl

@Suite struct `files that people write` {
    private func withFile<R>(_ bytes: [UInt8], _ body: (String) throws -> R) throws -> R {
        let file = FileManager.default.temporaryDirectory.appendingPathComponent("text-" + UUID().uuidString)
        try Data(bytes).write(to: file)
        defer { try? FileManager.default.removeItem(at: file) }
        return try body(file.path)
    }

    @Test func `a password is the first line, however the file was saved`() throws {
        let text = "geheim-ü\r\nmore\r\n"
        let wide = ([0xfeff] + Array(text.utf16)).flatMap { [UInt8($0 & 0xff), UInt8($0 >> 8)] }
        let files = [
            Array(text.utf8), [0xef, 0xbb, 0xbf] + Array(text.utf8), wide, Array("geheim-ü".utf8),
            Array("geheim-ü\rmore\r".utf8),
        ]
        for bytes in files { #expect(try withFile(bytes) { try firstLine(of: $0) } == "geheim-ü") }
    }

    @Test func `a password file without a password is named`() throws {
        for bytes in [[], Array("\n\nsecret\n".utf8)] as [[UInt8]] {
            #expect(throws: ValidationError.self) { try withFile(bytes) { try firstLine(of: $0) } }
        }
    }

    @Test func `contexts may have a byte-order mark`() throws {
        let text = "{\"current\":\"east\",\"contexts\":{\"east\":{\"endpoints\":\"kv1:6400\"}}}\r\n"
        let contexts = try withFile([0xef, 0xbb, 0xbf] + Array(text.utf8)) { path in
            #expect(chmod(path, 0o600) == 0)
            return try Contexts.read(path)
        }
        #expect(contexts.contexts["east"]?.endpoints == "kv1:6400")
    }

    @Test func `a file may be a pipe, as from a shell's process substitution`() throws {
        let pipe = Pipe()
        try pipe.fileHandleForWriting.write(contentsOf: Data("secret\n".utf8))
        try pipe.fileHandleForWriting.close()
        #expect(try firstLine(of: "/dev/fd/\(pipe.fileHandleForReading.fileDescriptor)") == "secret")
        try pipe.fileHandleForReading.close()
    }

    private func pipedLines(_ bytes: [UInt8]) throws -> [String] {
        var rest = bytes[...]
        var input = InputLines { rest.popFirst() }
        var lines: [String] = []
        while let line = try input.next() { lines.append(line) }
        return lines
    }

    @Test func `piped lines are the same, however the file was saved`() throws {
        let text = "\u{feff}put a ü\r\n\r\nget a\r\n"
        let wide = text.utf16.flatMap { [UInt8($0 & 0xff), UInt8($0 >> 8)] }
        for bytes in [Array("put a ü\n\nget a".utf8), Array(text.utf8), wide] {
            #expect(try pipedLines(bytes) == ["put a ü", "", "get a"])
        }
    }

    @Test func `a piped line that is not UTF-8 is named`() {
        let failure = #expect(throws: CtlFailure.self) { try pipedLines("get a\nput a ".utf8 + [0xfc, 0x0a]) }
        #expect(failure?.message == "line 2 of standard input: the text is not valid UTF-8; save it as UTF-8")
    }

    @Test func `a password in UTF-16 without a mark is refused`() {
        let error = #expect(throws: ValidationError.self) {
            try withFile([0x61, 0, 0x62, 0]) { try firstLine(of: $0) }
        }
        #expect(error?.message.contains("unmarked UTF-16") == true)
    }

    @Test func `a password loses its line ending, but not its spaces`() {
        #expect(secretLine("two words\r", source: "-") == "two words")
        #expect(secretLine("secret \n", source: "-") == "secret ")
    }

    @Test func `spaces around a token are ignored`() throws {
        let credentials = try withFile(Array(" kv1.abc  \n".utf8)) {
            try SecurityOptions.parse(["--password-file", $0]).credentials(nil, [:])
        }
        #expect(credentials == [.token("kv1.abc")])
    }

    @Test func `every login accepts the bootstrap file, with or without a user`() throws {
        try withFile(Array("ops:se:cret\n".utf8)) { path throws in
            #expect(chmod(path, 0o600) == 0)
            let expected = Credentials.password(user: "ops", password: "se:cret")
            let forRedis = RedisLogin(user: Array("ops".utf8), password: Array("se:cret".utf8))
            for user in [nil, "ops"] {
                var options = try SecurityOptions.parse([])
                #expect(try options.credentials(.init(user: user, passwordFile: path), [:]).first == expected)
                (options.user, options.passwordFile) = (user, path)
                #expect(try options.credentials(nil, [:]).first == expected)
                var source = try ClusterSource.parse(["--from-password-file", path])
                source.fromUser = user
                let settings = try RedisSourceOptions.parse([]).settings(from: "redis://a:1", source, timeout: .zero)
                #expect(settings.address.login.alternatives == [forRedis])
            }
        }
    }

    @Test func `a password may start with the name of its user`() throws {
        try withFile(Array("ops:secret\n".utf8)) { path throws in
            #expect(try newPassword(path, for: "ops") == "ops:secret")
            let arguments = ["--from", "http://127.0.0.1:2379", "--from-user", "ops", "--from-password-file", path]
            let passwords = try EtcdImportCommand.parse(arguments).sourceLogins().map(\.password)
            #expect(passwords == ["ops:secret", "secret"])
        }
    }

    @Test(arguments: [nil, "ops", "app"])
    func `a password with a colon is also tried whole`(user: String?) {
        #expect(PasswordFile(line: "ops:secret").logins(as: user).last == .init(user: user, secret: "ops:secret"))
    }

    @Test(arguments: [
        ("```json\n{}\n```", "code fence"), ("{\r\n  // east\r\n}", "line 2 is a comment"), ("\n", "empty"),
    ])
    func `the reason why a file is not JSON is named`(_ text: String, _ cause: String) throws {
        try withFile(Array(text.utf8)) { path in
            #expect(chmod(path, 0o600) == 0)
            let error = #expect(throws: ValidationError.self) { try Contexts.read(path) }
            #expect(error?.message.contains(cause) == true)
        }
    }
}
