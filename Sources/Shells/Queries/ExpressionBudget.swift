import CHoldfastSQLite

#if canImport(Darwin)
    import Darwin
#elseif canImport(Glibc)
    import Glibc
#elseif canImport(Musl)
    import Musl
#endif

/// Limits what a caller's expression may cost for one entity.
///
/// SQLite can only be interrupted between two steps, and one call of a function is one step. So values are limited by the
/// size of the state, which bounds the functions that take linear time. The others are replaced by versions that count
/// their worst case first.
///
/// Nothing here reads the wall clock, so a busy machine refuses no more than an idle one.
final class ExpressionBudget {
    private(set) var valueBytesMax = 0
    /// The number of expressions that one evaluation covers. Each adds its own allowance.
    var expressionCount = 1

    private let handle: OpaquePointer
    private var functions: [CostlyFunction] = []
    private var checks = 0
    private var end = Duration.zero
    /// In comparisons of two characters.
    private var workLeft = 0

    private static let stepsPerCheck: Int32 = 100
    private static let checksMax = 10_000
    /// For a loop whose steps each copy a large value, which SQLite does not count. Other loops run out of steps long before.
    private static let processorTimeMax = Duration.milliseconds(500)
    private static let valueBytes = (base: 64 << 10, perStateByte: 4, max: 8 << 20)
    private static let work = (base: 10_000_000, perStateByte: 64)

    /// - Parameter handle: a connection that evaluates nothing once this object is gone.
    init(for handle: OpaquePointer) throws(ConditionError) {
        self.handle = handle
        sqlite3_progress_handler(
            handle, Self.stepsPerCheck, { ExpressionBudget.check($0) }, Unmanaged.passUnretained(self).toOpaque())
        functions = CostlyFunction.all(charging: self)
        for function in functions { try function.replaceBuiltIn(in: handle) }
    }

    /// Call it before each evaluation.
    func begin(stateBytes: Int) {
        checks = 0
        workLeft = (Self.work.base + Self.work.perStateByte * stateBytes) * expressionCount
        let bytesMax = min(Self.valueBytes.max, Self.valueBytes.base + Self.valueBytes.perStateByte * stateBytes)
        guard bytesMax != valueBytesMax else { return }
        valueBytesMax = bytesMax
        sqlite3_limit(handle, SQLITE_LIMIT_LENGTH, Int32(bytesMax))
    }

    /// False if so much is not left.
    fileprivate func spend(_ work: Int) -> Bool {
        guard work <= workLeft else { return false }
        workLeft -= work
        return true
    }

    private static func check(_ budget: UnsafeMutableRawPointer?) -> Int32 {
        guard let budget else { return 1 }
        return Unmanaged<ExpressionBudget>.fromOpaque(budget).takeUnretainedValue().isSpent() ? 1 : 0
    }

    private func isSpent() -> Bool {
        checks += 1
        // SQLite counts steps across evaluations, so even the shortest may meet one check.
        guard checks > 1 else { return false }
        var time = timespec()
        clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
        let used = Duration.seconds(time.tv_sec) + .nanoseconds(time.tv_nsec)
        if checks == 2 { end = used + Self.processorTimeMax * expressionCount }
        return checks > Self.checksMax * expressionCount || used > end
    }
}

/// One of SQLite's functions whose time can grow faster than its arguments. It runs the built-in one in a connection of
/// its own, so the results are SQLite's. The commonest ones have a shortcut for two texts.
private final class CostlyFunction {
    typealias Arguments = UnsafeBufferPointer<OpaquePointer?>
    /// A zero byte follows it.
    private typealias Text = UnsafeBufferPointer<CChar>

    private enum Shortcut: String { case glob, like, instr }

    /// How the worst case follows from the arguments.
    private enum Cost {
        /// It compares each character of one string with each of the other.
        case pairs
        /// The same, with many bytes at a time.
        case search
        case repetitions
    }

    private let name: String
    /// -1 for any number.
    private let argumentCounts: [Int32]
    private let cost: Cost
    private let shortcut: Shortcut?
    /// It owns this function. A checked reference would cost two atomic operations for each call.
    private let budget: Unmanaged<ExpressionBudget>
    private var connection: MemoryDatabase?
    /// By the number of arguments. The connection finalizes them when it closes.
    private var statements: [Int: OpaquePointer] = [:]

    private init(_ name: String, _ argumentCounts: [Int32], _ budget: ExpressionBudget, _ cost: Cost) {
        self.name = name
        self.argumentCounts = argumentCounts
        self.budget = .passUnretained(budget)
        self.cost = cost
        shortcut = Shortcut(rawValue: name)
    }

    static func all(charging budget: ExpressionBudget) -> [CostlyFunction] {
        let searches = [("instr", 2), ("replace", 3), ("json_patch", 2), ("jsonb_patch", 2)].map { name, count in
            CostlyFunction(name, [Int32(count)], budget, .search)
        }
        let patterns = ["glob", "trim", "ltrim", "rtrim", "unhex"].map {
            CostlyFunction($0, [2], budget, .pairs)
        }
        let formats = ["printf", "format"].map { CostlyFunction($0, [-1], budget, .repetitions) }
        return searches + patterns + formats + [CostlyFunction("like", [2, 3], budget, .pairs)]
    }

    private func worstCase(_ arguments: Arguments) -> Int {
        guard cost != .repetitions else { return Self.repetitions(arguments) }
        return worstCase(Int(sqlite3_value_bytes(arguments[0])), Int(sqlite3_value_bytes(arguments[1])))
    }

    /// For two arguments of these lengths.
    private func worstCase(_ first: Int, _ second: Int) -> Int {
        cost == .search ? first * second / 16 : first * second
    }

