import ArgumentParser
import FoundationEssentials
import Glibc
import KVBase
import KVClient
import SystemPackage

/// The options for login and TLS.
struct SecurityOptions: ParsableArguments {
    @Option(help: ArgumentHelp("Log in as this user. Default: $KVCTL_USER.", valueName: "name"))
    var user: String?

    @Option(
        help: ArgumentHelp(
            "Read the password, name:password or a token from this file's first line. Default: $KVCTL_PASSWORD or $KVCTL_TOKEN.",
            valueName: "file"
        )
    )
    var passwordFile: String?

    @Flag(help: "Use TLS and trust the system's CA certificates. Default: on if $KVCTL_TLS is 1.")
    var tls = false

    @Option(
        help: ArgumentHelp(
            "Use TLS and trust the CA certificates in this file. Default: $KVCTL_CA.",
            valueName: "file"
        )
    )
    var ca: String?

    /// Whether any of these options is set.
    var isGiven: Bool { user != nil || passwordFile != nil || tls || ca != nil }

    /// Takes the credentials from flags, the environment or the context, in that order.
    ///
    /// The context's password is never used for a different user. An ambiguous file gives two candidates.
    func credentials(_ context: Contexts.Context?, _ environment: [String: String]) throws -> [Credentials] {
        let name = user ?? environment["KVCTL_USER"]
        if let passwordFile { return try PasswordFile(at: passwordFile).credentials(as: name ?? context?.user) }
        if let secret = environment["KVCTL_PASSWORD"] ?? environment["KVCTL_TOKEN"] {
            let owner = name ?? (environment["KVCTL_PASSWORD"] == nil ? nil : context?.user)
            return [Credentials(user: owner, secret: secret)]
        }
        if let context, name == nil || name == context.user, let found = try Self.credentials(of: context) {
            return found
        }
        if let name = name ?? context?.user {
            throw ValidationError(
                "no password was given for user '\(name)'; pass --password-file or set $KVCTL_PASSWORD"
            )
        }
        return []
    }

    /// Reads the secret from the file or variable that a context names.
    private static func credentials(of context: Contexts.Context) throws -> [Credentials]? {
        if let file = context.passwordFile {
            try Contexts.requirePrivate(file)
            return try PasswordFile(at: file).credentials(as: context.user)
        }
        guard let name = context.passwordVariable else { return nil }
        guard let value = ProcessInfo.processInfo.environment[name] else {
            throw ValidationError("the context takes the password from $\(name), which is not set")
        }
        return [Credentials(user: context.user, secret: value)]
    }

    /// The TLS settings; nil for plaintext.
    func clientTLS(_ context: Contexts.Context?, _ environment: [String: String]) throws -> ClientTLS? {
        if let file = ca ?? environment["KVCTL_CA"] ?? context?.ca { return try ClientTLS(authorityFile: file) }
        return tls || environment["KVCTL_TLS"] == "1" || context?.tls == true ? try ClientTLS() : nil
    }
}

/// The first line of a file, without the line ending.
func firstLine(of path: String) throws -> String {
    let line = secretLine(try givenText(path), source: path)
    // Reject an empty secret here. The server would only report wrong credentials, which hides the cause.
    guard !line.isEmpty else {
        throw ValidationError("the first line of \(path) is empty; put the password or token on that line")
    }
    return line
}

/// The first line of a text.
///
/// A password may end in a space, so the space is kept, with a warning.
func secretLine(_ text: String, source: String) -> String {
    let line = String(text.unicodeScalars.prefix { $0 != "\n" && $0 != "\r" })
    if line.last?.isWhitespace == true {
        write(
            "kvctl: warning: the first line of \(source) ends with whitespace, which counts as part of a password\n",
            to: .standardError
        )
    }
    return line
}

/// Reads a non-empty password from a file, a hidden prompt, or the first line of a pipe.
///
/// The whole line counts, even if it looks like `name:password`: applications may send the same file as their password.
func newPassword(_ file: String?, for user: String) throws -> String {
    let saved = try file.map { try PasswordFile(at: $0) }
    let password = try saved?.line ?? enteredPassword()
    if let saved, saved.login(as: user).secret != password {
        write(
            "kvctl: warning: the file starts with '\(user):', which counts as part of the new password;"
                + " if that is wrong, run 'kvctl user passwd' with the password alone\n",
            to: .standardError
        )
    }
    // An empty password usually comes from an unset variable in a script.
    guard !password.isEmpty else { throw ValidationError("the new password is empty") }
    return password
}

private func enteredPassword() throws -> String {
    guard isatty(STDIN_FILENO) == 1 else {
        var lines = InputLines()
        return secretLine(try lines.next() ?? "", source: "standard input")
    }
    guard let typed = getpass("New password: ").map({ String(cString: $0) }),
        let again = getpass("Again: ").map({ String(cString: $0) }), typed == again
    else { throw ValidationError("the passwords do not match") }
    return typed
}
