import ArgumentParser
import FoundationEssentials
import Glibc

/// A benchmark's results, printable as text or JSON.
protocol BenchmarkReport: Encodable {
    var text: String { get }
}

/// Prints a report, as text or as one line of JSON.
func show(_ report: some BenchmarkReport, json: Bool) throws {
    var line = report.text
    if json {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys]
        line = String(decoding: try encoder.encode(report), as: UTF8.self)
    }
    print(line)
    // Flush now. Output to a pipe is buffered, and would be lost if the process were killed.
    fflush(nil)
}

/// Writes a line to the standard error.
func complain(_ text: String) {
    let line = Array((text + "\n").utf8)
    // A failed write to standard error cannot be reported.
    _ = write(STDERR_FILENO, line, line.count)
}

/// Formats a number with `digits` decimal places, right-aligned to `width`.
func fixed(_ value: Double, _ digits: Int, _ width: Int = 0) -> String {
    // 512 bytes suffice: the largest `Double` has 309 digits before the decimal point.
    withUnsafeTemporaryAllocation(of: CChar.self, capacity: 512) { buffer in
        let count = withVaList([Int32(digits), value]) { vsnprintf(buffer.baseAddress, buffer.count, "%.*f", $0) }
        let text = buffer.prefix(max(0, min(Int(count), buffer.count - 1))).map { UInt8(bitPattern: $0) }
        return padded(String(decoding: text, as: UTF8.self), width)
    }
}

/// Right-aligns the text to `width`.
func padded(_ text: String, _ width: Int) -> String { String(repeating: " ", count: max(0, width - text.count)) + text }

/// Left-aligns the text to `width`.
func filled(_ text: String, _ width: Int) -> String { text + String(repeating: " ", count: max(0, width - text.count)) }

/// A subcommand of `kvbench`.
protocol Benchmark: ParsableCommand {
    func measureAndReport() throws
}

extension Benchmark {
    /// Prints an error of `measureAndReport` on standard error, and then exits with 1.
    func run() throws {
        do {
            try measureAndReport()
        } catch {
            complain("kvbench: \(error)")
            throw ExitCode.failure
        }
    }
}
