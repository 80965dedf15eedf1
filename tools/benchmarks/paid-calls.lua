-- wrk's paid calls, for tools/measure: the two requests of the clients' `reserve` block, on credits and two quotas.
-- Arguments: the number of customers, and 12 characters that begin the names of this run's holds.
-- wrk does not tell which request an answer belongs to, so a call is settled once LAG later ones were reserved.

local LAG = 256
local RESERVE = '{"kind":"ledger","id":"%s:%d","command":"reserve","key":"%s","payload":{"hold":"%s",%s}}'
local SETTLE = '{"hold":"%s","by":-37,"also":[{"id":"org:%d","by":37,"hold":"%s"},{"id":"user:%d","by":37,"hold":"%s"}]}'
local threads = {}
local customers, prefix
local sent, isSettling = 0, false
-- Global, so that `done` can read them.
settled, refused = 0, 0

function setup(thread) table.insert(threads, thread) end

function init(arguments) customers, prefix = tonumber(arguments[1]), arguments[2] end

local function call(number) return ("%s%08d"):format(prefix, number), number * 7919 % customers end

function request()
    local headers = { ["Content-Type"] = "application/json" }
    if isSettling then
        isSettling = false
        local name, customer = call(sent - LAG)
        headers["Idempotency-Key"] = "settle:" .. name
        local path = "/v1/entities/ledger/credit:" .. customer .. "/settle?wait=10"
        return wrk.format("POST", path, headers, SETTLE:format(name, customer, name, customer, name))
    end
    sent = sent + 1
    -- wrk asks for the first request only to check it.
    isSettling = sent > LAG + 1
    local name, customer = call(sent)
    local quota = '"by":100,"max":1000000000000000'
    return wrk.format("POST", "/v1/batch", headers, '{"requests":[' .. table.concat({
        RESERVE:format("credit", customer, name, name, '"by":-100,"min":-1000000000000000'),
        RESERVE:format("org", customer, name, name, quota), RESERVE:format("user", customer, name, name, quota),
    }, ",") .. "]}")
end

function response(status, _, body)
    if status ~= 200 or body:find('"error"', 1, true) then
        refused = refused + 1
    elseif body:sub(1, 8) == '{"reply"' then
        settled = settled + 1
    end
end

function done(summary, latency)
    local errors, count = summary.errors, threads[1]:get("settled")
    print(string.format(
        '{"operations":%d,"operations_per_second":%f,"p50_milliseconds":%f,"p99_milliseconds":%f,' ..
        '"errors":{"refused":%d,"broken":%d}}',
        count, count / summary.duration * 1e6, latency:percentile(50) / 1e3, latency:percentile(99) / 1e3,
        threads[1]:get("refused"), errors.connect + errors.read + errors.write + errors.timeout))
end
