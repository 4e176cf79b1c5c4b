import KVScript

// EVAL, EVALSHA and their read-only forms; SCRIPT.

extension RESPConnection {
    /// EVAL: script, count, keys, arguments.
    func evaluate(_ arguments: Arguments, isReadOnly: Bool) throws(RESPError) {
        let keyCount = try scriptKeyCount(arguments)
        let source = [UInt8](arguments[1])
        let digest = ScriptCache.digest(source)
        try start(try compile(source, digest), digest, arguments, keyCount, isReadOnly)
    }

    /// EVALSHA: digest, count, keys, arguments.
    func evaluateKnown(_ arguments: Arguments, isReadOnly: Bool) throws(RESPError) {
        let keyCount = try scriptKeyCount(arguments)
        let digest = arguments.text(1).lowercased()
        guard let script = shared.scripts.find(digest) else {
            throw .line("NOSCRIPT No matching script. Please use EVAL.")
        }
        try start(script, digest, arguments, keyCount, isReadOnly)
    }

    /// How many of the arguments from the third on are keys.
    func scriptKeyCount(_ arguments: Arguments) throws(RESPError) -> Int {
        let count = try arguments.integer(2)
        guard count <= arguments.count - 3 else {
            throw .line("ERR Number of keys can't be greater than number of args")
        }
        guard count >= 0 else { throw .line("ERR Number of keys can't be negative") }
        return Int(count)
    }

    private func compile(_ source: [UInt8], _ digest: String) throws(RESPError) -> Script {
        guard source.count <= ScriptCache.scriptBytesMax else {
            throw .line("ERR a script has at most \(ScriptCache.scriptBytesMax) bytes")
        }
        let header = try ScriptHeader(source)
        do throws(ScriptSyntaxError) {
            return try shared.scripts.add(header, digest)
        } catch {
            throw .line("ERR Error compiling script (new function): \(error.message)")
        }
    }

    private func start(
        _ script: Script,
        _ digest: String,
        _ arguments: Arguments,
        _ keyCount: Int,
        _ isReadOnly: Bool
    ) throws(RESPError) {
        guard !script.refusesCluster || !shared.settings.isRedirecting else {
            throw .line("ERR Can not run script on cluster, 'no-cluster' flag is set.")
        }
        var keys: [[UInt8]] = []
        for place in 3..<(3 + keyCount) { keys.append([UInt8](try key(arguments, place))) }
        let order = ScriptCall.Order(
            script: script,
            digest: digest,
            keys: keys,
            arguments: (3 + keyCount..<arguments.count).map { [UInt8](arguments[$0]) },
            isReadOnly: isReadOnly || script.isReadOnly
        )
        let call = ScriptCall(order, self, expectCustom(.write))
        isScripting = true
        // Not inside this command: it has to be taken first.
        loop.eventLoop.execute { call.begin() }
    }

    /// SCRIPT LOAD | EXISTS | FLUSH | KILL.
    func script(_ arguments: Arguments) throws(RESPError) {
        if isHelp(arguments, of: "script") { return }
        if arguments.matches(1, "LOAD") {
            let source = [UInt8](arguments[2])
            let digest = ScriptCache.digest(source)
            _ = try compile(source, digest)
            reply { output, _ in output.writeBulk(digest) }
        } else if arguments.matches(1, "EXISTS") {
            let known = (2..<arguments.count).map { shared.scripts.find(arguments.text($0).lowercased()) != nil }
            reply { output, _ in
                output.writeArrayHead(known.count)
                for isKnown in known { output.writeNumber(isKnown ? 1 : 0) }
            }
        } else if arguments.matches(1, "FLUSH") {
            let isKnown = arguments.count == 2 || arguments.matches(2, "SYNC") || arguments.matches(2, "ASYNC")
            guard isKnown, arguments.count <= 3 else { throw .line("ERR SCRIPT FLUSH only support SYNC|ASYNC option") }
            // They are everybody's.
            guard shared.authenticator?.control.isRequired != true || service.isAdministrator else {
                throw .line("NOPERM only administrators may run this command")
            }
            shared.scripts.removeAll()
            replyOK()
        } else {
            // KILL.
            throw .line("NOTBUSY No scripts in execution right now.")
        }
    }
}
