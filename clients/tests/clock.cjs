// Gives `driver.ts` the clock of `drivers.py`. Each byte is a number of milliseconds, and is sent back.

const { Socket } = require("node:net");

if (process.env.CLOCK_SOCKET) {
  let now = 0;
  performance.now = () => now;
  const ticks = new Socket({ fd: Number(process.env.CLOCK_SOCKET) });
  ticks.on("data", (tick) => {
    now += tick[0];
    ticks.write(tick);
  });
}
