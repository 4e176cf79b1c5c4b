import KVBase
import KVDigest
package import KVRequests
package import KVService
import KVText

// Reads ACL rules as clients write them. Passwords are hashed here, on the node that receives them.

extension UserEdit {
    /// Parses the arguments of ACL SETUSER; a selector may be spread over several words.
    ///
    /// - Throws: `badRequest` for an invalid name, and for a rule that is malformed or cannot be enforced.
    package static func parse(
        _ name: String,
        words: [[UInt8]],
        _ catalog: CommandCatalog
    ) throws(ServiceError) -> UserEdit {
        if let fault = AccessLimits.fault(ofName: name) { throw ServiceError(.badRequest, fault) }
        guard words.reduce(0, { $0 + $1.count + 1 }) <= AccessLimits.editBytesMax else {
            throw ServiceError(.badRequest, "the rules have over \(AccessLimits.editBytesMax) bytes; send fewer")
        }
        var rules: [ACLRule] = []
        var rest = words.filter { !$0.isEmpty }[...]
        while var word = rest.popFirst() {
            let start = String(decoding: word.prefix(128), as: UTF8.self)
            while word.first == UInt8(ascii: "("), word.last != UInt8(ascii: ")") {
                guard let next = rest.popFirst() else {
                    throw ServiceError(.badRequest, "Unmatched parenthesis in acl selector starting at '\(start)'.")
                }
                word += [UInt8(ascii: " ")] + next
            }
            let rule = try parse(word)
            try catalog.check(rule)
            rules.append(rule)
        }
        return UserEdit(name, rules)
    }

    private static func parse(_ word: [UInt8]) throws(ServiceError) -> ACLRule {
        guard word.first == UInt8(ascii: ">") || word.first == UInt8(ascii: "<") else { return try ACLRule(word) }
        let password = Array(word.dropFirst())
        guard word.first == UInt8(ascii: ">") else { return .removePassword(Digest.sha256(password)) }
        let rule = ACLRule.addPassword(Digest.sha256(password))
        // A login with such a password could never succeed.
        guard password.count <= AccessLimits.passwordBytesMax, !password.starts(with: AccessToken.beginning) else {
            throw .badRule(
                rule.redacted.utf8,
                "a password may have at most \(AccessLimits.passwordBytesMax) bytes, and must not start like a token"
                    + " (\(String(decoding: AccessToken.beginning, as: UTF8.self)))"
            )
        }
        return rule
    }

    /// Parses rules that are separated by white space.
    package static func parse(_ name: String, text: [UInt8], _ catalog: CommandCatalog) throws(ServiceError) -> UserEdit
    {
        try parse(name, words: words(in: decoded(text)[...]), catalog)
    }

    /// Patterns and passwords may hold any bytes, so only a file with a byte-order mark is text.
    private static func decoded(_ file: [UInt8]) throws(ServiceError) -> [UInt8] {
        guard TextEncoding.allCases.compactMap(\.mark).contains(where: file.starts) else { return file }
        do { return Array(try TextDecoder.text(of: file).utf8) } catch { throw ServiceError(.badRequest, "\(error)") }
    }

    /// Parses a `users.acl` file into edits that replace each of its users.
    ///
    /// - Throws: `badRequest` with the number of the first line that is refused.
    package static func parse(file: [UInt8], _ catalog: CommandCatalog) throws(ServiceError) -> [UserEdit] {
        var edits: [UserEdit] = []
        let lines = try decoded(file).split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
        for (index, line) in lines.enumerated() {
            let words = words(in: line)
            guard let first = words.first, first.first != UInt8(ascii: "#") else { continue }
            do throws(ServiceError) {
                guard words.count >= 2, first.elementsEqual("user".utf8) else {
                    throw ServiceError(.badRequest, "expected 'user NAME RULE …', or a comment that starts with #")
                }
                let name = String(decoding: words[1], as: UTF8.self)
                guard !edits.contains(where: { $0.name == name }) else {
                    throw ServiceError(.badRequest, "the user '\(name)' appears twice; remove one of its lines")
                }
                guard edits.count < AccessLimits.usersMax else {
                    throw ServiceError(.badRequest, "a cluster may have at most \(AccessLimits.usersMax) users")
                }
                edits.append(try parse(name, words: [ACLRule.reset.word] + words.dropFirst(2), catalog))
            } catch {
                throw ServiceError(.badRequest, "line \(index + 1): \(error.message)")
            }
        }
        guard !edits.isEmpty else { throw ServiceError(.badRequest, "the file has no line that starts with 'user'") }
        return edits
    }

    private static func words(in text: ArraySlice<UInt8>) -> [[UInt8]] {
        text.split { " \t\r\n".utf8.contains($0) }.map { Array($0) }
    }
}