    /// `%.9c` repeats a character nine times, and SQLite goes on counting when the result is too long already.
    private static func repetitions(_ arguments: Arguments) -> Int {
        guard let start = arguments.first.flatMap({ sqlite3_value_text($0) }) else { return 0 }
        let format = UnsafeBufferPointer(start: start, count: Int(sqlite3_value_bytes(arguments[0])))
        let largest = arguments.dropFirst().map { sqlite3_value_int64($0).magnitude }.max() ?? 0
        var sum = 0
        for conversion in format.split(separator: UInt8(ascii: "%")) {
            let options = conversion.prefix { "0123456789.*-+ #!,l".utf8.contains($0) }
            guard conversion.dropFirst(options.count).first == UInt8(ascii: "c") else { continue }
            let text = String(decoding: options, as: UTF8.self)
            let counts = text.split { !$0.isNumber }.map { UInt64($0) ?? .max } + (text.contains("*") ? [largest] : [])
            sum += Int(Int32(clamping: counts.max() ?? 0))
        }
        return sum
    }

    func replaceBuiltIn(in handle: OpaquePointer) throws(ConditionError) {
        for count in argumentCounts {
            let result = sqlite3_create_function_v2(
                handle, name, count, SQLITE_UTF8 | SQLITE_DETERMINISTIC, Unmanaged.passUnretained(self).toOpaque(),
                { context, count, values in
                    Unmanaged<CostlyFunction>.fromOpaque(sqlite3_user_data(context))._withUnsafeGuaranteedRef {
                        $0.call(with: Arguments(start: values, count: Int(count)), in: context)
                    }
                }, nil, nil, nil)
            guard result == SQLITE_OK else { throw ConditionError("SQLite cannot evaluate it: error \(result)") }
        }
    }

    private func call(with arguments: Arguments, in context: OpaquePointer?) {
        let texts = shortcut != nil && arguments.count == 2 ? Self.texts(arguments[0], arguments[1]) : nil
        let work = texts.map { worstCase($0.count, $1.count) } ?? worstCase(arguments)
        guard budget._withUnsafeGuaranteedRef({ $0.spend(work) }) else {
            return sqlite3_result_error_code(context, SQLITE_INTERRUPT)
        }
        guard let texts, let result = resultByShortcut(texts.0, texts.1) else {
            return callBuiltIn(with: arguments, in: context)
        }
        sqlite3_result_int64(context, result)
    }

    @inline(never)
    private func callBuiltIn(with arguments: Arguments, in context: OpaquePointer?) {
        if connection == nil { connection = try? MemoryDatabase() }
        guard let handle = connection?.handle else { return sqlite3_result_error_nomem(context) }
        sqlite3_limit(handle, SQLITE_LIMIT_LENGTH, Int32(budget.takeUnretainedValue().valueBytesMax))
        guard let statement = statement(for: arguments.count, in: handle) else {
            return sqlite3_result_error(context, sqlite3_errmsg(handle), -1)
        }
        defer { sqlite3_reset(statement) }
        for (position, value) in arguments.enumerated()
        where sqlite3_bind_value(statement, Int32(position + 1), value) != SQLITE_OK {
            return sqlite3_result_error_toobig(context)
        }
        switch sqlite3_step(statement) {
        case SQLITE_ROW: sqlite3_result_value(context, sqlite3_column_value(statement, 0))
        case SQLITE_TOOBIG: sqlite3_result_error_toobig(context)
        default: sqlite3_result_error(context, sqlite3_errmsg(handle), -1)
        }
    }

    /// Longer patterns are left to the built-in function, which has a limit for them.
    private static let patternBytesMax = 1_024

    private func resultByShortcut(_ first: Text, _ second: Text) -> Int64? {
        switch shortcut {
        case nil: return nil
        case .instr: return Self.position(of: second, in: first)
        case _ where first.count > Self.patternBytesMax: return nil
        case .glob: return sqlite3_strglob(first.baseAddress, second.baseAddress) == 0 ? 1 : 0
        case .like: return sqlite3_strlike(first.baseAddress, second.baseAddress, 0) == 0 ? 1 : 0
        }
    }

    /// Nil unless both values are strings.
    private static func texts(_ first: OpaquePointer?, _ second: OpaquePointer?) -> (Text, Text)? {
        guard let first = text(first), let second = text(second) else { return nil }
        return (first, second)
    }

    private static func text(_ value: OpaquePointer?) -> Text? {
        guard sqlite3_value_type(value) == SQLITE_TEXT, let start = sqlite3_value_text(value) else { return nil }
        return UnsafeBufferPointer(
            start: UnsafeRawPointer(start).assumingMemoryBound(to: CChar.self), count: Int(sqlite3_value_bytes(value)))
    }

    /// In characters, from 1; 0 if it is not there.
    private static func position(of part: Text, in text: Text) -> Int64? {
        guard let wanted = part.baseAddress, let start = text.baseAddress, !part.isEmpty else { return nil }
        var characters: Int64 = 0
        for offset in 0..<max(0, text.count - part.count + 1)
        where offset == 0 || UInt8(truncatingIfNeeded: text[offset]) & 0xC0 != 0x80 {
            characters += 1
            guard text[offset] == part[0] else { continue }
            if part.count == 1 || memcmp(start + offset, wanted, part.count) == 0 { return characters }
        }
        return 0
    }

    private func statement(for count: Int, in handle: OpaquePointer) -> OpaquePointer? {
        if let statement = statements[count] { return statement }
        let parameters = repeatElement("?", count: count).joined(separator: ", ")
        sqlite3_prepare_v3(handle, "SELECT \(name)(\(parameters))", -1, 0, &statements[count], nil)
        return statements[count]
    }
}
