-- A script for Redis that does Holdfast's job: it remembers the key with its answer, and appends an event.
-- Arguments: a number that chooses one of 1,000 counters, and the key.

local counter = "bench-" .. (tonumber(ARGV[1]) % 1000)
local key = counter .. ":" .. ARGV[2]
local earlier = redis.call("GET", key)
if earlier then return earlier end
local balance = redis.call("INCRBY", counter, 1)
redis.call("SET", key, balance, "EX", 600)
redis.call("XADD", counter .. ":events", "*", "by", 1, "key", ARGV[2])
return balance
