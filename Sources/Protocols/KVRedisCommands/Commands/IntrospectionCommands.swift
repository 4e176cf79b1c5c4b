import KVRequests

/// The handlers of COMMAND, which describes the command table.
struct IntrospectionCommands: CommandHandlers {
    let session: RedisSession

    private func describe(_ all: [DescribedCommand?]) {
        reply { output, isRESP3 in
            output.writeArrayHead(all.count)
            for one in all {
                if let one { one.write(to: &output, isRESP3: isRESP3) } else { output.writeNull(isRESP3: isRESP3) }
            }
        }
    }

    /// Looks up the commands that are named in the arguments, such as `get` or `config|get`.
    private func namedCommands(_ arguments: Arguments) -> [DescribedCommand?] {
        (2..<arguments.count).map { argument in
            let bytes = arguments[argument]
            guard let bar = bytes.firstIndex(of: UInt8(ascii: "|")) else {
                return shared.table.find(bytes).map { .whole(shared.table.commands[$0]) }
            }
            guard let index = shared.table.find(UnsafeRawBufferPointer(rebasing: bytes[..<bar])) else { return nil }
            let command = shared.table.commands[index]
            return command.subcommand(UnsafeRawBufferPointer(rebasing: bytes[(bar + 1)...])).map { .part(command, $0) }
        }
    }

    /// COMMAND LIST [FILTERBY MODULE name | ACLCAT category | PATTERN glob].
    private func listCommands(_ arguments: Arguments) throws(RESPError) {
        var accepts: (DescribedCommand) -> Bool = { _ in true }
        if arguments.count > 2 {
            guard arguments.count == 5, arguments.matches(2, "FILTERBY") else { throw .syntax }
            let asked = arguments.text(4)
            if arguments.matches(3, "MODULE") {
                // There are no modules.
                accepts = { _ in false }
            } else if arguments.matches(3, "ACLCAT") {
                accepts = { $0.categories.contains(asked.lowercased()) }
            } else if arguments.matches(3, "PATTERN") {
                let pattern = try GlobPattern(argument: Array(asked.lowercased().utf8))
                accepts = { pattern.matches(Array($0.name.utf8)) }
            } else {
                throw .syntax
            }
        }
        let names = shared.table.described.filter(accepts).map(\.name)
        reply { output, _ in
            output.writeArrayHead(names.count)
            for name in names { output.writeBulk(name) }
        }
    }

    /// COMMAND GETKEYS and GETKEYSANDFLAGS; `arguments` starts with the name of the inspected command.
    private func commandKeys(_ arguments: Arguments, withFlags: Bool) throws(RESPError) {
        guard let index = shared.table.find(arguments[0]) else { throw .own("ERR Invalid command specified") }
        let command = shared.table.commands[index]
        let indices = try command.keyIndices(in: arguments)
        let uses = command.keys.uses(in: arguments)
        reply { output, isRESP3 in
            output.writeArrayHead(indices.count)
            for (number, argument) in indices.enumerated() {
                guard withFlags else {
                    output.writeBulk(arguments[argument])
                    continue
                }
                output.writeArrayHead(2)
                output.writeBulk(arguments[argument])
                output.writeWords(uses.isEmpty ? [] : uses[min(number, uses.count - 1)].flags, isRESP3: isRESP3)
            }
        }
    }

    func command(_ arguments: Arguments) throws(RESPError) {
        if isHelp(arguments) { return }
        let table = shared.table
        if arguments.count == 1 {
            describe(table.commands.map { .whole($0) })
        } else if arguments.matches(1, "LIST") {
            try listCommands(arguments)
        } else if arguments.matches(1, "GETKEYS") {
            try commandKeys(arguments.dropping(2), withFlags: false)
        } else if arguments.matches(1, "GETKEYSANDFLAGS") {
            try commandKeys(arguments.dropping(2), withFlags: true)
        } else if arguments.matches(1, "COUNT") {
            reply { output, _ in output.writeNumber(Int64(table.commands.count)) }
        } else if arguments.matches(1, "INFO") {
            describe(arguments.count == 2 ? table.commands.map { .whole($0) } : namedCommands(arguments))
        } else {
            // DOCS.
            let named =
                arguments.count == 2 ? table.commands.map { .whole($0) } : namedCommands(arguments).compactMap { $0 }
            reply { output, isRESP3 in
                output.writeMapHead(named.count, isRESP3: isRESP3)
                for one in named { one.writeDocumentation(to: &output, isRESP3: isRESP3) }
            }
        }
    }
}

extension CommandTable {
    /// All commands, each followed by its subcommands.
    var described: [DescribedCommand] {
        commands.flatMap { command in [.whole(command)] + command.subcommands.map { DescribedCommand.part(command, $0) }
        }
    }
}
