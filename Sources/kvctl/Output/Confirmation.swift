import Glibc

enum Confirmation {
    /// Whether there is a terminal to ask on.
    static var isPossible: Bool { isatty(STDIN_FILENO) == 1 && isatty(STDERR_FILENO) == 1 }

    /// Asks for confirmation on the terminal.
    ///
    /// Without a terminal it returns true, so that scripts continue.
    static func isGiven(_ question: String) -> Bool {
        guard isPossible else { return true }
        write("\(question)\nType yes to continue: ", to: .standardError)
        return isYes(readLine())
    }

    /// Ends the command unless the answer is yes.
    static func require(_ question: String) throws {
        guard isGiven(question) else { throw CtlFailure(.error, "not_confirmed", "nothing was changed") }
    }

    /// Accepts `yes` and `y`; the end of the input means no.
    static func isYes(_ answer: String?) -> Bool {
        let word = (answer ?? "").split(whereSeparator: \.isWhitespace).joined(separator: " ").lowercased()
        return ["yes", "y"].contains(word)
    }
}
