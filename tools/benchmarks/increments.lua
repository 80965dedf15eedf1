-- wrk's increments of counters, for tools/measure. It prints one JSON object with the keys of `holdfast bench --json`.
-- Arguments: the number of counters, the start of every idempotency key ("": no keys), and milliseconds between a
-- connection's requests. PORTS lists a port for each thread.
-- Requests are put together from prepared pieces, as the load shares the processors with the nodes.

local heads, tails, threads = {}, {}, {}
local counters, prefix, pause
local sent = 0

function setup(thread)
    local ports = {}
    for port in (os.getenv("PORTS") or wrk.port):gmatch("%d+") do table.insert(ports, port) end
    thread.addr = wrk.lookup(wrk.host, ports[#threads % #ports + 1])[1]
    thread:set("number", #threads)
    table.insert(threads, thread)
end

function init(arguments)
    counters, prefix, pause = tonumber(arguments[1]), arguments[2], tonumber(arguments[3])
    math.randomseed(number)
    local headers = { ["Content-Type"] = "application/json" }
    for name, value in pairs(wrk.headers) do headers[name] = value end
    if prefix ~= "" then prefix, headers["Idempotency-Key"] = prefix .. number, prefix .. number .. "#" end
    for i = 1, counters do
        local path = "/v1/entities/counter/bench-" .. (i - 1) .. "/increment"
        heads[i], tails[i] = wrk.format("POST", path, headers, '{"by":1}'):match("([^#]*)#?(.*)")
    end
    -- wrk skips the work for this function if it is nil.
    if pause == 0 then delay = nil end
end

function request()
    local i = math.random(counters)
    sent = sent + 1
    return prefix == "" and heads[i] or heads[i] .. sent .. tails[i]
end

function delay() return pause end

function done(summary, latency)
    local errors = summary.errors
    local good, bad = summary.requests - errors.status, errors.status
    print(string.format(
        '{"operations":%d,"operations_per_second":%f,"p50_milliseconds":%f,"p99_milliseconds":%f,' ..
        '"p999_milliseconds":%f,"errors":{"refused":%d,"broken":%d}}',
        good, good / summary.duration * 1e6, latency:percentile(50) / 1e3, latency:percentile(99) / 1e3,
        latency:percentile(99.9) / 1e3, bad, errors.connect + errors.read + errors.write + errors.timeout))
end
