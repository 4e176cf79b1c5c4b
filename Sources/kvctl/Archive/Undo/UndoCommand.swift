import ArgumentParser
import KVBackup
import KVBase
import KVRestore

struct UndoCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "undo",
        abstract: "Copy keys, as they were at an earlier time, from the backups into the running cluster.",
        discussion: """
            Without --database, --prefix or --key, all keys are copied. Keys that exist are kept and listed, and no \
            key is deleted. Keys that have expired since do not return, and etcd keyspaces are not copied. If the \
            command is interrupted, run it again to resume. It exits with 5 if it restores no key, and with 7 if the \
            cluster is full or refuses a key. For example:

            kvctl undo --at 10m --prefix orders: --dry-run
            """
    )

    @OptionGroup var global: GlobalOptions
    @Argument(
        help:
            "Read the scheduled backups at this destination, or the backup in this directory. Default: the schedule's."
    )
    var backup: String?
    @Option(
        name: [.customLong("at"), .customLong("until")],
        help: ArgumentHelp("Copy the keys of this time: 2026-03-01T12:00:00Z, 10m (ago), or end.", valueName: "time"),
        transform: UndoTime.init(parsing:)
    )
    var at: UndoTime?
    @Option(
        help: ArgumentHelp(
            "Copy the keys from just before the FLUSHALL or FLUSHDB of this time, as the console's events show it.",
            valueName: "time"
        ),
        transform: UndoTime.init(parsing:)
    )
    var beforeFlush: UndoTime?
    @Option(help: ArgumentHelp("Choose among flushes that are too close together to tell apart.", valueName: "which"))
    var whichFlush: FlushSearch.Choice?
    @Option(help: ArgumentHelp("Copy only from this database. Default: all.", valueName: "number")) var database: Int?
    @Option(help: "Copy only the keys with this prefix.") var prefix: String?
    @Option(help: "Copy only this key. May be repeated.") var key: [String] = []
    @Option(help: ArgumentHelp("Write the keys of --database into this database.", valueName: "number"))
    var intoDatabase: Int?
    @Flag(help: "Replace the keys that exist, which erases their newer values.") var replace = false
    @Flag(help: "Count and list the keys, and change nothing.") var dryRun = false
    @Flag(help: "Continue even if a cache then evicts other keys.") var evict = false
    @Flag(help: "Accept the backups of another cluster, or of a site that a recovery has abandoned.") var otherCluster =
        false
    @Flag(help: "Make the change without asking for confirmation.") var yes = false
    @Option(
        help: ArgumentHelp(
            "Keep the download, the progress and the list of keys here. Default: kv-undo, or kv-undo-preview.",
            valueName: "directory"
        )
    )
    var workDir: String?
    @Option(
        help: ArgumentHelp("Give up if a write or the upload of the newest log takes this long.", valueName: "duration")
    )
    var giveUpAfter = TimeSpan(.seconds(60))
    @OptionGroup(title: "Scheduled backups") var scheduled: DestinationOptions

    func validate() throws {
        guard (at == nil) != (beforeFlush == nil) else {
            throw ValidationError(
                "give either --at TIME or --before-flush TIME; after a flush, the console's events and the log of the"
                    + " node that received it show the whole command"
            )
        }
        guard beforeFlush?.isAbsolute != false else {
            throw ValidationError("--before-flush takes the flush's exact time, such as 2026-03-01T12:00:00.123Z")
        }
        guard whichFlush == nil || beforeFlush != nil else {
            throw ValidationError("--which-flush needs --before-flush")
        }
        guard [database, intoDatabase].allSatisfy({ Database($0 ?? 0) != nil }) else {
            throw ValidationError("--database and --into-database take a number from 0 to 15")
        }
        guard intoDatabase == nil || database != nil else {
            throw ValidationError("--into-database needs --database, because two databases can have the same key")
        }
        guard prefix == nil || key.isEmpty else { throw ValidationError("give either --prefix or --key") }
        // An empty prefix usually comes from an unset variable in a script.
        guard prefix != "" else { throw ValidationError("--prefix is empty; omit it to copy all keys") }
    }

    func run() async throws {
        let names: KeySelection.Names =
            key.isEmpty
            ? .prefix(try prefix.map(global.keyFormat.parse) ?? []) : .exactly(try key.map(global.keyFormat.parse))
        let request = UndoRequest(
            time: at ?? beforeFlush ?? .end,
            isBeforeFlush: beforeFlush != nil,
            whichFlush: whichFlush,
            selection: KeySelection(names, in: database.flatMap { Database($0) }.map { DatabaseSet($0) } ?? .all),
            target: intoDatabase.flatMap { Database($0) },
            replaces: replace,
            isPreview: dryRun,
            mayEvict: evict,
            keyFormat: global.keyFormat
        )
        try await global.performOverHTTP(changing: dryRun ? nil : .keys) { session in
            try await UndoJob(self, request, session).run()
        }
    }
}

extension FlushSearch.Choice: ExpressibleByArgument {}

/// The keys that an undo copies, and how it writes them.
struct UndoRequest: Sendable {
    var time: UndoTime
    var isBeforeFlush = false
    var whichFlush: FlushSearch.Choice?
    var selection = KeySelection()
    /// Nil keeps each key in its database.
    var target: Database?
    var replaces = false
    var isPreview = false
    var mayEvict = false
    var keyFormat = KeyFormat.utf8

    /// The parts that must not change when an undo resumes.
    func identity(source: String) -> [String] {
        let names =
            switch selection.names {
            case .prefix(let prefix): ["prefix", KeyFormat.hex.show(prefix)]
            case .exactly(let keys): ["keys"] + keys.map { KeyFormat.hex.show($0) }.ordered()
            }
        return [
            source, time.identity, isBeforeFlush ? whichFlush?.rawValue ?? "flush" : "time",
            "\(selection.databases.rawValue)",
            "\(target?.number ?? -1)", replaces ? "replace" : "keep", keyFormat.rawValue,
        ] + names
    }
}
