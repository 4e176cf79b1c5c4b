import KVBase
import KVService
import NIOCore
import Synchronization

extension CommandTable {
    /// The only commands of the listener `resp_sentinel`; none of them reads or writes a key.
    convenience init(for sentinel: Sentinel) {
        let borrowed = commandTable.commands.filter { borrowedNames.contains($0.name) }
        let commands = borrowed + [aclCommand] + ownCommands(of: sentinel)
        self.init([CommandGroup("sentinel", commands: commands, refused: refusedSubcommands)])
    }
}

private let borrowedNames: Set = [
    "auth", "client", "command", "hello", "ping", "psubscribe", "punsubscribe", "quit", "reset", "subscribe",
    "unsubscribe",
]

private let aclCommand = Command(
    "acl",
    -2,
    [.loading],
    subcommands: CommandGroup.acl.commands.flatMap(\.subcommands).filter { ["whoami", "help"].contains($0.name) },
    "Names the user of this connection."
) { session, arguments in
    let handlers = ACLCommands(session: session)
    if !handlers.isHelp(arguments) { handlers.reply { output, _ in output.writeBulk(session.service.name) } }
}

private func ownCommands(of sentinel: Sentinel) -> [Command] {
    [
        Command("sentinel", -2, [.loading], subcommands: subcommands, "Tells clients which node to use.") {
            (session, arguments) throws(RESPError) in
            try SentinelCommands(session: session, sentinel: sentinel).run(arguments)
        },
        Command("role", 1, [.fast, .loading], "Returns the role sentinel and the master's name.") { session, _ in
            SentinelCommands(session: session, sentinel: sentinel).role()
        },
        Command("info", -1, [.loading], "Returns the sentinel's status.") { session, arguments in
            SentinelCommands(session: session, sentinel: sentinel).showInfo(arguments)
        },
    ]
}

private let subcommands: [Subcommand] = [
    Subcommand("ckquorum", 3, "CKQUORUM name", "Checks that this sentinel knows a ready node."),
    Subcommand("get-master-addr-by-name", 3, "GET-MASTER-ADDR-BY-NAME name", "Returns the master's host and port."),
    Subcommand("get-primary-addr-by-name", 3, "GET-PRIMARY-ADDR-BY-NAME name", "Same as GET-MASTER-ADDR-BY-NAME."),
    Subcommand("master", 3, "MASTER name", "Describes the master."),
    Subcommand("masters", 2, "MASTERS", "Describes the master, in a list."),
    Subcommand("myid", 2, "MYID", "Returns this sentinel's id."),
    Subcommand("primaries", 2, "PRIMARIES", "Same as MASTERS."),
    Subcommand("primary", 3, "PRIMARY name", "Same as MASTER."),
    Subcommand("replicas", 3, "REPLICAS name", "Describes the other nodes."),
    Subcommand("sentinels", 3, "SENTINELS name", "Describes the other sentinels."),
    Subcommand("slaves", 3, "SLAVES name", "Same as REPLICAS."),
    .help,
]

private let refusedSubcommands: [RefusedCommands] = [
    RefusedCommands(of: "sentinel", "failover", "the master follows the leader; use kvctl member transfer-leader"),
    RefusedCommands(
        of: "sentinel",
        "monitor remove reset set config flushconfig",
        "a sentinel watches only its own cluster; see the settings under resp_sentinel, and kvctl member"
    ),
    RefusedCommands(
        of: "sentinel",
        "is-master-down-by-addr is-primary-down-by-addr",
        "this sentinel cannot vote with those of Redis; give clients only the sentinels of this cluster"
    ),
]

// MARK: Handlers

private struct SentinelCommands: CommandHandlers {
    let session: RedisSession
    let sentinel: Sentinel

