import KVAccess
import KVAdminModel
import KVBase
import KVRequests
import KVService
import Logging
import NIOCore
import Synchronization

struct ConfigCommands: CommandHandlers {
    let session: RedisSession

    private static let keyspaceSetting = "notify-keyspace-events"

    private static let trackingSetting = "tracking-table-max-keys"

    /// Sends OK once the new limits have taken effect and cluster-wide settings have reached the other nodes.
    private func finishWhenMeasured(_ sequence: UInt64) {
        shared.service.status { status in
            shared.oversight.dataLimit.measure(status)
            shared.oversight.replicas.measure(status)
            shared.messages.hub.whenSettled {
                loop.eventLoop.execute { session.replies.answer(sequence) { $0.writeSimple("OK") } }
            }
        }
    }

    /// Changes the cluster's eviction rules; the command's other `changes` take effect only if that succeeds.
    private func changeRules(_ settings: EvictionSettings, then changes: [() -> Void]) throws(RESPError) {
        guard let eviction = shared.service.eviction else { throw .own("ERR this server cannot evict keys") }
        guard !session.destination.isCapturing else {
            throw .own("ERR eviction rules cannot be changed inside MULTI or a script; send CONFIG SET by itself")
        }
        let (sequence, limit) = (session.pipeline.expectCustom(), shared.oversight.dataLimit)
        let (changes, nodeBytesMax) = (NIOLoopBound(changes, eventLoop: loop.eventLoop), limit.nodeBytesMax)
        let finish: @Sendable (_ failure: String?) -> Void = { failure in
            loop.eventLoop.execute {
                if let failure {
                    let line = "ERR CONFIG SET failed to change the cluster's eviction rules - \(failure)"
                    return session.replies.answer(sequence, .failed) { $0.writeError(line) }
                }
                for change in changes.value { change() }
                for scope in settings.scopes {
                    shared.logger.notice("\(EvictionSettings.description(of: scope, limit.eviction.rules))")
                }
                finishWhenMeasured(sequence)
            }
        }
        let order: @Sendable (_ refusal: String?) -> Void = { refusal in
            guard refusal == nil else { return finish(refusal) }
            eviction.changeRules {
                settings.apply(to: &$0, nodeBytesMax: nodeBytesMax)
            } completion: {
                finish($0?.message)
            }
        }
        guard let inherited = settings.inheritedLimit(limit.eviction, nodeBytesMax: nodeBytesMax),
            let usage = shared.service.usage
        else { return order(nil) }
        shared.service.status { status in
            let check = InheritedLimitCheck(
                storedBytes: status.storage.dataBytes,
                usage: usage,
                proceed: { turn in loop.eventLoop.execute { if !session.isClosed { turn() } } },
                completion: order
            )
            check.start(inherited, eviction)
        }
    }

    private var messageSettings: [(String, String)] {
        [
            (Self.keyspaceSetting, shared.messages.hub.keyspaceFlags.description),
            (Self.trackingSetting, String(shared.messages.tracking.current.keysMax)),
        ]
    }

    /// Validates a value of `notify-keyspace-events`, and returns a closure that applies it to all nodes.
    private func keyspaceChange(to value: String) throws(RESPError) -> () -> Void {
        guard let flags = KeyspaceFlags(letters: value) else {
            throw .own(
                "ERR CONFIG SET failed (possibly related to argument '\(Self.keyspaceSetting)')"
                    + " - Invalid event class character. Use 'A\(KeyspaceFlags.letters)'."
            )
        }
        return { [shared] in shared.messages.hub.setKeyspaceFlags(flags, now: shared.settings.now()) }
    }

    /// Returns a closure that sets `tracking-table-max-keys`; with 0, only the limit on bytes applies.
    private func trackingChange(to keysMax: Int64) -> () -> Void {
        { [center = shared.messages] in
            center.tracking.change { $0.keysMax = Int(keysMax) }
            center.trimTrackedKeys()
        }
    }

    func config(_ arguments: Arguments) throws(RESPError) {
        if isHelp(arguments) { return }
        guard arguments.matches(1, "GET") else {
            if arguments.matches(1, "RESETSTAT") {
                shared.resetStatistics()
                return replyOK()
            }
            if arguments.matches(1, "SET") { return try setConfiguration(arguments) }
            throw .own(
                "ERR CONFIG REWRITE is not supported; use 'kvctl config set --persist', or edit the configuration file"
            )
        }
        let values = configuration(asked: (2..<arguments.count).map { arguments.text($0).lowercased() })
        let patterns = try (2..<arguments.count).map { (index) throws(RESPError) in
            try GlobPattern(argument: Array(arguments.text(index).lowercased().utf8))
        }
        let found = values.filter { row in patterns.contains { $0.matches(Array(row.0.utf8)) } }
        reply { output, isRESP3 in output.writeFields(found, isRESP3: isRESP3) }
    }

