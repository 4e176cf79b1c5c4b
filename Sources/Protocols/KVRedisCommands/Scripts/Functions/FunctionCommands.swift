import KVAccess
import KVRedisFormat
import KVRequests
import NIOCore
import Synchronization

/// The handlers of FCALL and FUNCTION.
struct FunctionCommands: CommandHandlers {
    let session: RedisSession

    private func parseCall(_ arguments: Arguments, isReadOnly: Bool) throws(RESPError) -> (String, ScriptInput) {
        guard (try? arguments.integer(2)) != nil else { throw .own("ERR Bad number of keys provided") }
        return (arguments.text(1), try session.scripts.scriptInput(arguments, isReadOnly: isReadOnly))
    }

    private func order(_ name: String, _ input: ScriptInput, in known: KnownCatalog) throws(RESPError) -> ScriptOrder {
        let (script, function) = try known.intact().find(name)
        return try session.scripts.order(script, function: function, input)
    }

    /// Runs a queued FCALL during EXEC; the function catalog was already refreshed when the command was queued.
    func callInTransaction(_ arguments: Arguments, isReadOnly: Bool) throws(RESPError) {
        let (name, input) = try parseCall(arguments, isReadOnly: isReadOnly)
        try session.scripts.addToTransaction(try order(name, input, in: shared.functions.withLock { $0 }))
    }

    /// Handles `FCALL function numkeys [key ...] [arg ...]`.
    func callFunction(_ arguments: Arguments, isReadOnly: Bool) throws(RESPError) {
        let (name, input) = try parseCall(arguments, isReadOnly: isReadOnly)
        if let known = session.sequencer.currentCatalog {
            return session.scripts.start(try order(name, input, in: known))
        }
        let (command, receivedBytes) = (session.scripts.startUnresolved(input), session.reader.receivedBytes)
        session.catalog.readCatalog { result in
            session.scripts.resolve(command) { () throws(RESPError) in
                let known = try result.get()
                session.sequencer.keep(known, readAfter: receivedBytes)
                return try order(name, input, in: known)
            }
        }
    }

    func manageFunctions(_ arguments: Arguments) throws(RESPError) {
        if isHelp(arguments) { return }
        switch arguments.text(1).lowercased() {
        case "load": try loadLibrary(arguments)
        case "delete": try deleteLibrary(arguments.text(2))
        case "flush": try flushLibraries(arguments)
        case "restore": try restoreLibraries(arguments)
        case "list": try listLibraries(arguments)
        case "dump":
            showCatalog { catalog, output, _ in
                FunctionPayload(catalog.libraries.map(\.script.source)).encoded().withUnsafeBytes {
                    output.writeBulk($0)
                }
            }
        case "stats":
            let running = try BusyCommands(session: session).runningFunction()
            showCatalog { catalog, output, isRESP3 in output.writeStatistics(running, catalog, isRESP3: isRESP3) }
        default: try BusyCommands(session: session).killScript(isFunction: true)
        }
    }

    /// Redis Cluster clients send each change to every master, so a repeated change must not fail.
    private var acceptsRepeatedChanges: Bool { shared.settings.isRedirecting }

    /// Authorizes and audits a change to the function libraries.
    ///
    /// Only administrators, and users whose ACL rules allow it, may change the libraries, because all users share them.
    private func permitChange(_ subcommand: String, _ subject: String = "") throws(RESPError) {
        guard service.mayAdminister else { throw .own("NOPERM only administrators may change libraries") }
        if session.admission.lacksReplicas { throw ReplicaMinimum.refusal }
        session.auditor.audit(action: "FUNCTION \(subcommand)", subject: subject)
    }

    /// Changes the catalog, and then answers with `name`, or with OK if there is none.
    private func replyAfterChange(
        name: String? = nil,
        cleanUp: (@Sendable (_ replaced: FunctionCatalog) -> Void)? = nil,
        _ change: @escaping @Sendable (KnownCatalog) throws(RESPError) -> FunctionCatalog
    ) {
        let sequence = session.pipeline.expectCustom()
        session.catalog.changeCatalog(change) { result in
            if case .failure(let error) = result {
                session.writeGuard.noteFailure(ofCode: sequence, error)
                return session.replies.answer(sequence, .failed) { $0.writeError(error.text) }
            }
            if case .success(let replaced) = result { cleanUp?(replaced) }
            session.replies.answer(sequence) { output in
                if let name { output.writeBulk(name) } else { output.writeSimple("OK") }
            }
        }
    }

