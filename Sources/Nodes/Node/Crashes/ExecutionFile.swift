internal import CHoldfastFork
internal import HoldfastEngine
internal import HoldfastJournal
internal import HoldfastPrimitives
internal import HoldfastShards

#if canImport(Glibc)
    internal import Glibc
#elseif canImport(Darwin)
    internal import Darwin
#endif

/// A page of memory, shared with a file, that names the application code being executed. After a crash, the next
/// process, the crash message and the watchdog read it (hazard trapping-code).
///
/// Nothing is flushed: the kernel keeps the page when the process dies, and a power cut was not caused by a command.
/// Only the node's event loop writes it; the watchdog reads its first sixteen bytes.
///
/// Layout: byte 0 is 0 for nothing, 2 for a query, 3 for a load, 4 for a command, 1 for a command of release 0.1,
/// without its payload's hash. Bytes 8 to 15 count the executions. From byte 16 on: kind, entity and name, each with
/// two bytes of length, the request id, the payload's hash. The second quarter begins with the `HandlerCall` that has
/// trapped, or the `ProjectionCall`, which the signal handler writes. A list of earlier `ProjectionCall`s follows it.
/// The second half keeps what was last found, with the time in seconds in
/// place of the count. The last quarter has digests of refused executions, each with its time.
///
/// If the file cannot be written, the page is in memory alone and byte 1 is not 0 (see `execution_file.h`).
final class ExecutionFile: ExecutionRecorder {
    static let fileName = "deciding"
    private static let size = Int(HOLDFAST_PAGE_BYTES)
    private let page: UnsafeMutableRawPointer
    private let file: Int32

