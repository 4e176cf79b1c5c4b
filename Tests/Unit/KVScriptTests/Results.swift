import KVScript

private let engine = ScriptEngine(redisVersion: "7.4.0")

/// Lua code that formats a script's results.
///
/// It is a single line, so the script's line numbers do not change.
private let prologue = """
    local function shown(between, count, values) local texts = {} for i = 1, count do local v = values[i] \
    texts[i] = type(v) == 'table' and '{' .. shown(',', #v, v) .. '}' or type(v) == 'function' and 'function' \
    or tostring(v) end return table.concat(texts, between) end \
    local function all(...) return shown('|', select('#', ...), {...}) end return all((function(...)
    """

/// Runs a script, and returns its results joined by `|`, or a description of its failure.
func result(_ source: String, limits: ScriptLimits = .full, seed: UInt64 = 0) -> String {
    var job = ScriptJob(Script(Array(source.utf8), digest: source), .compile)
    if case .malformed(let reason) = engine.run(job) { return "syntax: \(reason)" }
    let wrapped = "\(prologue) \(source)\nend)())"
    job = ScriptJob(Script(Array(wrapped.utf8), digest: wrapped), .evaluate)
    (job.limits, job.seed) = (limits, seed)
    switch engine.run(job) {
    case .returned(let bulk): return String(decoding: bulk.drop { $0 != 0x0a }.dropFirst().dropLast(2), as: UTF8.self)
    case .failed(let error, _): return "error: \(error.dropFirst("ERR ".count))"
    case .exceeded(let resource, _): return "exceeded: \(resource)"
    case let other: return "\(other)"
    }
}
