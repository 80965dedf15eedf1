// The streamed call of the guide, in a CommonJS server. Its argument is the descriptor of a listening socket.

const { createServer } = require("node:http");
const { setTimeout: pause } = require("node:timers/promises");
const { Client, Refused } = require("holdfast");

const client = new Client(process.env.HOLDFAST_URLS);

async function chat(request, response) {
  const { pathname, searchParams } = new URL(request.url, "http://127.0.0.1");
  const estimates = { [`credit:@${pathname.split("/").at(-1)}`]: { by: -100, min: 0 } };
  const hold = await client.openReservation(estimates, { note: searchParams.get("call"), releaseIn: 10 });
  hold.cost = 0;
  try {
    for (const word of searchParams.get("prompt").split(" ")) {
      await pause(10);
      if (response.destroyed) break;
      hold.cost += 1;
      response.write(`${word.toUpperCase()}\n`);
    }
  } finally {
    await hold.settle();
  }
  response.end("[DONE]\n");
}

const server = createServer((request, response) => {
  chat(request, response).catch((error) => {
    response.statusCode = error instanceof Refused ? 402 : 500;
    response.end();
  });
});

server.listen({ fd: Number(process.argv[2]) });
process.on("SIGTERM", () => server.close(() => client.close()));
