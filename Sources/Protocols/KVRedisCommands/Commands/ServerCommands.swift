import KVAccess
import KVBase
import KVRequests
import NIOCore
import Synchronization

/// The version reported to clients, which use it to choose features.
let redisVersion = "7.4.0"

extension CommandGroup {
    static let server = CommandGroup("server", commands: entries, refused: refusals)
}

private let entries: [Command] = [
    Command("time", 1, [.fast, .loading, .allowedInScripts], "Returns the time.") {
        (session, arguments) throws(RESPError) in
        try ServerCommands(session: session).time(arguments)
    },
    Command(
        "info",
        -1,
        [.loading, .alone],
        categories: [.dangerous],
        routing: .allShards(.special),
        "Returns the node's status and statistics."
    ) { (session, arguments) throws(RESPError) in
        try ServerCommands(session: session).showInfo(arguments)
    },
    Command("role", 1, [.fast, .loading], categories: [.admin, .dangerous], "Returns the node's replication role.") {
        (session, arguments) throws(RESPError) in
        try ServerCommands(session: session).role(arguments)
    },
    Command(
        "dbsize",
        1,
        [.readOnly, .alone],
        categories: [.keyspace, .fast],
        routing: .allShards(.sum),
        "Counts the keys of the selected database."
    ) { (session, arguments) throws(RESPError) in
        try ServerCommands(session: session).countKeys(arguments)
    },
    Command(
        "flushall",
        -1,
        [.write, .admin, .alone],
        categories: [.keyspace, .dangerous],
        routing: .allShards(.allSucceeded),
        "Removes the keys of all databases."
    ) { (session, arguments) throws(RESPError) in
        try ServerCommands(session: session).flush(.all, arguments)
    },
    Command(
        "flushdb",
        -1,
        [.write, .admin, .alone],
        categories: [.keyspace, .dangerous],
        routing: .allShards(.allSucceeded),
        "Removes the keys of the selected database."
    ) { (session, arguments) throws(RESPError) in
        try ServerCommands(session: session).flush(DatabaseSet(session.database), arguments)
    },
    Command(
        "memory",
        -2,
        [.readOnly],
        keys: .second(.inspect),
        subcommands: memorySubcommands,
        "Estimates the size of a key."
    ) { (session, arguments) throws(RESPError) in
        try ServerCommands(session: session).memory(arguments)
    },
    Command("slowlog", -2, [.admin, .loading], subcommands: slowlogSubcommands, "Reads or clears the slow log.") {
        (session, arguments) throws(RESPError) in
        try ServerCommands(session: session).slowLog(arguments)
    },
    Command("config", -2, [.admin, .loading], subcommands: configSubcommands, "Reads or changes settings.") {
        (session, arguments) throws(RESPError) in
        try ConfigCommands(session: session).config(arguments)
    },
    Command(
        "command",
        -1,
        [.loading, .allowedInScripts],
        categories: [.connection],
        subcommands: commandSubcommands,
        "Describes commands."
    ) { (session, arguments) throws(RESPError) in
        try IntrospectionCommands(session: session).command(arguments)
    },
]

private let memorySubcommands: [Subcommand] = [
    Subcommand(
        "usage",
        -3,
        keys: .second(.inspect),
        categories: [.read],
        "USAGE key [SAMPLES n]",
        "Estimates a key's size in bytes."
    ),
    .help,
]

private let slowlogSubcommands: [Subcommand] = [
    Subcommand(
        "get",
        -2,
        categories: [.admin, .dangerous],
        routing: .allNodes(),
        "GET [n]",
        "Returns the latest n slow commands (default 10, -1 for all)."
    ),
    Subcommand(
        "len",
        2,
        categories: [.admin, .dangerous],
        routing: .allNodes(.sum),
        "LEN",
        "Returns the length of the slow log."
    ),
    Subcommand(
        "reset",
        2,
        categories: [.admin, .dangerous],
        routing: .allNodes(.allSucceeded),
        isAudited: true,
        "RESET",
        "Clears the slow log."
    ),
    .help,
]

