// Makes the calls of `tools/measure client-calls` through one Node.js client, and reports their CPU time and duration.
//
// Usage: caller.cjs holdfast|postgres ADDRESS CALLERS
// Each line of the input names a job and a number of calls. The jobs are those of caller.py.

const { createInterface } = require("node:readline");
const statements = require("./statements.json");

const [system, address, callers] = process.argv.slice(2);
const customers = 1_000;
const limit = 1e15;

function holdfastJobs() {
  const client = new (require("holdfast").Client)(address);
  return {
    increment: (customer, key) => client.counter(`bench-${customer}`).add({ by: 1 }, { key }),
    read: (customer) => client.counter(`bench-${customer}`).balance(),
    metered(customer, key) {
      const counters = ["rate", "quota", "usage"].map((name) => client.counter(`${name}:@${customer}`));
      const commands = counters.map((counter) => counter.prepare.add({ by: 1, max: limit }));
      return client.atomic(commands, { key });
    },
    paid(customer, key) {
      const estimates = {
        [`credit:@${customer}`]: { by: -100, min: -limit },
        [`org:@${customer}`]: { by: 100, max: limit },
        [`user:@${customer}`]: { by: 100, max: limit },
      };
      const work = (hold) => {
        hold.cost = 37;
      };
      return client.reserve(estimates, work, { key });
    },
  };
}

function postgresJobs() {
  const pool = new (require("pg").Pool)({ connectionString: address, max: Number(callers), idleTimeoutMillis: 0 });
  const query = (name, ...values) => pool.query({ name, text: statements[name], values });
  return {
    increment: (customer, key) => query("increment", `bench-${customer}`, key),
    read: (customer) => query("read", `bench-${customer}`),
    metered: (customer, key) => query("metered", `${customer}`, key),
    async paid(customer, key) {
      await query("reserve", key, customer + 1);
      await query("settle", key);
    },
  };
}

async function main() {
  const jobs = system === "holdfast" ? holdfastJobs() : postgresJobs();
  for await (const line of createInterface({ input: process.stdin })) {
    const [name, count] = line.split(" ");
    const draw = () => [Math.floor(Math.random() * customers), crypto.randomUUID()];
    const waiting = Array.from({ length: Number(count) }, draw);
    const call = async () => {
      while (waiting.length > 0) await jobs[name](...waiting.pop());
    };
    const [before, start] = [process.cpuUsage(), performance.now()];
    await Promise.all(Array.from({ length: Number(callers) }, call));
    const { user, system: kernel } = process.cpuUsage(before);
    console.log(`${(user + kernel) / 1e6} ${(performance.now() - start) / 1e3}`);
  }
  process.exit();
}

main();
