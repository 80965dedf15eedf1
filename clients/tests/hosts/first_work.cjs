// Opens many reservations with keys at once, and ends when the first one may begin its work.

const { Client } = require("holdfast");

const client = new Client(process.env.HOLDFAST_URLS.split(",")[0], { connectionsMax: 2 });
for (let key = 0; key < 100; key++) {
  client.openReservation({ "first_work.cjs": { by: -1 } }, { key: `${key}` }).then(() => process.exit(0));
}