private let configSubcommands: [Subcommand] = [
    Subcommand("get", -3, categories: [.admin, .dangerous], "GET glob …", "Returns the settings whose names match."),
    Subcommand(
        "resetstat",
        2,
        categories: [.admin, .dangerous],
        isAudited: true,
        "RESETSTAT",
        "Resets INFO's commandstats and errorstats."
    ),
    Subcommand("rewrite", 2, categories: [.admin, .dangerous], "REWRITE", "Refused: edit the file and restart."),
    Subcommand(
        "set",
        -4,
        categories: [.admin, .dangerous],
        routing: .allNodes(.allSucceeded),
        isAudited: true,
        "SET name value …",
        "Changes settings of this node until it restarts, or the cluster's eviction rules."
    ),
    .help,
]

private let commandSubcommands: [Subcommand] = [
    Subcommand("count", 2, "COUNT", "Counts the commands."),
    Subcommand("docs", -2, "DOCS [name …]", "Returns command summaries."),
    Subcommand("getkeys", -4, "GETKEYS name argument …", "Extracts the keys from a full command."),
    Subcommand("getkeysandflags", -4, "GETKEYSANDFLAGS name argument …", "Extracts the keys and their flags."),
    Subcommand("info", -2, "INFO [name …]", "Returns arity, flags and key positions; defaults to all commands."),
    Subcommand("list", -2, "LIST [FILTERBY MODULE name | ACLCAT category | PATTERN glob]", "Lists the commands."),
    .help,
]

private let refusals: [RefusedCommands] = [
    RefusedCommands("swapdb", "it would have to rewrite every key of both databases; use MOVE for single keys"),
    RefusedCommands(
        "save bgsave lastsave",
        "every acknowledged write is already on a majority's disks; for a backup, use kvctl snapshot save"
    ),
    RefusedCommands("bgrewriteaof", "the log is truncated automatically"),
    RefusedCommands("replicaof slaveof psync replconf sync", "use kvctl member to change the membership"),
    RefusedCommands("failover", "use kvctl member transfer-leader to change the leader"),
    RefusedCommands("shutdown", "stop the process with a signal or with kvctl member stop"),
    RefusedCommands("lolwut", "it is not supported: INFO shows the version"),
    RefusedCommands("debug", "it is not supported"),
    RefusedCommands(
        of: "memory",
        "doctor malloc-stats purge stats",
        "it is not supported: see INFO memory and the metrics"
    ),
]

// MARK: Handlers

struct ServerCommands: CommandHandlers {
    let session: RedisSession

    fileprivate func time(_ arguments: Arguments) throws(RESPError) { session.destination.replyTime() }

    fileprivate func showInfo(_ arguments: Arguments) throws(RESPError) {
        let sections = InfoWriter.sections(in: arguments)
        let sequence = expectCustom()
        let (shared, role) = (shared, session.role)
        shared.service.status { status in
            let map = shared.note(status)
            let writer = InfoWriter(status: status, role: role, map: map, shared: shared, port: info.localPort)
            // If counting fails, the keyspace section stays empty; the metrics show the reason.
            let answer: KeyCount.Answer = { keys in
                let text = writer.text(sections, keys: keys)
                finish(sequence) { output, isRESP3 in output.writeText(text, isRESP3: isRESP3) }
            }
            // Count only this node's slots, as DBSIZE does, because Redis Cluster tools add up the masters' counts.
            let slots = role.slots(in: map)
            if sections.contains("keyspace") {
                service.census(.stale, of: nil, in: slots, for: session.interest(in: sequence << 20)) {
                    answer(try? $0.get())
                }
            } else if InfoWriter.showsKeyspace(sections), service.mayCount {
                let moment = KeyCounting.Moment(of: status, slots)
                shared.keyCount.ask(shared.service, at: moment, on: loop.eventLoop, answer)
            } else {
                answer(nil)
            }
        }
    }

