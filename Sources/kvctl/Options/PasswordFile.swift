import KVClient

/// The first line of a file with a secret, for every option that names such a file.
///
/// The line holds a password, a token, or `name:password` as in a node's `auth.bootstrap_file`.
struct PasswordFile {
    struct Login: Equatable {
        var user: String?
        var secret: String
    }

    let line: String

    /// The likeliest meaning of the line; `user` is the name that was given elsewhere, if any.
    func login(as user: String?) -> Login {
        let bytes = line.utf8
        let name = user ?? String(decoding: bytes.prefix { $0 != UInt8(ascii: ":") }, as: UTF8.self)
        guard bytes.starts(with: "\(name):".utf8) else { return Login(user: user, secret: line) }
        let secret = String(decoding: bytes.dropFirst(name.utf8.count + 1), as: UTF8.self)
        return Login(user: name.isEmpty ? nil : name, secret: secret)
    }

    /// The logins to try in order; a password may contain a colon, so the whole line is always the last one.
    func logins(as user: String?) -> [Login] {
        let (likely, whole) = (login(as: user), Login(user: user, secret: line))
        return likely == whole ? [whole] : [likely, whole]
    }

    /// The logins to try at a kv cluster, where a secret without a name is a token, and has no colon.
    func credentials(as user: String?) -> [Credentials] {
        logins(as: user).prefix(user == nil ? 1 : 2).map { Credentials(user: $0.user, secret: $0.secret) }
    }
}

extension PasswordFile {
    init(at path: String) throws { line = try firstLine(of: path) }
}

extension Credentials {
    /// Without a user, the secret is a token; whitespace is never part of a token, but is easily pasted along with it.
    init(user: String?, secret: String) {
        self = user.map { .password(user: $0, password: secret) } ?? .token(secret.filter { !$0.isWhitespace })
    }
}

extension KVClient.Configuration {
    /// Uses the first candidate, or the second if the cluster rejects the first.
    mutating func chooseCredentials(from candidates: [Credentials]) async {
        credentials = candidates.first
        guard candidates.count > 1 else { return }
        let client = KVClient(self)
        do throws(ClientError) {
            if httpEndpoints.isEmpty {
                _ = try await client.execute([Array("PING".utf8)], isRead: true)
            } else {
                _ = try await client.authenticationStatus()
            }
        } catch {
            switch error {
            case .rejected("WRONGPASS", _), .httpStatus(401, _): credentials = candidates[1]
            // The command itself reports any other failure.
            default: break
            }
        }
        await client.shutdown()
    }
}
