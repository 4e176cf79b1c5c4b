import ArgumentParser
import Glibc
import KVPosix
import KVSetup

/// The options of the commands that work on the folder of `kvctl init`.
struct SetupOptions: ParsableArguments {
    static let directoryDefault = "kv-cluster"

    @Option(help: ArgumentHelp("Keep the cluster's files in this folder.", valueName: "folder"), completion: .directory)
    var dir = directoryDefault

    @OptionGroup var local: OutputOptions

    var path: String { absolutePath(dir) }

    /// The option that a later command needs to find the same folder.
    var flag: String { dir == Self.directoryDefault ? "" : " --dir \(shellWord(dir))" }

    func validate() throws { guard !dir.isEmpty else { throw ValidationError("--dir is empty; name a folder") } }

    /// Runs a command with the locked folder.
    func perform(_ body: (SetupFolder) throws -> Void) throws {
        try local.perform { try body(try SetupFolder(path, PosixFileSystem())) }
    }
}

/// How a host is written, for help texts.
let hostSyntax = """
    A host is ADDRESS[:PORT][,OPTION=VALUE]…, with a DNS name or an IP address. Write IPv6 with a port as \
    [fd00::1]:6401. PORT is the Redis port, 6400 by default; the other ports shift by the same amount. The options are \
    zone, alias (another name for the certificate), listen (the IP address to bind), and the ports resp, sentinel, \
    http, grpc, peer and etcd.
    """

/// Reports a mistake in the operator's arguments as a usage error.
func checkingArguments<Value>(_ body: () throws -> Value) throws -> Value {
    do { return try body() } catch let error as SetupError {
        throw CtlFailure.usage(error.description)
    }
}

var secondsSince1970: Int64 { Int64(time(nil)) }

/// Quotes a word for a shell, if it needs that.
func shellWord(_ word: String) -> String {
    let isPlain = !word.isEmpty && word.allSatisfy { $0.isLetter || $0.isNumber || "/._-:@=,".contains($0) }
    return isPlain ? word : "'\(word.replacing("'", with: #"'\''"#))'"
}
