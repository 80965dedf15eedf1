-- wrk's atomic requests on three entities of one customer, for tools/measure.
-- Arguments: "metered" or "paid", the number of customers, and 12 characters that begin the keys of this run.
-- A metered call is one request. A paid call is two: a reservation and its settlement.
-- wrk does not say which request a response belongs to, so a call is settled after LAG later ones were reserved.

local LAG = 256

-- In the result, # stands for the customer and $ for the name of the call.
local function template(kind, command, payloads)
    local items = {}
    for i, pair in ipairs(payloads) do
        items[i] = ('{"id":"%s:@#","command":"%s","payload":{%s}}'):format(pair[1], command, pair[2])
    end
    return ('{"kind":"%s","commands":[%s]}'):format(kind, table.concat(items, ","))
end

local ADD = '"by":1,"max":1000000000'
local QUOTA = '"hold":"$","by":100,"max":1000000000000000'
local METER = template("counter", "add", { { "rate", ADD }, { "quota", ADD }, { "usage", ADD } })
local RESERVE = template("ledger", "reserve", {
    { "credit", '"hold":"$","by":-100,"min":-1000000000000000' }, { "org", QUOTA }, { "user", QUOTA } })
local SETTLE = template("ledger", "settle", {
    { "credit", '"hold":"$","by":-37' }, { "org", '"hold":"$","by":37' }, { "user", '"hold":"$","by":37' } })

local threads = {}
local isPaid, customers, prefix
local sent, isSettling = 0, false
-- Global, so that `done` can read them.
finished, refused = 0, 0

function setup(thread) table.insert(threads, thread) end

function init(arguments) isPaid, customers, prefix = arguments[1] == "paid", tonumber(arguments[2]), arguments[3] end

local function post(body, number, keyPrefix)
    local name = ("%s%08d"):format(prefix, number)
    local headers = { ["Content-Type"] = "application/json", ["Idempotency-Key"] = keyPrefix .. name }
    local filled = body:gsub("[#$]", { ["#"] = number * 7919 % customers, ["$"] = name })
    return wrk.format("POST", "/v1/atomic", headers, filled)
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
    if status ~= 200 then
        refused = refused + 1
    elseif not isPaid or body:find('"overrun"', 1, true) then
        finished = finished + 1
    end
end

function done(summary, latency)
    local errors, count = summary.errors, threads[1]:get("finished")
    print(string.format(
        '{"operations":%d,"operations_per_second":%f,"p50_milliseconds":%f,"p99_milliseconds":%f,' ..
        '"errors":{"refused":%d,"broken":%d}}',
        count, count / summary.duration * 1e6, latency:percentile(50) / 1e3, latency:percentile(99) / 1e3,
        threads[1]:get("refused"), errors.connect + errors.read + errors.write + errors.timeout))
end
