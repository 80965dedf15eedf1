// A shop that sells each item once. See docs/start/first-service.md.
import { createServer } from "node:http";
import { Client, NotCommitted, OutcomeUnknown, Refused } from "holdfast";

const client = new Client(process.env.HOLDFAST_URLS);
const priceInCents = 2500;

/** Handles /ITEM/ORDER, and returns the status and body of the response. */
async function sell(path) {
  const [, item, order] = path.match(/^\/([\w-]{1,64})\/([\w-]{1,64})$/) ?? [];
  if (!order) return [404, "use /ITEM/ORDER"];
  try {
    const take = client.counter(`stock:@${item}`).prepare.add(-1, { min: 0 });
    const earn = client.counter(`revenue:@${item}`).prepare.add(priceInCents);
    const [receipt] = await client.atomic([take, earn], { key: order });
    return [200, `sold, ${receipt.reply} left`];
  } catch (error) {
    if (error instanceof Refused) return [409, "out of stock"];
    if (error instanceof NotCommitted || error instanceof OutcomeUnknown) return [503, "repeat this order"];
    console.error(error);
    return [500, "failed"];
  }
}

createServer(async (request, response) => {
  const [status, text] = await sell(request.url);
  response.writeHead(status).end(`${text}\n`);
}).listen(8000, "127.0.0.1");
