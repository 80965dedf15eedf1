// Three customers send 30 orders for 25 lamps, and retry each order until they get a definite response.
import assert from "node:assert/strict";
import test from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { Client } from "holdfast";

async function isSold(order) {
  for (;;) {
    const response = await fetch(`http://127.0.0.1:8000/lamp/${order}`, { method: "POST" }).catch(() => undefined);
    if (response && response.status !== 503) return response.ok;
    await pause(200);
  }
}

test("each lamp is sold once", async () => {
  const client = new Client(process.env.HOLDFAST_URLS, { timeoutMilliseconds: 120_000 });
  await client.counter("stock:@lamp").add(25);
  let sold = 0;
  async function buy(customer) {
    for (let order = 0; order < 10; order++) if (await isSold(`${customer}-${order}`)) sold++;
  }
  await Promise.all(["ann", "bob", "eve"].map(buy));
  assert.equal(sold, 25);
  assert.equal(await client.counter("revenue:@lamp").get(), 25 * 2500);
});
