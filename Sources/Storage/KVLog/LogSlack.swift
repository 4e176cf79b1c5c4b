package import KVEnvironment

/// Frees the unused space of the newest segment, so that the log can be opened on a full disk.
///
/// Only trailing zeros are removed, which readers treat like the end of the file. The log must not be open.
package enum LogSlack {
    /// Truncates the trailing zeros of the newest segment in `directory`, if there is one.
    package static func trim(_ fileSystem: any FileSystem, directory: String) throws(FileError) {
        guard fileSystem.exists(directory),
            let number = try fileSystem.list(directory).compactMap(LogFormat.segmentNumber).max()
        else { return }
        let file = try fileSystem.open(directory + "/" + LogFormat.segmentName(number), .readWrite)
        defer { file.close() }
        let size = try file.size()
        let block = UInt64(LogFormat.blockBytes)
        var end = size
        while end > 0 {
            let start = (end - 1) / block * block
            guard try isZero(file, start..<end) else { break }
            end = start
        }
        guard end < size else { return }
        try file.truncate(to: end)
        try file.synchronize()
    }

    private static func isZero(_ file: any File, _ range: Range<UInt64>) throws(FileError) -> Bool {
        var bytes = [UInt8](repeating: 0, count: Int(range.upperBound - range.lowerBound))
        let count = try bytes.withUnsafeMutableBufferPointer { (buffer) throws(FileError) in
            try file.read(into: UnsafeMutableRawBufferPointer(buffer), at: range.lowerBound)
        }
        return count == bytes.count && bytes.allSatisfy { $0 == 0 }
    }
}
