import KVService
import NIOCore

// COMMAND: what there is, for clients that look.

extension RESPConnection {
    func command(_ arguments: Arguments) throws(RESPError) {
        if isHelp(arguments, of: "command") { return }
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
            describe(arguments.count == 2 ? table.commands.map { .whole($0) } : found(arguments))
        } else {
            // DOCS.
            let named = arguments.count == 2 ? table.commands.map { .whole($0) } : found(arguments).compactMap { $0 }
            reply { output, isRESP3 in
                output.writeMapHead(named.count, isRESP3: isRESP3)
                for one in named { one.writeDocumentation(to: &output, isRESP3: isRESP3) }
            }
        }
    }

    private func describe(_ all: [DescribedCommand?]) {
        reply { output, isRESP3 in
            output.writeArrayHead(all.count)
            for one in all {
                if let one { one.write(to: &output, isRESP3: isRESP3) } else { output.writeNull(isRESP3: isRESP3) }
            }
        }
    }

    /// What the arguments behind the subcommand name, each like `get` or `config|get`.
    private func found(_ arguments: Arguments) -> [DescribedCommand?] {
        (2..<arguments.count).map { place in
            let bytes = arguments[place]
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
                let pattern = try GlobPattern(Array(asked.lowercased().utf8))
                accepts = { pattern.matches(Array($0.name.utf8)) }
            } else {
                throw .syntax
            }
        }
        let all = shared.table.commands.flatMap { command in
            [DescribedCommand.whole(command)] + command.subcommands.map { .part(command, $0) }
        }
        let names = all.filter(accepts).map(\.name)
        reply { output, _ in
            output.writeArrayHead(names.count)
            for name in names { output.writeBulk(name) }
        }
    }
}
