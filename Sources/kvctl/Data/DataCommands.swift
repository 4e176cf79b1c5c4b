import ArgumentParser
import KVClient
import SystemPackage

struct GetCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "get",
        abstract: "Print a key's value, byte for byte. Exit with 5 if the key does not exist.",
        discussion: """
            A hash, list, set or sorted set is printed with one element per line. For a hash, a tab and the value \
            follow the field. For a sorted set, a tab and the score follow the member.
            """
    )

    @OptionGroup var global: GlobalOptions
    @Option(help: "Set the read consistency. A stale read returns the data of any one replica.")
    var consistency = KVClient.Consistency.linearizable
    @Argument(help: "Give the key, encoded as set by --key-format.") var key: String

    private struct Payload: Encodable {
        let key: JSONBytes
        let value: JSONBytes
    }

    func run() async throws {
        let key = try global.keyFormat.parse(key)
        try await global.perform { session in
            guard let whole = try await WholeValue.read(key, session.client, consistency) else {
                throw CtlFailure.notFound("no such key: \(global.keyFormat.show(key))")
            }
            guard let value = whole.string else { return try whole.show(key: key) }
            guard printsTable else { return try writeJSON(Payload(key: JSONBytes(key), value: JSONBytes(value))) }
            write(isTerminal || Session.inherited != nil ? value + [UInt8(ascii: "\n")] : value)
        }
    }
}

struct PutCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "put",
        abstract: "Store a value from an argument, standard input or a file."
    )

    @OptionGroup var global: GlobalOptions
    @Option(help: ArgumentHelp("Read the value from this file.", valueName: "path"))
    var file: String?
    @Option(help: ArgumentHelp("Expire the key after this time.", valueName: "30s|5m|1h"))
    var ttl: TimeSpan?
    @Argument(help: "Give the key, encoded as set by --key-format.") var key: String
    @Argument(help: "Store this value; - reads the value from standard input.") var value: String?

    func validate() throws {
        guard (file == nil) != (value == nil) else {
            throw ValidationError(
                "give exactly one of a value, - or --file; if the value starts with a dash, put -- before it: put KEY -- -5"
            )
        }
    }

    func run() async throws {
        let key = try global.keyFormat.parse(key)
        try await global.perform(changing: .keys) { session in
            let bytes: [UInt8] =
                if file == nil, let value, value != "-" { Array(value.utf8) } else { try readInput(file ?? "-") }
            // Unlike `put`, `load` also stores a sparse bitmap that is longer than the default limit.
            let expiry: KeyExpiry = ttl.map { .after($0.duration) } ?? .keep
            try await session.client.load(key, type: .string, elements: [ValueElement(bytes)], expiry: expiry)
            try present(["bytes": bytes.count]) {
                if isTerminal { write("OK\n") }
            }
        }
    }
}

struct DeleteCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(commandName: "delete", abstract: "Delete keys.")

    @OptionGroup var global: GlobalOptions
    @Flag(help: "Exit with 5 if a key does not exist.")
    var mustExist = false
    @Argument(help: "Delete these keys.") var keys: [String]

    func run() async throws {
        let keys = try self.keys.map(global.keyFormat.parse)
        try await global.perform(changing: .keys) { session in
            var deleted = 0
            for (index, key) in keys.enumerated() {
                do {
                    if try await session.client.delete(key) { deleted += 1 }
                } catch {
                    let failure = CtlFailure(error)
                    guard index > 0, failure.exit != .outcomeUnknown else { throw failure }
                    throw CtlFailure.partial("stopped after \(index) of \(keys.count) keys: \(failure.message)")
                }
            }
            try present(["deleted": deleted], text: "\(deleted) deleted\n")
            if mustExist, deleted < keys.count { throw CtlExit.notFound }
        }
    }
}

struct IncrementCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "incr",
        abstract: "Increment the integer stored at a key and print the result."
    )

    @OptionGroup var global: GlobalOptions
    @Option(parsing: .unconditional, help: "Add this amount, which may be negative.") var by: Int64 = 1
    @Argument(help: "Give the key, encoded as set by --key-format.") var key: String

    func run() async throws {
        let key = try global.keyFormat.parse(key)
        try await global.perform(changing: .keys) { session in
            let sum = try await session.client.increment(key, by: by)
            try present(["value": String(sum)], text: "\(sum)\n")
        }
    }
}
