import FoundationEssentials
import Glibc
import SystemPackage

/// A progress line on standard error, which is redrawn on a terminal.
///
/// Without a terminal, nothing is printed unless the caller passes `isAwaited`. The reason is that cron and scripts
/// treat output on standard error as a failure.
struct ProgressLine {
    private let unit: String
    /// The input's size in bytes if known.
    private let total: UInt64?
    private let start = ContinuousClock.now
    private var last: ContinuousClock.Instant?
    private var isDrawn = false
    private let isTerminal = isatty(STDERR_FILENO) == 1

    init(unit: String = "", total: UInt64? = nil) {
        self.unit = unit
        self.total = total
    }

    /// Updates the line at a limited rate, starting after one second.
    ///
    /// With `isAwaited`, it prints a plain line every few seconds even without a terminal.
    mutating func show(count: UInt64, position: UInt64, note: String = "", isAwaited: Bool = false) {
        guard let elapsed = elapsedIfDue(isAwaited: isAwaited) else { return }
        let text = "\(count) \(unit), \(Int(Double(count) / (elapsed / .seconds(1))))/s\(note)"
        guard let total, total > 0 else { return draw(text) }
        draw(Self.bar(Double(position) / Double(total)) + text)
    }

    /// Draws a progress bar for `share`, from 0 to 1, followed by `text`.
    mutating func show(share: Double, _ text: String) {
        if elapsedIfDue() != nil { draw(Self.bar(share) + text) }
    }

    /// Writes complete lines that stay above the progress line.
    func insert(_ lines: String) {
        guard !lines.isEmpty else { return }
        end()
        write(lines, to: .standardError)
    }

    func tell(_ remark: String) { insert("kvctl: \(remark)\n") }

    private mutating func elapsedIfDue(isAwaited: Bool = false) -> Duration? {
        let now = ContinuousClock.now
        guard isTerminal || isAwaited, now - start > .seconds(1) else { return nil }
        if let last, now - last < (isTerminal ? .milliseconds(100) : .seconds(2)) { return nil }
        last = now
        return now - start
    }

    private static func bar(_ share: Double) -> String {
        let filled = Int(min(1, share) * 30)
        return "[" + String(repeating: "=", count: filled) + String(repeating: " ", count: 30 - filled)
            + "] \(percentText(share)) "
    }

    private mutating func draw(_ text: String) {
        guard isTerminal else { return write(text + "\n", to: .standardError) }
        isDrawn = true
        end()
        write(text, to: .standardError)
    }

    /// Erases the progress line.
    func end() {
        if isDrawn { write(Array("\r\u{1b}[K".utf8), to: .standardError) }
    }
}