    /// The settings that CONFIG GET reports.
    ///
    /// `appendfsync` is `always`, because every write is on a majority's disks before it is acknowledged.
    func configuration(asked: [String] = []) -> [(String, String)] {
        let limit = shared.oversight.dataLimit
        let limits = EvictionSettings.values(limit.eviction.rules, nodeBytesMax: limit.nodeBytesMax, asked: asked)
        let master = session.role.replication(in: shared.clusterMap).replicaOf
        let own: [(String, String)] = [
            ("appendfsync", "always"), ("appendonly", "yes"), ("bind", info.localHost),
            ("cluster-enabled", session.role == .cluster ? "yes" : "no"), ("daemonize", "no"),
            ("cluster-require-full-coverage", "no"),
            ("databases", String(session.role.databases.count)),
            ("maxclients", String(shared.connectionsMax.load(ordering: .relaxed))),
            (ClientMemoryLimit.setting, shared.oversight.clientMemory.text),
            (ReplicaMinimum.setting, String(shared.oversight.replicas.count)),
            ("maxmemory-samples", "5"),
            ("port", info.localPort), ("replicaof", master), ("slaveof", master),
            ("proto-max-bulk-len", String(shared.limits.stringBytesMax)), ("save", ""),
            ("slowlog-log-slower-than", String(shared.slowLog.thresholdMicroseconds)),
            ("slowlog-max-len", String(shared.slowLog.lengthMax)),
            ("tcp-keepalive", String(shared.settings.keepAliveDelay.components.seconds)),
            ("timeout", String(shared.current(\.idleTimeout).components.seconds)),
        ]
        return own + limits + shared.packing.values + messageSettings + shared.oversight.busy.settingValues
    }

    /// CONFIG SET: changes settings of this node until it restarts, or the cluster's eviction rules.
    ///
    /// A fixed setting accepts only its current value.
    private func setConfiguration(_ arguments: Arguments) throws(RESPError) {
        guard arguments.count % 2 == 0 else { throw .syntax }
        var changes: [() -> Void] = []
        var named: Set<String> = []
        var limits = EvictionSettings()
        for word in stride(from: 2, to: arguments.count, by: 2).map(arguments.text)
        where !named.insert(word.lowercased()).inserted {
            throw .own("ERR CONFIG SET failed (possibly related to argument '\(word)') - duplicate parameter")
        }
        let present = Dictionary(configuration()) { first, _ in first }
        for index in stride(from: 2, to: arguments.count, by: 2) {
            let (name, value) = (arguments.text(index).lowercased(), arguments.text(index + 1))
            if try limits.take(name, value) { continue }
            let (slowLog, connectionsMax) = (shared.slowLog, shared.connectionsMaxChange)
            switch name {
            case "slowlog-log-slower-than":
                changes.append({ [number = try number(value, -1...Int64.max, name)] in
                    slowLog.thresholdMicroseconds = number
                })
            case "slowlog-max-len":
                changes.append({ [number = try number(value, 0...Int64(SlowLog.lengthLimit), name)] in
                    slowLog.lengthMax = Int(number)
                })
            case "maxclients":
                changes.append({ [number = try number(value, 1...Int64(shared.current(\.connectionsMax)), name)] in
                    connectionsMax(Int(number))
                })
            case ClientMemoryLimit.setting:
                changes.append({ [shared, limit = try ClientMemoryLimit.Value(value)] in
                    shared.oversight.clientMemory.set(limit)
                })
            case ReplicaMinimum.setting:
                changes.append({ [shared, loop, number = try number(value, 0...Int64(Int32.max), name)] in
                    shared.oversight.replicas.set(Int(number), for: shared, on: loop.eventLoop)
                })
            case _ where BusyScripts.settings.contains(name):
                changes.append({ [shared, number = try number(value, 0...Int64.max, name)] in
                    shared.oversight.busy.setThreshold(milliseconds: number)
                })
            case Self.keyspaceSetting: changes.append(try keyspaceChange(to: value))
            case Self.trackingSetting: changes.append(trackingChange(to: try number(value, 0...Int64.max, name)))
            // Accept and ignore this setting, because RESTORE always validates its payload.
            case "sanitize-dump-payload" where ["yes", "no", "clients"].contains(value): break
            case _ where PackingLimits.isSetting(name):
                changes.append({
                    [packing = shared.packing, number = try number(value, Int64(Int32.min)...Int64.max, name)] in
                    packing.set(name, to: number)
                })
            case "requirepass":
                throw .own(
                    "ERR CONFIG SET 'requirepass' is not supported; use ACL SETUSER default resetpass >PASSWORD"
                )
            default:
                guard let fixed = present[name] else {
                    throw .own("ERR Unknown option or number of arguments for CONFIG SET - '\(name)'")
                }
                guard fixed == value else {
                    throw .own("ERR CONFIG SET '\(name)' - the setting is immutable, and stays '\(fixed)'")
                }
            }
        }
        let rules = shared.oversight.dataLimit.eviction.rules
        if let bytes = limits.nodeBytesMax(replacing: rules) {
            changes.append { [shared, loop] in shared.oversight.dataLimit.set(bytes, for: shared, on: loop.eventLoop) }
        }
        let mayBeOutdated =
            !session.destination.isCapturing
        if limits.concernsCluster(rules, mayBeOutdated: mayBeOutdated) { return try changeRules(limits, then: changes) }
        for change in changes { change() }
        if named.contains(EvictionSettings.limitName) || named.contains(ReplicaMinimum.setting) {
            return session.destination.replyAfterWaiting(
                { output, _ in output.writeSimple("OK") },
                wait: { finishWhenMeasured(session.pipeline.expectCustom()) }
            )
        }
        guard named.contains(Self.keyspaceSetting) else { return replyOK() }
        session.subscriber.replyWhenSettled { output, _ in output.writeSimple("OK") }
    }

    private func number(_ text: String, _ bounds: ClosedRange<Int64>, _ name: String) throws(RESPError) -> Int64 {
        guard let number = Int64(text), bounds.contains(number) else {
            throw .own(
                "ERR CONFIG SET '\(name)' - the value must be between \(bounds.lowerBound) and \(bounds.upperBound)"
            )
        }
        return number
    }
}
