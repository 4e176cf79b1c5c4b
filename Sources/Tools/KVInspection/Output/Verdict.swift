package import KVStorage

package enum ToolExit: Int32, Sendable {
    /// Everything requested was read and is intact.
    case ok = 0
    /// A file could not be read or written.
    case inputOutput = 1
    case usage = 2
    /// Stored data is corrupt.
    case damage = 9
}

/// An error that stops a command before it can produce a `Verdict`.
package struct ToolFailure: Error, Equatable, Sendable, CustomStringConvertible {
    package let exit: ToolExit
    /// One line that names the failed operation and the remedy.
    package let description: String

    package init(_ exit: ToolExit, _ description: String) {
        self.exit = exit
        self.description = description
    }
}

/// The overall result of an inspection, which gives a tool's first line and its exit code.
package struct Verdict: Equatable, Sendable {
    package enum Kind: String, Sendable {
        /// Everything that was read is intact.
        case ok
        /// Intact, except for an incomplete last write that was never acknowledged.
        case torn
        /// Stored data is corrupt.
        case damaged
        /// A file could not be read, so it is unknown whether the file is damaged.
        case unreadable
    }
    package let kind: Kind
    /// A one-line summary.
    package let message: String

    package init(_ kind: Kind, _ message: String) {
        self.kind = kind
        self.message = message
    }

    /// Summarizes the findings; if there are none, `message` describes the inspected files.
    package init(_ findings: [InspectionFinding], tornTails: [String] = [], _ message: String) {
        if let first = findings.first(where: { !$0.isInputOutput }) {
            let others = findings.count == 1 ? "" : " (and \(findings.count - 1) more)"
            self.init(.damaged, "\(first)\(others)")
        } else if let first = findings.first {
            self.init(.unreadable, first.what)
        } else if !tornTails.isEmpty {
            let tails = tornTails.joined(separator: "; ")
            self.init(.torn, "torn tail (an incomplete write after the last known sync) at \(tails); \(message)")
        } else {
            self.init(.ok, message)
        }
    }

    package var exit: ToolExit {
        switch kind {
        case .ok, .torn: .ok
        case .damaged: .damage
        case .unreadable: .inputOutput
        }
    }

    /// The verdict in table format.
    package var line: String {
        switch kind {
        case .ok, .torn: "OK: \(message)"
        case .damaged: "DAMAGED: \(message)"
        case .unreadable: "UNREADABLE: \(message)"
        }
    }
}