    fileprivate func role(_ arguments: Arguments) throws(RESPError) {
        let replication = session.role.replication(in: shared.clusterMap)
        reply { output, _ in replication.writeRole(to: &output) }
    }

    fileprivate func countKeys(_ arguments: Arguments) throws(RESPError) {
        let sequence = expectCustom()
        shared.findScope { [consistency, database] slots in
            service.census(consistency, of: database, in: slots, for: session.interest(in: sequence << 20)) { result in
                guard let census = session.replies.value(of: result, orFail: sequence) else { return }
                finish(sequence) { output, _ in output.writeNumber(Int64(clamping: census[database].keys)) }
            }
        }
    }

    fileprivate func flush(_ databases: DatabaseSet, _ arguments: Arguments) throws(RESPError) {
        let isValid =
            arguments.count == 1
            || (arguments.count == 2 && (arguments.matches(1, "ASYNC") || arguments.matches(1, "SYNC")))
        session.auditor.audit(arguments, flushedAtMs: isValid ? shared.settings.now() : nil)
        guard isValid else { throw .syntax }
        let sequence = expectCustom()
        session.tracking.noteFlush()
        if service.shardLayout.plantedBugs.contains(.flushIsOvertaken) { session.pipeline.releaseLaterCommands() }
        StoredCodeRescue(session: session).prepareFlush(of: databases) { error in
            if let error { return fail(sequence, error) }
            service.submit(.clearDatabases(databases)) { result in
                switch result {
                case .failure(let error): fail(sequence, error)
                case .success: finish(sequence) { output, _ in output.writeStaticString("+OK\r\n") }
                }
            }
        }
    }

    /// MEMORY USAGE key [SAMPLES n].
    fileprivate func memory(_ arguments: Arguments) throws(RESPError) {
        if isHelp(arguments) { return }
        if arguments.count > 3 {
            guard arguments.count == 5, arguments.matches(3, "SAMPLES"), try arguments.integer(4) >= 0 else {
                throw .syntax
            }
        }
        let key = try key(arguments, 2)
        batch.collection(.size, count: 1, tag: expect(.result, .read), consistency: consistency) { _ in key }
    }

    /// SLOWLOG GET [n] | LEN | RESET.
    fileprivate func slowLog(_ arguments: Arguments) throws(RESPError) {
        let log = shared.slowLog
        if isHelp(arguments) { return }
        if arguments.matches(1, "LEN") {
            let count = log.count
            reply { output, _ in output.writeNumber(Int64(count)) }
        } else if arguments.matches(1, "RESET") {
            log.removeAll()
            replyOK()
        } else if arguments.matches(1, "GET"), arguments.count <= 3 {
            var limit = 10
            if arguments.count == 3 {
                guard let asked = decimal(arguments[2]), asked >= -1 else {
                    throw .own("ERR count should be greater than or equal to -1")
                }
                limit = asked == -1 ? .max : Int(asked)
            }
            let entries = log.latest(limit)
            let names = shared.table.commands.map(\.name) + ["other"]
            reply { output, _ in
                output.writeArrayHead(entries.count)
                for entry in entries { output.write(entry, names) }
            }
        } else {
            throw .own(
                "ERR unknown subcommand or wrong number of arguments for '\(arguments.text(1))'. Try SLOWLOG HELP."
            )
        }
    }
}

extension ByteBuffer {
    /// Writes an entry of SLOWLOG GET.
    ///
    /// The arguments are left out, because keys and values must never appear in logs.
    fileprivate mutating func write(_ entry: SlowLog.Entry, _ names: [String]) {
        writeArrayHead(6)
        writeNumber(Int64(clamping: entry.id))
        writeNumber(Int64(clamping: entry.at / 1_000))
        writeNumber(Int64(clamping: entry.microseconds))
        writeArrayHead(entry.count > 1 ? 2 : 1)
        writeBulk(names[Int(entry.command)])
        if entry.count > 1 { writeBulk("(\(entry.count) calls in one pipeline)") }
        writeBulk(entry.client.address)
        writeBulk(entry.client.name)
    }
}
