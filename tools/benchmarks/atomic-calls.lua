-- wrk's atomic requests on three entities of one customer, for tools/measure.
-- Arguments: "metered" or "paid", the number of customers, and 12 characters that begin the keys of this run.
-- A metered call is one request. A paid call is two: a reservation and its settlement.
-- wrk does not say which request a response belongs to, so a call is settled after LAG later ones were reserved.

local LAG = 256

-- The result is a format that takes the customer and the name of the call, once for each entity.
local function template(kind, command, payloads)
    local items = {}
    for i, pair in ipairs(payloads) do
        items[i] = ('{"id":"%s:@%%d","command":"%s","payload":{%s}}'):format(pair[1], command, pair[2])
    end
    return ('{"kind":"%s","commands":[%s]}'):format(kind, table.concat(items, ","))
end

-- %.0s skips the name.
local ADD = '%.0s"by":1,"max":1000000000'
local QUOTA = '"hold":"%s","by":100,"max":1000000000000000'
local METER = template("counter", "add", { { "rate", ADD }, { "quota", ADD }, { "usage", ADD } })
local RESERVE = template("ledger", "reserve", {
    { "credit", '"hold":"%s","by":-100,"min":-1000000000000000' }, { "org", QUOTA }, { "user", QUOTA } })
local SETTLE = template("ledger", "settle", {
    { "credit", '"hold":"%s","by":-37' }, { "org", '"hold":"%s","by":37' }, { "user", '"hold":"%s","by":37' } })

local threads = {}
local isPaid, customers, prefix, head
local sent, isSettling = 0, false
-- Global, so that `done` can read it.
settled = nil

function setup(thread) table.insert(threads, thread) end

function init(arguments)
    isPaid, customers, prefix = arguments[1] == "paid", tonumber(arguments[2]), arguments[3]
    head = "POST /v1/atomic HTTP/1.1\r\nHost: " .. wrk.headers.Host .. "\r\nContent-Type: application/json\r\n"
    -- wrk shares the CPUs with the node, and needs less of them if it does not pass responses to Lua.
    if isPaid then settled = 0 else response = nil end
end

local function post(format, number, keyPrefix)
    local customer, name = number * 7919 % customers, ("%s%08d"):format(prefix, number)
    local body = format:format(customer, name, customer, name, customer, name)
    return ("%sIdempotency-Key: %s%s\r\nContent-Length: %d\r\n\r\n%s"):format(head, keyPrefix, name, #body, body)
end

function request()
    if isSettling then
        isSettling = false
        return post(SETTLE, sent - LAG, "settle:")
    end
    sent = sent + 1
    -- This key has 36 characters, like PostgreSQL's.
    if not isPaid then return post(METER, sent, "metered-request:") end
    -- wrk asks for the first request only to check it.
    isSettling = sent > LAG + 1
    return post(RESERVE, sent, "")
end

function response(status, _, body)
    if status == 200 and body:find('"overrun"', 1, true) then settled = settled + 1 end
end

function done(summary, latency)
    local errors = summary.errors
    local count = threads[1]:get("settled") or summary.requests - errors.status
    print(string.format(
        '{"operations":%d,"operations_per_second":%f,"p50_milliseconds":%f,"p99_milliseconds":%f,' ..
        '"errors":{"refused":%d,"broken":%d}}',
        count, count / summary.duration * 1e6, latency:percentile(50) / 1e3, latency:percentile(99) / 1e3,
        errors.status, errors.connect + errors.read + errors.write + errors.timeout))
end
