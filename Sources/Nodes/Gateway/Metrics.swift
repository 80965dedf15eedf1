internal import Foundation
internal import HTTPTypes
package import HoldfastNode
internal import HoldfastPrimitives
internal import HoldfastTransport
internal import Synchronization

/// The sources of the samples at `/metrics`.
package struct Scrape {
    /// Nil: the node has stopped.
    var node: NodeMeasurements?
    var http: Responder
}

package typealias Metric = MetricDefinition<Scrape>

extension Metric {
    package static let all: [Metric] = MetricDefinition<NodeMeasurements>.ofNode.map(scraped) + ofGateway

    private static func scraped(_ metric: MetricDefinition<NodeMeasurements>) -> Metric {
        Metric(metric.name, metric.type, metric.labels, metric.meaning, concern: metric.concern) {
            $0.node.flatMap(metric.samples)
        }
    }

    private static let ofGateway: [Metric] = [
        Metric(
            "holdfast_tls_certificate_expiry_timestamp_seconds", .gauge,
            "When the node's certificate or a CA certificate in its chain first expires, in Unix time."
        ) { $0.http.security?.notValidAfter },
        Metric("process_resident_memory_bytes", .gauge, "The resident memory of the node's process, in bytes.") { _ in
            residentBytes
        },
        Metric("holdfast_http_connections", .gauge, "Open HTTP connections.") { $0.http.connections.count },
        Metric(
            "holdfast_http_accepts_paused_total", .counter,
            "How often the node stopped accepting HTTP connections because it ran out of file descriptors or memory.",
            concern: "If it keeps growing, raise the limit on open files."
        ) { $0.http.accepting.pauses },
        Metric("holdfast_http_requests_under_way", .gauge, "HTTP requests in flight.") {
            $0.http.admission.used(.requests) + $0.http.admission.used(.bulkRequests)
        },
        Metric("holdfast_http_streams", .gauge, "Open event streams.") { $0.http.streams.count },
        Metric(
            "holdfast_http_request_seconds", .histogram, ["route", "status"],
            "Time from receiving a request's headers to sending the response.",
            concern: "Investigate if many responses have a 5xx status."
        ) { $0.http.durations.samples },
    ]

    /// Concurrent readers share one scrape, which runs outside the event loops, so that they do not delay commands.
    static func scrape(_ request: APIRequest) async -> Answer {
        let responder = request.responder
        let shared = responder.scrape.withLock { current in
            let task = current ?? Task { await Self.text(of: responder) }
            current = task
            return task
        }
        return Answer(type: Exposition.contentType, await shared.value)
    }

    private static func text(of responder: Responder) async -> [UInt8] {
        defer { responder.scrape.withLock { $0 = nil } }
        let scrape = Scrape(node: await responder.backend.measurements(), http: responder)
        var exposition = Exposition()
        for metric in all {
            guard let samples = metric.samples(scrape) else { continue }
            exposition.family(metric.name, metric.type, metric.meaning)
            for sample in samples {
                let labels = zip(metric.labels, sample.labels).map { (name: $0, value: $1) }
                switch sample.value {
                case .whole(let value): exposition.sample(metric.name, labels, value)
                case .fraction(let value): exposition.sample(metric.name, labels, value)
                case .histogram(let bounds, let counts, let sum):
                    exposition.histogram(metric.name, labels, bounds: bounds, counts: counts, sum: sum)
                }
            }
        }
        responder.configuration.telemetry?.write(to: &exposition)
        return Array(exposition.text.utf8)
    }

    /// Resident memory in bytes; nil on systems that do not report it.
    private static var residentBytes: Int? {
        // The second number is the resident set, in pages (proc(5)).
        guard let text = try? String(contentsOfFile: "/proc/self/statm", encoding: .utf8),
            let pages = text.split(separator: " ").dropFirst().first.flatMap({ Int($0) })
        else { return nil }
        return pages * Int(sysconf(Int32(_SC_PAGESIZE)))
    }
}

/// Counts requests and their durations by route and status.
final class RequestDurations: Sendable {
    private struct Served {
        var nanoseconds: UInt64 = 0
        var buckets = [UInt64](repeating: 0, count: RequestDurations.bounds.count + 1)

        mutating func add(_ time: UInt64, to bucket: Int) {
            nanoseconds &+= time
            buckets[bucket] += 1
        }
    }

    private struct Key: Hashable {
        var route: String
        var status: Int
    }

    private let served = Mutex<[Key: Served]>([:])
    /// In seconds.
    private static let bounds = [0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10]

    func record(_ route: String, _ status: HTTPResponse.Status, _ time: Span) {
        let nanoseconds = UInt64(max(0, time.nanoseconds))
        let bucket = Self.bounds.firstIndex { Double(nanoseconds) <= $0 * 1e9 } ?? Self.bounds.count
        served.withLock { $0[Key(route: route, status: status.code), default: Served()].add(nanoseconds, to: bucket) }
    }

    var samples: [Metric.Sample] {
        served.withLock { $0 }.sorted { ($0.key.route, $0.key.status) < ($1.key.route, $1.key.status) }
            .map { key, value in
                Metric.Sample(
                    [key.route, "\(key.status)"],
                    .histogram(bounds: Self.bounds, counts: value.buckets, sum: Double(value.nanoseconds) / 1e9))
            }
    }
}
