import Glibc
import Synchronization

private struct Second {
    var time = 0
    var text = ""
}

private let latest = Mutex(Second())

/// The current time for the `Date` header (RFC 9110, 5.6.7), cached for a second.
///
/// Example: `Sun, 06 Nov 1994 08:49:37 GMT`.
package func httpDate() -> String {
    var now = timespec()
    clock_gettime(CLOCK_REALTIME_COARSE, &now)
    let time = now.tv_sec
    return latest.withLock { latest in
        if latest.time != time { latest = Second(time: time, text: httpDate(time)) }
        return latest.text
    }
}

/// Formats seconds since 1970 for the `Date` header.
package func httpDate(_ seconds: Int) -> String {
    let days = ["Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"]
    let months = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"]
    var (seconds, parts) = (seconds, tm())
    gmtime_r(&seconds, &parts)
    func two(_ number: Int32) -> String { number < 10 ? "0\(number)" : "\(number)" }
    return "\(days[Int(parts.tm_wday)]), \(two(parts.tm_mday)) \(months[Int(parts.tm_mon)]) \(parts.tm_year + 1_900) "
        + "\(two(parts.tm_hour)):\(two(parts.tm_min)):\(two(parts.tm_sec)) GMT"
}
