-- wrk's increments of counters, for tools/measure. It prints one JSON object with the keys of `holdfast bench --json`.
-- Arguments: the number of counters, increments in a batch (0: single requests), the start of every idempotency key
-- ("": no keys), and milliseconds between a connection's requests. PORTS lists a port for each thread.
-- Requests are put together from prepared pieces, as the load shares the processors with the nodes.

local ITEM = '{"kind":"counter","id":"bench-%d","command":"increment","payload":{"by":1},"key":"%s'
local heads, tails, threads = {}, {}, {}
local counters, size, prefix, pause
local sent = 0
-- Global, so that `done` can read them.
accepted, refused = 0, 0

function setup(thread)
    local ports = {}
    for port in (os.getenv("PORTS") or wrk.port):gmatch("%d+") do table.insert(ports, port) end
    thread.addr = wrk.lookup(wrk.host, ports[#threads % #ports + 1])[1]
    thread:set("number", #threads)
    table.insert(threads, thread)
end

function init(arguments)
    counters, size, prefix, pause = tonumber(arguments[1]), tonumber(arguments[2]), arguments[3], tonumber(arguments[4])
    math.randomseed(number)
    local headers = { ["Content-Type"] = "application/json" }
    for name, value in pairs(wrk.headers) do headers[name] = value end
    if prefix ~= "" then prefix, headers["Idempotency-Key"] = prefix .. number, prefix .. number .. "#" end
    for i = 1, counters do
        if size > 0 then
            heads[i] = ITEM:format(i - 1, prefix)
        else
            local path = "/v1/entities/counter/bench-" .. (i - 1) .. "/increment"
            heads[i], tails[i] = wrk.format("POST", path, headers, '{"by":1}'):match("([^#]*)#?(.*)")
        end
    end
    -- wrk skips the work for these if they are nil.
    if size == 0 then response = nil end
    if pause == 0 then delay = nil end
end

function request()
    if size == 0 then
        local i = math.random(counters)
        sent = sent + 1
        return prefix == "" and heads[i] or heads[i] .. sent .. tails[i]
    end
    local items = {}
    for i = 1, size do items[i] = heads[math.random(counters)] .. (sent + i) .. '"}' end
    sent = sent + size
    local body = '{"requests":[' .. table.concat(items, ",") .. "]}"
    return wrk.format("POST", "/v1/batch", { ["Content-Type"] = "application/json" }, body)
end

function response(_, _, body)
    local count, at = 0, body:find('{"status":200,', 1, true)
    while at do count, at = count + 1, body:find('{"status":200,', at + 1, true) end
    accepted, refused = accepted + count, refused + size - count
end

function delay() return pause end

function done(summary, latency)
    local errors, good, bad = summary.errors, 0, 0
    for _, thread in ipairs(threads) do good, bad = good + thread:get("accepted"), bad + thread:get("refused") end
    if good + bad == 0 then good, bad = summary.requests - errors.status, errors.status end
    print(string.format(
        '{"operations":%d,"operations_per_second":%f,"p50_milliseconds":%f,"p99_milliseconds":%f,' ..
        '"p999_milliseconds":%f,"errors":{"refused":%d,"broken":%d}}',
        good, good / summary.duration * 1e6, latency:percentile(50) / 1e3, latency:percentile(99) / 1e3,
        latency:percentile(99.9) / 1e3, bad, errors.connect + errors.read + errors.write + errors.timeout))
end
