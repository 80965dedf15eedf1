// Four callers pay until the account `stop` has money. The program prints a line for each round, and then whether
// the sum is what was answered.

import { Client, HoldfastError } from "./bank.js";

declare const process: { argv: string[] };
const client = new Client(process.argv[2].split(","));
let cents = 0;

async function pay(caller: number) {
  while (!(await client.account("stop").balance())) {
    await client.account(`p${caller}`).deposit({ cents: 1 });
    const results = await client.batch(
      Array.from({ length: 30 }, (_, number) => client.account(`p${number % 10}`).prepare.deposit({ cents: 1 })),
    );
    for (const each of results) if (each instanceof HoldfastError) throw each;
    cents += 31;
    console.log("round");
  }
}

await Promise.all([0, 1, 2, 3].map(pay));
console.log(`missing: ${cents - Number((await client.account.aggregate({ sum: "balance", prefix: "p" })).sum)}`);
