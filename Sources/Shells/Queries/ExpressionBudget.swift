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
        functions = CostlyFunction.Name.allCases.map { CostlyFunction($0, charging: self) }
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

/// Replaces one of SQLite's functions that may compare each character of one string with each of the other.
private final class CostlyFunction {
    enum Name: String, CaseIterable { case glob, like, instr }

    private typealias Arguments = UnsafeBufferPointer<OpaquePointer?>
    /// A zero byte follows it.
    private typealias Text = UnsafeBufferPointer<CChar>

    private let name: Name
    /// It owns this function. A checked reference would cost two atomic operations for each call.
    private let budget: Unmanaged<ExpressionBudget>

    init(_ name: Name, charging budget: ExpressionBudget) {
        self.name = name
        self.budget = .passUnretained(budget)
    }

    func replaceBuiltIn(in handle: OpaquePointer) throws(ConditionError) {
        // The third argument is the character of `ESCAPE`.
        for count in name == .like ? [2, 3] : [Int32(2)] {
            let result = sqlite3_create_function_v2(
                handle, name.rawValue, count, SQLITE_UTF8 | SQLITE_DETERMINISTIC,
                Unmanaged.passUnretained(self).toOpaque(),
                { context, count, values in
                    Unmanaged<CostlyFunction>.fromOpaque(sqlite3_user_data(context))._withUnsafeGuaranteedRef {
                        $0.call(with: Arguments(start: values, count: Int(count)), in: context)
                    }
                }, nil, nil, nil)
            guard result == SQLITE_OK else { throw ConditionError("SQLite cannot evaluate it: error \(result)") }
        }
    }

    /// A call that sets no result gives null.
    private func call(with arguments: Arguments, in context: OpaquePointer?) {
        guard let first = Self.text(arguments[0]), let second = Self.text(arguments[1]) else { return }
        // A search compares many bytes at a time.
        let work = name == .instr ? first.count * second.count / 16 : first.count * second.count
        guard budget._withUnsafeGuaranteedRef({ $0.spend(work) }) else {
            return sqlite3_result_error_code(context, SQLITE_INTERRUPT)
        }
        switch name {
        case .instr: sqlite3_result_int64(context, Self.position(of: second, in: first))
        case .glob: sqlite3_result_int(context, sqlite3_strglob(first.baseAddress, second.baseAddress) == 0 ? 1 : 0)
        case .like:
            let escape = arguments.count == 3 ? UInt32(sqlite3_value_text(arguments[2])?.pointee ?? 0) : 0
            sqlite3_result_int(context, sqlite3_strlike(first.baseAddress, second.baseAddress, escape) == 0 ? 1 : 0)
        }
    }

    private static func text(_ value: OpaquePointer?) -> Text? {
        guard let start = sqlite3_value_text(value) else { return nil }
        return UnsafeBufferPointer(
            start: UnsafeRawPointer(start).assumingMemoryBound(to: CChar.self), count: Int(sqlite3_value_bytes(value)))
    }

    /// In characters, from 1; 0 if it is not there.
    private static func position(of part: Text, in text: Text) -> Int64 {
        guard let wanted = part.baseAddress, let start = text.baseAddress, !part.isEmpty else { return 1 }
        var characters: Int64 = 0
        for offset in 0..<max(0, text.count - part.count + 1)
        where offset == 0 || UInt8(truncatingIfNeeded: text[offset]) & 0xC0 != 0x80 {
            characters += 1
            guard text[offset] == part[0] else { continue }
            if part.count == 1 || memcmp(start + offset, wanted, part.count) == 0 { return characters }
        }
        return 0
    }
}
