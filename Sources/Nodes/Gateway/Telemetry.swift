package import CoreMetrics
package import HoldfastNode
internal import Synchronization

/// A swift-metrics backend that keeps its numbers for a scrape.
///
/// ```swift
/// let registry = TelemetryRegistry()
/// MetricsSystem.bootstrap(registry)
/// Counter(label: "orders_total", dimensions: [("shop", "north")]).increment()
/// ```
/// Instruments of one label and one set of dimensions share their number, and keep it forever: labels and dimensions
/// must come from fixed sets. Past `instrumentsMax`, new ones are not recorded. Timers are in seconds.
package final class TelemetryRegistry: MetricsFactory, Sendable {
    /// Limits memory if dimensions have too many values.
    package static let instrumentsMax = 10_000

    private let state = Mutex<[String: Family]>([:])
    private let count = Atomic(0)

    private struct Family {
        var kind: MetricType
        /// By dimensions, as text.
        var instruments: [String: Instrument] = [:]
    }

    package init() {}

    package func makeCounter(label: String, dimensions: [(String, String)]) -> any CounterHandler {
        instrument(label, dimensions, .counter)
    }

    package func makeFloatingPointCounter(
        label: String, dimensions: [(String, String)]
    ) -> any FloatingPointCounterHandler { instrument(label, dimensions, .counter) }

    package func makeMeter(label: String, dimensions: [(String, String)]) -> any MeterHandler {
        instrument(label, dimensions, .gauge)
    }

    package func makeRecorder(label: String, dimensions: [(String, String)], aggregate: Bool) -> any RecorderHandler {
        instrument(label, dimensions, aggregate ? .histogram : .gauge)
    }

    package func makeTimer(label: String, dimensions: [(String, String)]) -> any TimerHandler {
        instrument(label, dimensions, .histogram)
    }

    // An unused instrument keeps its number: a counter that starts again at 0 looks like a restart.
    package func destroyCounter(_ handler: any CounterHandler) {}
    package func destroyFloatingPointCounter(_ handler: any FloatingPointCounterHandler) {}
    package func destroyMeter(_ handler: any MeterHandler) {}
    package func destroyRecorder(_ handler: any RecorderHandler) {}
    package func destroyTimer(_ handler: any TimerHandler) {}

    private func instrument(_ label: String, _ dimensions: [(String, String)], _ kind: MetricType) -> Instrument {
        let name = MetricName.name(label)
        let labels = MetricName.labels(dimensions)
        let key = labels.map { "\($0.name)\u{0}\($0.value)" }.joined(separator: "\u{0}")
        return state.withLock { families in
            // A name cannot have two types.
            if let existing = families[name]?.kind, existing != kind { return Instrument(labels: labels) }
            if let known = families[name]?.instruments[key] { return known }
            let new = Instrument(labels: labels)
            guard count.load(ordering: .relaxed) < Self.instrumentsMax else { return new }
            families[name, default: Family(kind: kind)].instruments[key] = new
            count.wrappingAdd(1, ordering: .relaxed)
            return new
        }
    }

    /// Writes every instrument, in the order of names and dimensions. Leaves out names that the node has written, such
    /// as `process_resident_memory_bytes`.
    package func write(to exposition: inout Exposition) {
        for (name, family) in state.withLock({ $0 }).sorted(by: { $0.key < $1.key }) {
            guard !exposition.names.contains(name) else { continue }
            exposition.family(name, family.kind, "From the application.")
            for (_, instrument) in family.instruments.sorted(by: { $0.key < $1.key }) {
                instrument.write(name, family.kind, to: &exposition)
            }
        }
    }
}

/// Converts names to the form that Prometheus accepts.
private enum MetricName {
    /// Letters, digits, underscores and colons; everything else becomes an underscore.
    static func name(_ label: String) -> String { cleaned(label, allowsColon: true) }

    /// Sorted by name; of two with one name the first counts.
    static func labels(_ dimensions: [(String, String)]) -> Exposition.Labels {
        var labels: Exposition.Labels = []
        for (name, value) in dimensions {
            let name = cleaned(name, allowsColon: false)
            if !labels.contains(where: { $0.name == name }) { labels.append((name, value)) }
        }
        return labels.sorted { $0.name < $1.name }
    }

    private static func cleaned(_ text: String, allowsColon: Bool) -> String {
        var result = ""
        for byte in text.utf8 {
            switch byte {
            case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"), UInt8(ascii: "_"):
                result.unicodeScalars.append(Unicode.Scalar(byte))
            case UInt8(ascii: "0")...UInt8(ascii: "9"):
                if result.isEmpty { result = "_" }
                result.unicodeScalars.append(Unicode.Scalar(byte))
            case UInt8(ascii: ":") where allowsColon: result += ":"
            default: result += "_"
            }
        }
        return result.isEmpty ? "_" : result
    }
}