    /// FUNCTION LOAD [REPLACE] source.
    private func loadLibrary(_ arguments: Arguments) throws(RESPError) {
        for index in 2..<(arguments.count - 1) where !arguments.matches(index, "REPLACE") {
            throw .own("ERR Unknown option given: \(arguments.shown(index, bytesMax: 128))")
        }
        // Write the first line of the source to the audit log, because that line contains the library's name.
        try permitChange("LOAD", String(arguments.shown(arguments.count - 1, bytesMax: 128).prefix { !$0.isNewline }))
        if session.admission.isOverDataLimit { throw session.admission.dataLimitRefusal() }
        let library = try FunctionLibrary(Array(arguments[arguments.count - 1]), shared.scripts.functionEngine)
        let (replaces, acceptsRepeat) = (arguments.count > 3, acceptsRepeatedChanges)
        replyAfterChange(name: library.name) { known throws(RESPError) in
            var catalog = try known.intact()
            if let present = catalog.library(library.name) {
                if present == library, replaces || acceptsRepeat { return catalog }
                guard replaces else { throw .own("ERR Library '\(library.name)' already exists") }
                catalog.remove(library.name)
            }
            try catalog.add(library)
            return catalog
        }
    }

    private func deleteLibrary(_ name: String) throws(RESPError) {
        try permitChange("DELETE", name)
        replyAfterChange { [acceptsRepeat = acceptsRepeatedChanges] known throws(RESPError) in
            var catalog = try known.intact()
            guard acceptsRepeat || catalog.library(name) != nil else { throw .own("ERR Library not found") }
            catalog.remove(name)
            return catalog
        }
    }

    /// FUNCTION FLUSH [ASYNC|SYNC].
    private func flushLibraries(_ arguments: Arguments) throws(RESPError) {
        guard arguments.count <= 3 else { throw Self.tooManyArguments("flush") }
        guard arguments.count == 2 || arguments.matches(2, "SYNC") || arguments.matches(2, "ASYNC") else {
            throw .own("ERR FUNCTION FLUSH only supports SYNC|ASYNC option")
        }
        try permitChange("FLUSH")
        let isLazy = arguments.count == 3 && arguments.matches(2, "ASYNC")
        let free: @Sendable (FunctionCatalog) -> Void = { [shared] replaced in
            guard isLazy else { return shared.scripts.functionEngine.removeAll() }
            shared.oversight.lazyFreeing.free {
                shared.scripts.functionEngine.takeIdleStates() + replaced.libraries.map(\.script)
            }
        }
        replyAfterChange(cleanUp: free) { _ in FunctionCatalog() }
    }

    /// FUNCTION RESTORE payload [FLUSH|APPEND|REPLACE].
    private func restoreLibraries(_ arguments: Arguments) throws(RESPError) {
        guard arguments.count <= 4 else { throw Self.tooManyArguments("restore") }
        let policy = arguments.count == 4 ? arguments.shown(3, bytesMax: 16).lowercased() : "append"
        guard ["flush", "append", "replace"].contains(policy) else {
            throw .own("ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.")
        }
        try permitChange("RESTORE", policy)
        if session.admission.isOverDataLimit { throw session.admission.dataLimitRefusal() }
        let restored = try libraries(in: Array(arguments[2]))
        replyAfterChange { [acceptsRepeat = acceptsRepeatedChanges] known throws(RESPError) in
            var catalog = policy == "flush" ? FunctionCatalog() : try known.intact()
            for library in restored.libraries {
                guard let present = catalog.library(library.name) else { continue }
                guard policy == "replace" || (acceptsRepeat && present == library) else {
                    throw .own("ERR Library \(library.name) already exists")
                }
                catalog.remove(library.name)
            }
            for library in restored.libraries { try catalog.add(library) }
            return catalog
        }
    }

