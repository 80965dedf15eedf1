import assert from "node:assert/strict";
import test from "node:test";
import { setTimeout as pause } from "node:timers/promises";

const post = (url) => fetch(url, { method: "POST" });
const control = async (path) => assert.ok((await post(`${process.env.HOLDFAST_CONTROL}/${path}`)).ok);

async function bill(call) {
  for (;;) {
    const response = await post(`http://127.0.0.1:8000/bill/${call}`).catch(() => undefined);
    if (response?.ok) return response.json();
    await pause(100);
  }
}

test("a retry after a crash is billed once", async () => {
  await bill(1);
  await control("next-command?fault=broken-after-commit&id=calls:@acme&kill=server");
  await assert.rejects(post("http://127.0.0.1:8000/bill/2"));
  await control("heal");
  assert.equal(await bill(2), 2);
});
