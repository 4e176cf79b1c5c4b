import KVBase

/// A place in a configuration file, counted from 1 as editors do.
package struct SourcePosition: Hashable, Comparable, Sendable {
    /// The line, counted from 1.
    package let line: Int
    /// The column in characters, counted from 1.
    package let column: Int

    package init(line: Int, column: Int) {
        self.line = line
        self.column = column
    }

    package static func < (a: Self, b: Self) -> Bool { (a.line, a.column) < (b.line, b.column) }
}

package enum Origin: Hashable, Sendable, CustomStringConvertible {
    case byDefault
    /// A configuration file, with the position of the value.
    case file(String, SourcePosition)
    case environment(String)
    /// A `--set` flag for the given path.
    case flag(String)
    /// Stored for the whole cluster.
    case cluster
    /// Set by an administrator at run time.
    case live

    /// The wording used by `--print-config` and in error messages.
    package var description: String {
        switch self {
        case .byDefault: "default"
        case .file(let name, let position): "\(name):\(position.line):\(position.column)"
        case .environment(let name): "environment \(name)"
        case .flag(let path): "flag --set \(path)"
        case .cluster: "stored in the cluster"
        case .live: "changed while running"
        }
    }
}

package struct ConfigurationProblem: Hashable, Sendable, CustomStringConvertible {
    package let origin: Origin
    /// One line with the mistake, the expected value and, if there is one, the nearest valid name.
    package let message: String

    /// `file:line:column: message`.
    package var description: String { "\(origin): \(message)" }
}

/// An error that lists all the problems found in a configuration.
package struct ConfigurationError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The problems, never empty.
    ///
    /// Problems in the file come first, followed by problems in the environment and in the flags.
    package let problems: [ConfigurationProblem]

    /// Lists the problems, one per line.
    package var description: String { problems.map(\.description).joined(separator: "\n") }
}

/// Quotes user input for an error message, truncated and on one line.
func quoted(_ text: String) -> String {
    var shown = ""
    for scalar in text.unicodeScalars.prefix(60) {
        shown += scalar.value < 32 || scalar == "\"" || scalar == "\\" ? scalar.escaped(asASCII: false) : String(scalar)
    }
    return "\"\(EscapedText.line(shown))\(text.unicodeScalars.count > 60 ? "…" : "")\""
}
