import KVAccess
import KVRequests
import NIOCore

// CLIENT TRACKING, CACHING, GETREDIR and TRACKINGINFO, and the keys that a tracking client's commands read and write.

extension RESPConnection {
    /// Runs a subcommand of CLIENT that is about tracking.
    /// - Returns: false if it is another subcommand.
    func runTrackingSubcommand(_ arguments: Arguments) throws(RESPError) -> Bool {
        if arguments.matches(1, "TRACKING") {
            try setTracking(arguments)
        } else if arguments.matches(1, "CACHING") {
            try setCaching(arguments)
        } else if arguments.matches(1, "GETREDIR") {
            reply { [redirect = listening?.tracker?.redirect ?? -1] output, _ in output.writeNumber(redirect) }
        } else if arguments.matches(1, "TRACKINGINFO") {
            describeTracking()
        } else {
            return false
        }
        return true
    }

    private func setTracking(_ arguments: Arguments) throws(RESPError) {
        var options = try TrackingOptions(arguments, keyBytesMax: shared.limits.keyBytesMax)
        if let id = options.redirect { try checkRedirect(to: id) }
        guard arguments.matches(2, "ON") else {
            guard arguments.matches(2, "OFF") else { throw .syntax }
            stopTracking()
            return replyOK()
        }
        if closeIfCutOff() { throw .line(ServiceError.cutOff.respLine) }
        guard !shared.messages.hub.hasOlderPeer else {
            throw .line("ERR a node runs an older version that does not report changes; finish the upgrade first")
        }
        let listening = startListening()
        let before = listening.tracker?.options
        try options.follow(before)
        let tracker = listening.tracker ?? Tracker(self, options)
        if listening.tracker == nil {
            // The client must not hear of earlier changes.
            station.drain()
            do { try station.tracked.add(tracker) } catch { throw .line(error.respLine) }
        }
        (tracker.options, tracker.isRedirectBroken, listening.tracker) = (options, false, tracker)
        shared.messages.tracking.change { $0.prefixes += options.prefixes.count - (before?.prefixes.count ?? 0) }
        noteListening()
        if capture != nil {
            // The transaction cannot wait until the leaders know, so its reads are invalidated once they do.
            shared.messages.hub.whenSettled { [hub = shared.messages.hub] in hub.invalidateAll() }
        }
        replyWhenSettled(holdingCommands: true) { output, _ in output.writeSimple("OK") }
    }

    /// A client may not send pushes to another user's connection.
    private func checkRedirect(to id: UInt64) throws(RESPError) {
        guard let target = shared.connection(id), service.isAdministrator || target.service.name == service.name else {
            throw .line("ERR The client ID you want redirect to does not exist")
        }
    }

    func stopTracking() {
        guard let tracker = listening?.tracker else { return }
        listening?.tracker = nil
        station.tracked.remove(tracker)
        shared.messages.tracking.change { $0.prefixes -= tracker.options.prefixes.count }
        noteListening()
    }

    private func setCaching(_ arguments: Arguments) throws(RESPError) {
        guard let tracker = listening?.tracker else {
            throw .line(
                "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled"
            )
        }
        let isYes = arguments.matches(2, "YES")
        guard isYes || arguments.matches(2, "NO") else { throw .syntax }
        guard isYes ? tracker.options.isOptIn : tracker.options.isOptOut else {
            let (answer, mode) = isYes ? ("YES", "OPTIN") : ("NO", "OPTOUT")
            throw .line("ERR CLIENT CACHING \(answer) is only valid when tracking is enabled in \(mode) mode.")
        }
        tracker.hasException = true
        replyOK()
    }

    private func describeTracking() {
        let tracker = listening?.tracker
        reply { output, isRESP3 in
            let words = tracker?.words ?? ["off"]
            output.writeMapHead(3, isRESP3: isRESP3)
            output.writeBulk("flags")
            output.writeSetHead(words.count, isRESP3: isRESP3)
            for word in words { output.writeBulk(word) }
            output.writeBulk("redirect")
            output.writeNumber(tracker?.redirect ?? -1)
            output.writeBulk("prefixes")
            output.writeBulks(tracker?.options.prefixes ?? [])
        }
    }

    // MARK: Reads and writes

    /// Remembers the keys that a command reads, before it is sent; for EXEC, those of the queued commands.
    func trackReads(_ index: Int, _ arguments: Arguments) {
        guard let tracker = listening?.tracker else { return }
        if pending.isEmpty { tracker.ownWrites.confirm() }
        tracker.scriptMark = nil
        let remembers = tracker.remembersReads
        let flags = shared.table.entries[index].flags
        let isExec = flags.isSuperset(of: [.transaction, .write])
        // As in Redis, CLIENT CACHING lasts through a transaction and through other subcommands of CLIENT.
        if !flags.contains(.transaction) || isExec, shared.table.commands[index].name != "client" {
            tracker.hasException = false
        }
        guard remembers else { return }
        guard isExec else { return remember(index, arguments, for: tracker) }
        for queued in queue?.commands ?? [] { queued.withArguments { remember(queued.index, $0, for: tracker) } }
    }

    private func remember(_ index: Int, _ arguments: Arguments, for tracker: Tracker) {
        guard !shared.table.entries[index].flags.contains(.script) else {
            (tracker.scriptMark, tracker.mayHaveCached) = (station.tracked.recent.mark(), true)
            return
        }
        for key in keysRead(by: index, arguments) where key.withUnsafeBytes(isTrackable) {
            station.tracked.remember(key, for: tracker)
        }
    }

    /// For NOLOOP, notes the events that a command will cause, after its handler has accepted it.
    func trackWrites(_ index: Int, _ arguments: Arguments) {
        guard let tracker = listening?.tracker, tracker.options.skipsOwnWrites else { return }
        let command = shared.table.commands[index]
        let count = OwnWrites.eventCount(of: command.name, arguments)
        guard count > 0, let positions = try? keyIndices(command, arguments) else { return }
        for key in Set(positions.map { Array(arguments[$0]) }) {
            station.tracked.expect(count, for: key, from: tracker)
        }
    }
}
