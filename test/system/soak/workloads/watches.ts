/**
 * Blocking queries on long-lived HTTP/2 connections of the Go client: one is woken by a write, the next is cancelled.
 */
import { pick, type Workload } from '../soak.ts'

/** Enough keys that no step's key is overwritten by a later step. */
const KEYS = 512

export const workload: Workload = {
  stepsPerSecond: 2,
  prepare:
    ({ datacenter: { agents }, clients }) =>
    (sequence) =>
      clients.go('watch', pick(agents, sequence), {
        writer: pick(agents, sequence + 2).address,
        key: `soak/watched/${sequence % KEYS}`,
        value: String(sequence),
      }),
}
