extension CollectionCommand {
    /// The description of one command; CollectionCommandTable.swift has all rows.
    package struct Row: Sendable {
        package let command: CollectionCommand
        /// The command's name in lower case; a subcommand's name has the form `container|subcommand`.
        package let name: String
        /// A subcommand's arguments, as HELP shows them.
        package let usage: String
        /// The text in COMMAND DOCS; nil for an internal command, which Redis clients cannot call directly.
        package let summary: String?
        fileprivate(set) var traits: Traits

        /// Creates the command-table row for one command.
        ///
        /// By default, the name is that of the command's enum case, and the type comes from the row's `Group`.
        init(
            _ command: CollectionCommand,
            _ arity: Int8,
            _ effect: Effect,
            _ flags: Flags,
            keys: KeyLayout = .first,
            reach: Reach = .nothing,
            event: KeyEvent? = nil,
            type: ValueType? = nil,
            name: String? = nil,
            usage: String = "",
            _ summary: String?
        ) {
            self.command = command
            self.name = name ?? "\(command)"
            self.usage = usage
            self.summary = summary
            traits = Traits(
                reach: reach,
                arity: arity,
                effect: effect,
                flags: flags,
                keys: keys,
                event: event,
                type: type
            )
        }
    }

    /// The rows of one of Redis's command groups.
    package struct Group: Sendable {
        package let rows: [Row]

        init(type: ValueType? = nil, _ rows: [Row]) {
            self.rows = rows.map { row in
                var row = row
                row.traits.type = row.traits.type ?? type
                return row
            }
        }
    }

    /// The part of a row that hot paths read; copying it needs no reference counting.
    struct Traits {
        let reach: Reach
        let arity: Int8
        let effect: Effect
        let flags: Flags
        let keys: KeyLayout
        let event: KeyEvent?
        var type: ValueType?
    }

    /// How a command changes its keys.
    enum Effect {
        case read
        case write
        /// Only removes elements.
        case remove
        /// Overwrites the first key with a result that is computed from the other keys.
        case store
        /// Merges the other keys into the first key.
        case merge
    }

    /// Each flag is explained at the property that reads it, in CollectionCommand+Traits.swift.
    struct Flags: OptionSet {
        let rawValue: UInt8

        static let quick = Flags(rawValue: 1 << 0)
        static let revealsContent = Flags(rawValue: 1 << 1)
        static let namesMoments = Flags(rawValue: 1 << 2)
        static let needsSeed = Flags(rawValue: 1 << 3)
        static let changesBitmap = Flags(rawValue: 1 << 4)
        static let joinsSeries = Flags(rawValue: 1 << 5)
    }

    /// Which arguments are keys.
    package enum KeyLayout: Sendable {
        case first
        case firstTwo
        case all
        /// The arguments are a count, followed by that many keys.
        case counted
        /// The arguments are a destination key, a count, and then that many source keys.
        case firstAndCounted
        /// All arguments except the first are keys.
        case allButFirst
        /// The keys are the first argument and the argument after STORE.
        case sort
        /// The keys are the first argument and the argument after STORE or STOREDIST.
        case radius
        /// The keys are the first half of the arguments after STREAMS.
        case streams
    }

    /// Which arguments limit the number of stored elements that a command returns or copies.
    enum Reach: Equatable {
        case nothing
        case one
        /// The command returns one element for each argument after the key.
        case named
        /// The argument after the key gives the maximum number of elements, which defaults to 1.
        case countAfterKey
        /// A trailing `COUNT n` option gives the maximum number of elements; without the option, the given default
        /// applies.
        case countOption(default: Int)
        /// The number of elements is limited by a start and an end rank, or by `LIMIT offset count`.
        case range
        /// The options of XREAD give the maximum number of entries.
        case streams
        /// The command loads the whole string of its first key.
        case string
        case all
    }
}