/// A number or a histogram with its labels. All types of handles write to it; its family knows the type.
private final class Instrument: CounterHandler, FloatingPointCounterHandler, MeterHandler, RecorderHandler, TimerHandler
{
    private struct State {
        var value = 0.0
        var sum = 0.0
        var counts = [UInt64](repeating: 0, count: Instrument.bounds.count + 1)
    }

    let labels: Exposition.Labels
    private let state = Mutex(State())

    /// Of histograms; seconds for timers. Three a decade, from 100 µs to 10 s and on for sizes.
    static let bounds: [Double] = [
        0.000_1, 0.000_25, 0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 100, 1_000,
        10_000,
    ]

    init(labels: Exposition.Labels) { self.labels = labels }

    func increment(by amount: Int64) { increment(by: Double(amount)) }

    func increment(by amount: Double) { state.withLock { $0.value += amount } }

    func decrement(by amount: Double) { increment(by: -amount) }

    func reset() { state.withLock { $0.value = 0 } }

    func set(_ value: Int64) { set(Double(value)) }

    func set(_ value: Double) { state.withLock { $0.value = value } }

    func record(_ value: Int64) { record(Double(value)) }

    func record(_ value: Double) {
        let bucket = Self.bounds.firstIndex { value <= $0 } ?? Self.bounds.count
        state.withLock { state in
            state.value = value
            state.sum += value
            state.counts[bucket] += 1
        }
    }

    func recordNanoseconds(_ duration: Int64) { record(Double(duration) / 1e9) }

    func write(_ name: String, _ kind: MetricType, to exposition: inout Exposition) {
        let state = state.withLock { $0 }
        switch kind {
        case .histogram: exposition.histogram(name, labels, bounds: Self.bounds, counts: state.counts, sum: state.sum)
        case .counter, .gauge: exposition.sample(name, labels, state.value)
        }
    }
}

/// Prometheus' text format, version 0.0.4: what a scrape gets.
///
/// - SeeAlso: prometheus.io/docs/instrumenting/exposition_formats
package struct Exposition {
    package static let contentType = "text/plain; version=0.0.4; charset=utf-8"

    package typealias Labels = [(name: String, value: String)]

    package private(set) var text = ""
    /// Of the families so far.
    private(set) var names: Set<String> = []

    package init() {}

    /// Begins a family of samples. Use each name once, as a scraper refuses duplicates.
    package mutating func family(_ name: String, _ kind: MetricType, _ help: String) {
        names.insert(name)
        text += "# HELP \(name) \(Self.escaped(help, quotes: false))\n# TYPE \(name) \(kind.rawValue)\n"
    }

    package mutating func sample(_ name: String, _ labels: Labels = [], _ value: some BinaryInteger) {
        line(name, labels, "\(value)")
    }

    package mutating func sample(_ name: String, _ labels: Labels = [], _ value: Double) {
        line(name, labels, Self.number(value))
    }

    /// The samples of one histogram.
    /// - Parameter counts: per bucket, not cumulative; the last one has no bound.
    package mutating func histogram(
        _ name: String, _ labels: Labels = [], bounds: [Double], counts: [UInt64], sum: Double
    ) {
        precondition(counts.count == bounds.count + 1, "\(counts.count) counts for \(bounds.count) bounds")
        var total: UInt64 = 0
        for (position, count) in counts.enumerated() {
            total &+= count
            let bound = position < bounds.count ? Self.number(bounds[position]) : "+Inf"
            line(name + "_bucket", labels + [("le", bound)], "\(total)")
        }
        line(name + "_sum", labels, Self.number(sum))
        line(name + "_count", labels, "\(total)")
    }

    private mutating func line(_ name: String, _ labels: Labels, _ value: String) {
        let pairs = labels.map { "\($0.name)=\"\(Self.escaped($0.value, quotes: true))\"" }.joined(separator: ",")
        text += labels.isEmpty ? "\(name) \(value)\n" : "\(name){\(pairs)} \(value)\n"
    }

    static func number(_ value: Double) -> String {
        if value.isNaN { return "NaN" }
        if value.isInfinite { return value < 0 ? "-Inf" : "+Inf" }
        // Without a fraction, whole numbers are easier to read.
        return value == value.rounded() && abs(value) < 1e15 ? "\(Int64(value))" : "\(value)"
    }

    private static func escaped(_ text: String, quotes: Bool) -> String {
        var result = ""
        for scalar in text.unicodeScalars {
            switch scalar {
            case "\\": result += "\\\\"
            case "\n": result += "\\n"
            case "\"" where quotes: result += "\\\""
            default: result.unicodeScalars.append(scalar)
            }
        }
        return result
    }
}
