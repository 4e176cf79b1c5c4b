import Glibc
import NIOCore

/// Returns the result of a system call, or throws its error.
@discardableResult
package func checkedCall(_ name: String, _ result: CInt) throws -> CInt {
    guard result >= 0 else { throw IOError(errnoCode: errno, reason: name) }
    return result
}

package func setOption(of socket: CInt, _ level: CInt, _ name: CInt, to value: CInt) throws {
    try checkedCall("setsockopt", setsockopt(socket, level, name, [value], socklen_t(MemoryLayout<CInt>.size)))
}
