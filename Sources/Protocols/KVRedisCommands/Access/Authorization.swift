import KVAccess
import KVBase
import KVRequests
import KVService
import Synchronization

/// Refuses the commands that the client's user may not run.
///
/// Every path that runs a command uses this check: the dispatcher, EXEC, KV.SESSION, scripts, and blocked commands
/// whose user changes. The keys of users with grants are checked later, by `ClientSession`.
struct Authorization: SessionPart {
    struct State {
        /// The generation of the user table from which the other fields were derived.
        ///
        /// Caching them avoids taking a lock for each command.
        fileprivate var generation: UInt64 = 0
        fileprivate var role = Role.locked
        fileprivate var permit: Permit?
    }

    fileprivate enum Role {
        case free, locked, grants, selectors
    }

    let session: RedisSession
    private var state: State {
        get { session.authorizationState }
        nonmutating _modify { yield &session.authorizationState }
    }

    /// Sets the client's user; nil makes it a client that has not logged in.
    func begin(as principal: Principal?) {
        service.begin(as: principal)
        state.generation = 0
    }

    @inline(__always)
    private var role: Role {
        guard session.control?.isChecking == true, let generation = session.control?.generation else { return .free }
        if session.authorizationState.generation != generation { renew(generation) }
        return session.authorizationState.role
    }

    @inline(never)
    private func renew(_ generation: UInt64) {
        switch service.standing {
        case .free: state = State(generation: generation, role: .free)
        case .locked: state = State(generation: generation, role: .locked)
        case .limited(let principal):
            // Selectors apply only to the store's commands. On a sentinel listener, any user may run any command.
            let permit = shared.settings.role != .sentinel ? principal.permit : nil
            state = State(generation: generation, role: permit == nil ? .grants : .selectors, permit: permit)
        }
    }

    /// Sends an error if the user may not run a newly arrived command, and returns whether the command was refused.
    @inline(__always)
    func refuses(_ index: Int, _ entry: CommandTable.Entry, _ arguments: Arguments) -> Bool {
        switch role {
        case .free: false
        case .grants: entry.flags.contains(.admin) && refuseAdministrative(index)
        case .locked: refusesBeforeLogin(index, entry)
        case .selectors: refusesBySelectors(index, entry, arguments)
        }
    }

    @inline(never)
    private func refuseAdministrative(_ index: Int) -> Bool {
        session.auditor.noteDenial(.command, of: index)
        session.dispatcher.reject(index, "NOPERM only administrators may run this command")
        return true
    }

    @inline(never)
    private func refusesBeforeLogin(_ index: Int, _ entry: CommandTable.Entry) -> Bool {
        // Start the login timeout here too, in case the client had logged in but its user has since been removed.
        session.login.startTimeout()
        guard !entry.flags.contains(.open) else { return false }
        session.dispatcher.reject(index, "NOAUTH Authentication required.")
        return true
    }

    @inline(never)
    private func refusesBySelectors(_ index: Int, _ entry: CommandTable.Entry, _ arguments: Arguments) -> Bool {
        // As in Redis, a malformed command gets its own error, which the dispatcher sends next.
        guard entry.accepts(argumentCount: arguments.count),
            !entry.flags.contains(.container) || shared.table.commands[index].hasSubcommand(for: arguments),
            let message = refusal(of: index, arguments, session.transaction.isOpen ? .multi : .toplevel)
        else { return false }
        session.dispatcher.rejectOrAbort(index, "NOPERM \(message)")
        return true
    }

    /// Why the user's selectors forbid a command; nil if they allow it, or if the user has none.
    @inline(__always)
    func denial(of index: Int, _ arguments: Arguments, in database: Database) -> Denial? {
        guard role == .selectors, let permit = state.permit else { return nil }
        return RuleCheck.shared.denial(of: index, arguments, in: database, by: permit)
    }

    /// Whether the user's rights may let a write change something; it sends and records nothing.
    func allowsWrite(_ index: Int, _ arguments: Arguments) -> Bool {
        switch role {
        case .free: return true
        case .locked: return false
        case .selectors: return denial(of: index, arguments, in: database) == nil
        case .grants:
            let command = shared.table.commands[index]
            guard command.accepts(argumentCount: arguments.count) else { return false }
            let keys = (try? command.keyIndices(in: arguments)) ?? []
            return keys.isEmpty || keys.contains { database.stored(arguments[$0]).withUnsafeBytes(service.mayWrite) }
        }
    }

    /// Like `denial`, but records it in ACL LOG, and returns the text for the client.
    ///
    /// Set `hasStoredKeys` if the key arguments already have their database's prefix.
    @inline(__always)
    func refusal(
        of index: Int,
        _ arguments: Arguments,
        _ context: DenialLog.Context,
        hasStoredKeys: Bool = false
    ) -> String? {
        guard let denial = denial(of: index, arguments, in: hasStoredKeys ? .first : database) else { return nil }
        return record(denial, of: index, arguments, context)
    }

    @inline(never)
    private func record(_ denial: Denial, of index: Int, _ arguments: Arguments, _ context: DenialLog.Context) -> String
    {
        shared.reject(.keyDenied)
        if context != .lua {
            // Record the command first. ACL LOG describes the client as CLIENT LIST does, and would otherwise show the
            // client's previous command.
            let part = arguments.count > 1 ? shared.table.commands[index].indexOfSubcommand(arguments[1]) : nil
            info.usage.command.store(CommandTable.Index(index), ordering: .relaxed)
            info.usage.part.store(UInt8(part ?? Int(UInt8.max)), ordering: .relaxed)
        }
        session.auditor.note(denial, context)
        return denial.message(for: service.name)
    }

    /// Throws if the user has lost the permission for a command since it was queued.
    func recheck(_ queue: CommandQueue) throws(RESPError) {
        guard role == .selectors else { return }
        for queued in queue.commands {
            var message: String?
            queued.withArguments { message = refusal(of: queued.index, $0, .multi) }
            if let message { throw .discarding(becauseOf: "NOPERM \(message)") }
        }
    }

    /// Ends the wait of a blocked command that the user may no longer run.
    func reviewBlockedCommand() {
        guard let command = session.blocking.blockedCommand else { return }
        command.withArguments { arguments in
            guard let message = refusal(of: command.index, arguments, .toplevel, hasStoredKeys: true) else { return }
            session.blocking.interrupt("NOPERM \(message)")
        }
    }
}

extension Command {
    /// Whether the subcommand, if any, exists and has the right number of arguments.
    fileprivate func hasSubcommand(for arguments: Arguments) -> Bool {
        subcommands.isEmpty || arguments.count == 1
            || subcommand(arguments[1])?.accepts(argumentCount: arguments.count) == true
    }
}
