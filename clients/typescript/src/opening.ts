// Chooses how a reservation sends its requests.

import { checkSurplus } from "./arguments.js";
import { _AtomicReservation } from "./atomic-reservations.js";
import type { Cluster } from "./entities.js";
import { type _Estimates, LedgerReservation, type LedgerReservationOptions } from "./reservations.js";

export function openHolds(
  cluster: Cluster,
  estimates: _Estimates,
  options: LedgerReservationOptions,
  surplus: unknown[],
): Promise<LedgerReservation> {
  checkSurplus(surplus);
  return LedgerReservation._open(cluster, estimates, options, options.atomic ? _AtomicReservation : LedgerReservation);
}

export function runWithHolds<Result>(
  cluster: Cluster,
  estimates: _Estimates,
  work: (hold: LedgerReservation) => Result | Promise<Result>,
  options: LedgerReservationOptions,
  surplus: unknown[],
): Promise<Result> {
  if (typeof work !== "function") {
    return Promise.reject(new TypeError("the second argument of reserve() is the work, a function; nothing was sent"));
  }
  return openHolds(cluster, estimates, options, surplus).then((hold) => hold._run(work));
}