    /// Opens the folder's execution file, and reads it.
    /// - Returns: nil if it cannot be created. The node starts without it.
    static func load(from folder: String) -> (file: ExecutionFile, found: LastExecution?)? {
        // Writing to the page may raise a signal, which must be caught.
        holdfast_catch_traps(0)
        // The first use is not safe in a signal handler.
        _ = RunningHandler.encodedCall
        holdfast_record_handlers({ RunningHandler.encodedCall }, Int32(HandlerCall.byteCount))
        let path = "\(folder)/\(fileName)"
        JournalFolder.makeFileWrittenInPlace(path)
        let file = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0o600)
        guard file >= 0 else { return nil }
        // Written in full, as storing into a hole of a file needs space.
        let blank = [UInt8](repeating: 0, count: size)
        guard lseek(file, 0, SEEK_END) >= off_t(size) || pwrite(file, blank, size, 0) == size,
            let page = mmap(nil, size, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0), page != MAP_FAILED
        else {
            close(file)
            return nil
        }
        let recorder = ExecutionFile(page, file)
        let found = recorder.read() ?? recorder.readKept()
        // An earlier process may have written more than its last execution needs.
        recorder.written = quarter
        recorder.end(wasExecuted: false)
        return (recorder, found)
    }

    private init(_ page: UnsafeMutableRawPointer, _ file: Int32) {
        self.page = page
        self.file = file
        let call = UnsafeRawBufferPointer(start: page + Self.handler, count: HandlerCall.byteCount)
        crashedHandler = HandlerCall(encoded: Array(call))
        holdfast_register_page(page, file)
        updateCrashedProjections(adding: ProjectionCall(encoded: Array(call)))
    }

    deinit {
        holdfast_unregister_page(page)
        munmap(page, Self.size)
        close(file)
    }

    /// For the watchdog. Valid as long as the execution file.
    var address: UnsafeRawPointer { UnsafeRawPointer(page) }

    private static let first = 16
    /// The second half has a copy of the last execution that a start found in the first half.
    private static let half = size / 2
    /// Kind, entity, name and key, with their lengths, fit below it.
    private static let quarter = size / 4
    private static let refusals = half + quarter
    /// Each has a digest and a time, of eight bytes each.
    private static let refusalSlots = stride(from: refusals, to: size, by: 16)
    private static let memorySeconds: Int64 = 600
    private static let counter = 8
    /// The end of the last execution's data.
    private var written = first
    /// When to try again to map a detached page to its file, in seconds since 1970.
    private var nextReattachment = 0
    private static let reattachmentSeconds = 10

    private func reattach() {
        let now = time(nil)
        guard now >= nextReattachment else { return }
        nextReattachment = holdfast_reattach_page(page, file) == 1 ? 0 : now + Self.reattachmentSeconds
    }

    func begin(
        _ step: Execution.Step, kind: String, entity: [UInt8], name: String, payload: [UInt8], request: RequestID?
    ) {
        if page.load(fromByteOffset: Int(HOLDFAST_PAGE_IS_DETACHED), as: UInt8.self) != 0 { reattach() }
        var writer = Cursor(page: page, offset: Self.first, end: Self.quarter)
        writer.write(kind)
        entity.withUnsafeBytes { writer.write($0) }
        writer.write(name)
        switch request {
        case nil: writer.write(UInt8(0))
        case .session(let session):
            writer.write(UInt8(1))
            writer.write(session.client)
            writer.write(session.opened)
            writer.write(session.number)
            writer.write(session.acknowledgedBelow)
        case .key(let key):
            writer.write(UInt8(2))
            key.withUnsafeBytes { writer.write($0) }
        }
        writer.write(step == .load ? 0 : Execution.digest(payload))
        written = max(written, writer.offset)
        let count = page.load(fromByteOffset: Self.counter, as: UInt64.self)
        page.storeBytes(of: count &+ 1, toByteOffset: Self.counter, as: UInt64.self)
        page.storeBytes(of: step.code, as: UInt8.self)
    }

    /// Clears it, so that requests for an erased entity do not bring its id back to the disk.
    func end(wasExecuted: Bool) {
        page.storeBytes(of: 0, as: UInt8.self)
        wipe(from: Self.first, to: written)
        written = Self.first
    }

    // MARK: Handlers

    private static let handler = Int(HOLDFAST_PAGE_HANDLER)

    /// The call that has crashed an earlier process. It stays until `forgetCrashedHandler`, also for later processes.
    private(set) var crashedHandler: HandlerCall?

    func forgetCrashedHandler() {
        crashedHandler = nil
        forgetCrashedHandlerAtRestart()
    }

    private func forgetCrashedHandlerAtRestart() { wipe(from: Self.handler, to: Self.handler + HandlerCall.byteCount) }

    /// The calls that have crashed the last processes, oldest first.
    private(set) var crashedProjections: [ProjectionCall] = []

    private static let projectionSlots = Array(
        stride(from: handler + HandlerCall.byteCount, to: half, by: ProjectionCall.byteCount))

    /// The list grows for as long as each process ends in a handler, because two bad events would otherwise take turns
    /// at ending the node. Any other start empties it, so that repaired code gets its events.
    private func updateCrashedProjections(adding call: ProjectionCall?) {
        guard call != nil || crashedHandler != nil else {
            return wipe(from: Self.handler + HandlerCall.byteCount, to: Self.half)
        }
        let earlier = Self.projectionSlots.compactMap {
            ProjectionCall(encoded: Array(UnsafeRawBufferPointer(start: page + $0, count: ProjectionCall.byteCount)))
        }
        crashedProjections = (earlier + [call].compactMap { $0 }).suffix(Self.projectionSlots.count)
        for (slot, call) in zip(Self.projectionSlots, crashedProjections) {
            let bytes = call.encoded
            page.advanced(by: slot).copyMemory(from: bytes, byteCount: bytes.count)
        }
        if call != nil { forgetCrashedHandlerAtRestart() }
    }

    // MARK: Refused executions

    /// Replaces the oldest one.
    func remember(_ refused: UInt64) {
        let slot = Self.refusalSlots.min { seconds(at: $0 + 8) < seconds(at: $1 + 8) } ?? Self.refusals
        page.storeBytes(of: refused, toByteOffset: slot, as: UInt64.self)
        page.storeBytes(of: Int64(time(nil)), toByteOffset: slot + 8, as: Int64.self)
    }

    var remembered: Set<UInt64> {
        Set(Self.refusalSlots.filter { isRecent(at: $0 + 8) }.map { page.load(fromByteOffset: $0, as: UInt64.self) })
    }

    private func seconds(at offset: Int) -> Int64 { page.load(fromByteOffset: offset, as: Int64.self) }

    private func isRecent(at offset: Int) -> Bool {
        let age = Int64(time(nil)).subtractingReportingOverflow(seconds(at: offset))
        return !age.overflow && (0..<Self.memorySeconds).contains(age.partialValue)
    }

    func forget(where isErased: ([UInt8]) -> Bool) {
        guard let kept = read(at: Self.half), !isErased(kept.execution.entity) else {
            page.storeBytes(of: 0, toByteOffset: Self.half, as: UInt8.self)
            return wipe(from: Self.half + Self.first, to: Self.half + Self.quarter)
        }
        var reader = Cursor(page: page, offset: Self.half + Self.first, end: Self.half + Self.quarter)
        for _ in 0..<3 { _ = reader.readBytes() }
        let bytes =
            switch kept.request {
            case nil: 1
            case .session: 33
            case .key(let key): 3 + key.count
            }
        wipe(from: min(reader.offset + bytes + 8, Self.half + Self.quarter), to: Self.half + Self.quarter)
    }

    private func wipe(from start: Int, to end: Int) {
        page.advanced(by: start).initializeMemory(as: UInt8.self, repeating: 0, count: end - start)
    }

    /// Keeps what was found for ten minutes, as the next process may crash before it can inform its peers.
    private func keep(_ now: Int) {
        page.advanced(by: Self.half).copyMemory(from: page, byteCount: Self.quarter)
        page.storeBytes(of: Int64(now), toByteOffset: Self.half + Self.counter, as: Int64.self)
    }

    private func readKept() -> LastExecution? { isRecent(at: Self.half + Self.counter) ? read(at: Self.half) : nil }

    private func read() -> LastExecution? {
        guard let found = read(at: 0) else { return nil }
        if page.load(as: UInt8.self) != Execution.Step.oldCommand { keep(time(nil)) }
        return found
    }

    private func read(at start: Int) -> LastExecution? {
        let code = page.load(fromByteOffset: start, as: UInt8.self)
        guard let step = Execution.Step(code: code) else { return nil }
        let isOld = code == Execution.Step.oldCommand && start == 0
        var reader = Cursor(page: page, offset: start + (isOld ? 1 : Self.first), end: start + Self.quarter)
        let kind = String(decoding: reader.readBytes(), as: UTF8.self)
        let entity = reader.readBytes()
        let name = String(decoding: reader.readBytes(), as: UTF8.self)
        var request: RequestID?
        switch reader.read() as UInt8 {
        case 1:
            request = .session(
                SessionRequest(
                    client: reader.read(), opened: Int64(bitPattern: reader.read()), number: reader.read(),
                    acknowledgedBelow: reader.read()))
        case 2: request = .key(reader.readBytes())
        default: break
        }
        let payload: UInt64 = isOld ? 0 : reader.read()
        return LastExecution(
            Execution(step, kind: kind, entity: entity, name: name, payload: payload), request: request)
    }

    /// Kind, entity, name and key together are shorter than half of the page: names have at most 64 bytes, entity ids
    /// 512, keys 255. If the file has other content, nothing outside of the page is touched.
    private struct Cursor {
        let page: UnsafeMutableRawPointer
        var offset: Int
        let end: Int

        private mutating func claim(_ wanted: Int) -> (offset: Int, count: Int) {
            let count = max(0, min(wanted, end - offset))
            defer { offset += count }
            return (offset, count)
        }

        mutating func write<Value: FixedWidthInteger & BitwiseCopyable>(_ value: Value) {
            let (offset, count) = claim(MemoryLayout<Value>.size)
            // A truncated value is never read.
            guard count == MemoryLayout<Value>.size else { return }
            page.storeBytes(of: value.littleEndian, toByteOffset: offset, as: Value.self)
        }

        mutating func write(_ text: String) {
            var text = text
            text.withUTF8 { write(UnsafeRawBufferPointer($0)) }
        }

        mutating func write(_ bytes: UnsafeRawBufferPointer) {
            write(UInt16(truncatingIfNeeded: bytes.count))
            copy(bytes)
        }

        private mutating func copy(_ bytes: UnsafeRawBufferPointer) {
            let (offset, count) = claim(bytes.count)
            if count > 0 { page.advanced(by: offset).copyMemory(from: bytes.baseAddress!, byteCount: count) }
        }

        mutating func read<Value: FixedWidthInteger>() -> Value {
            var value = Value.zero
            let (offset, count) = claim(MemoryLayout<Value>.size)
            withUnsafeMutableBytes(of: &value) {
                $0.copyMemory(from: UnsafeRawBufferPointer(start: page + offset, count: count))
            }
            return Value(littleEndian: value)
        }

        mutating func readBytes() -> [UInt8] {
            let (offset, count) = claim(Int(read() as UInt16))
            return [UInt8](UnsafeRawBufferPointer(start: page + offset, count: count))
        }
    }
}

extension Execution.Step {
    fileprivate static let oldCommand: UInt8 = 1

    fileprivate var code: UInt8 {
        switch self {
        case .query: 2
        case .load: 3
        case .command: 4
        }
    }

    fileprivate init?(code: UInt8) {
        switch code {
        case Self.oldCommand, 4: self = .command
        case 2: self = .query
        case 3: self = .load
        default: return nil
        }
    }
}