    private func libraries(in payload: [UInt8]) throws(RESPError) -> FunctionCatalog {
        let sources: [[UInt8]]
        do {
            sources = try FunctionPayload(decoding: payload, bytesMax: FunctionCatalog.bytesMax).sources
        } catch .wrongVersionOrChecksum {
            throw .own("ERR payload version or checksum are wrong")
        } catch .tooLarge {
            throw .line("ERR the payload has over \(FunctionCatalog.bytesMax) bytes of libraries; load fewer of them")
        } catch {
            throw .own("ERR the payload holds no libraries; pass the reply of FUNCTION DUMP")
        }
        var catalog = FunctionCatalog()
        for source in sources {
            let library = try FunctionLibrary(source, shared.scripts.functionEngine)
            guard catalog.library(library.name) == nil else {
                throw .own("ERR Library \(library.name) already exists")
            }
            try catalog.add(library)
        }
        return catalog
    }

    private static func tooManyArguments(_ subcommand: String) -> RESPError {
        .own("ERR unknown subcommand or wrong number of arguments for '\(subcommand)'. Try FUNCTION HELP.")
    }

    private func showCatalog(_ write: @escaping @Sendable (FunctionCatalog, inout ByteBuffer, Bool) -> Void) {
        let sequence = session.pipeline.expectCustom()
        session.catalog.readCatalog { [isRESP3] result in
            do throws(RESPError) {
                let catalog = try result.get().intact()
                session.replies.answer(sequence) { write(catalog, &$0, isRESP3) }
            } catch {
                session.replies.answer(sequence, .failed) { $0.writeError(error.text) }
            }
        }
    }

    /// FUNCTION LIST [LIBRARYNAME pattern] [WITHCODE].
    private func listLibraries(_ arguments: Arguments) throws(RESPError) {
        var (pattern, hasCode, index): (GlobPattern?, Bool, Int) = (nil, false, 2)
        while index < arguments.count {
            if !hasCode, arguments.matches(index, "WITHCODE") {
                hasCode = true
            } else if pattern == nil, arguments.matches(index, "LIBRARYNAME") {
                index += 1
                guard index < arguments.count else { throw .own("ERR library name argument was not given") }
                let text = Array(arguments.text(index).lowercased().utf8)
                do { pattern = try GlobPattern(text) } catch { throw RESPError(error) }
            } else {
                throw .own("ERR Unknown argument \(arguments.shown(index, bytesMax: 128))")
            }
            index += 1
        }
        showCatalog { [pattern, hasCode] catalog, output, isRESP3 in
            let libraries = catalog.libraries.filter { pattern?.matches(Array($0.name.lowercased().utf8)) ?? true }
            output.writeArrayHead(libraries.count)
            for library in libraries { output.write(library, withCode: hasCode, isRESP3: isRESP3) }
        }
    }
}

extension ByteBuffer {
    fileprivate mutating func write(_ library: FunctionLibrary, withCode hasCode: Bool, isRESP3: Bool) {
        writeMapHead(hasCode ? 4 : 3, isRESP3: isRESP3)
        for word in ["library_name", library.name, "engine", "LUA", "functions"] { writeBulk(word) }
        writeArrayHead(library.functions.count)
        for function in library.functions {
            writeMapHead(3, isRESP3: isRESP3)
            for word in ["name", function.name, "description"] { writeBulk(word) }
            function.description.withUnsafeBytes { $0.isEmpty ? writeNull(isRESP3: isRESP3) : writeBulk($0) }
            writeBulk("flags")
            writeSetHead(function.flags.names.count, isRESP3: isRESP3)
            for name in function.flags.names { writeString("+\(name)\r\n") }
        }
        guard hasCode else { return }
        writeBulk("library_code")
        library.script.source.withUnsafeBytes { writeBulk($0) }
    }

    fileprivate mutating func writeStatistics(_ running: RunningFunction?, _ catalog: FunctionCatalog, isRESP3: Bool) {
        writeMapHead(2, isRESP3: isRESP3)
        writeBulk("running_script")
        if let running {
            writeMapHead(3, isRESP3: isRESP3)
            for word in ["name", running.name, "command"] { writeBulk(word) }
            writeBulks(running.command)
            writeBulk("duration_ms")
            writeNumber(running.milliseconds)
        } else {
            writeNull(isRESP3: isRESP3)
        }
        for name in ["engines", "LUA"] {
            writeBulk(name)
            writeMapHead(name == "LUA" ? 2 : 1, isRESP3: isRESP3)
        }
        writeBulk("libraries_count")
        writeNumber(Int64(catalog.libraries.count))
        writeBulk("functions_count")
        writeNumber(Int64(catalog.functionCount))
    }
}