    func run(_ arguments: Arguments) throws(RESPError) {
        if isHelp(arguments) { return }
        // Each subcommand with an argument takes the master's name.
        let isKnown = arguments.count == 2 || arguments[2].elementsEqual(sentinel.masterName.utf8)
        let word = arguments.text(1).lowercased()
        if word.hasSuffix("-addr-by-name") {
            return isKnown ? tellAddress() : reply(.notFound) { $0.writeNullArray(isRESP3: $1) }
        }
        guard isKnown else {
            throw .own(
                "ERR No such master with that name; use '\(sentinel.masterName)', or change resp_sentinel.master_name"
            )
        }
        switch word {
        case "masters", "primaries": list { report in report.master.map { [$0] } ?? [] }
        case "master", "primary": describeMaster()
        case "replicas", "slaves": list { $0.replicas }
        case "sentinels": list(isForClient: false) { $0.otherSentinels }
        case "ckquorum": checkQuorum()
        default: answer(isForClient: false) { report, output, _ in output.writeBulk(report.runID(of: report.node)) }
        }
    }

    /// Replies once the node has reported its picture; if there is no master, an error with `vacancyCode` is sent instead.
    private func answer(
        isForClient: Bool = true,
        vacancyCode: String? = nil,
        _ write: @escaping @Sendable (SentinelReport, inout ByteBuffer, _ isRESP3: Bool) -> Void
    ) {
        let sequence = expectCustom()
        sentinel.service.picture(isForClient: isForClient) { picture in
            if let vacancyCode, picture.master == nil {
                let line = "\(vacancyCode) this sentinel knows no ready node; ask another, or see 'kvctl status'"
                return finish(sequence, .failed) { output, _ in output.writeError(line) }
            }
            let report = SentinelReport(picture: picture, masterName: sentinel.masterName, node: shared.settings.node)
            finish(sequence) { write(report, &$0, $1) }
        }
    }

    private func tellAddress() {
        answer { report, output, isRESP3 in
            guard let address = report.masterAddress else { return output.writeNullArray(isRESP3: isRESP3) }
            output.writeArrayHead(2)
            output.writeBulk(address.host)
            output.writeBulk(String(address.port))
        }
    }

    private func describeMaster() {
        answer(vacancyCode: "MASTERDOWN") { report, output, isRESP3 in
            output.writeFields(report.master ?? [], isRESP3: isRESP3)
        }
    }

    private func list(
        isForClient: Bool = true,
        _ entries: @escaping @Sendable (SentinelReport) -> [SentinelReport.Fields]
    ) {
        answer(isForClient: isForClient) { report, output, isRESP3 in
            let all = entries(report)
            output.writeArrayHead(all.count)
            for fields in all { output.writeFields(fields, isRESP3: isRESP3) }
        }
    }

    private func checkQuorum() {
        answer(isForClient: false, vacancyCode: "NOQUORUM") { report, output, _ in
            let count = report.picture.members.count { $0.isHeard }
            output.writeString("+OK \(count) usable Sentinels. Quorum and failover authorization can be reached\r\n")
        }
    }

    func role() {
        reply { output, _ in
            output.writeArrayHead(2)
            output.writeBulk("sentinel")
            output.writeArrayHead(1)
            output.writeBulk(sentinel.masterName)
        }
    }

    func showInfo(_ arguments: Arguments) {
        let asked = Set((1..<arguments.count).map { arguments.text($0).lowercased() })
        answer(isForClient: false) { report, output, isRESP3 in
            let now = shared.settings.now()
            let server: SentinelReport.Fields = [
                ("redis_version", redisVersion), ("redis_mode", "sentinel"), ("server_name", "kvnode"),
                ("kvnode_version", shared.settings.softwareVersion), ("tcp_port", info.localPort),
                ("run_id", report.runID(of: report.node)), ("node_id", report.node.description),
                ("uptime_in_seconds", String((now - min(now, shared.startedAt)) / 1_000)),
            ]
            let clients: SentinelReport.Fields = [
                ("connected_clients", String(shared.clientCount)),
                ("maxclients", String(shared.connectionsMax.load(ordering: .relaxed))),
            ]
            var parts: [String] = []
            for (title, lines) in [("Server", server), ("Clients", clients), ("Sentinel", report.infoLines)]
            where InfoWriter.showsKeyspace(asked) || asked.contains(title.lowercased()) {
                parts.append("# \(title)\r\n" + lines.map { "\($0.name):\($0.value)\r\n" }.joined())
            }
            output.writeText(parts.joined(separator: "\r\n"), isRESP3: isRESP3)
        }
    }
}
