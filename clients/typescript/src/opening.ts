// Chooses how a reservation sends its requests.

import { _AtomicReservation } from "./atomic-reservations.js";
import type { Cluster } from "./entities.js";
import { type _Estimates, LedgerReservation, type LedgerReservationOptions } from "./reservations.js";

export function openHolds(
  cluster: Cluster,
  estimates: _Estimates,
  options: LedgerReservationOptions,
): Promise<LedgerReservation> {
  return LedgerReservation._open(cluster, estimates, options, options.atomic ? _AtomicReservation : LedgerReservation);
}
