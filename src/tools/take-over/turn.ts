/**
 * Waits until the cluster can spare this server. A Consul server cannot claim the turn as `consul restart` does, so
 * each server has a time slot, by its place among the addresses, and stops only early in its own. Of several
 * take-overs that begin at once, the next one then finds the previous server down. That needs synchronized clocks.
 */
import { pause } from '../../api/transport/retry.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Millis } from '../../base/text/units.ts'
import type { Servers } from './servers.ts'
import type { Session } from './session.ts'

const SLOT_MS: Millis = 5_000
/** The rest of a slot allows for the difference of the clocks. */
const STOP_WITHIN_MS: Millis = 3_000
/** Fewer servers have no quorum without one of them, however long they wait. */
export const SPARING_SERVERS_MIN = 3

/** The time from `now` until the next slot of the server at that place begins. */
export function untilSlot(now: Millis, place: number, count: number): Millis {
  const round = count * SLOT_MS
  return (place * SLOT_MS - (now % round) + round) % round
}

/** Stop the server as soon as this returns. @throws Error if the cluster cannot spare it within the timeout */
export async function awaitTurn(session: Session, servers: Servers, addresses: readonly string[]): Promise<void> {
  const { io, force, signal, timeoutMs } = session
  if (addresses.length < SPARING_SERVERS_MIN) return
  if (force) return resign(session, servers)
  const deadline = Date.now() + timeoutMs
  const place = [...addresses].sort().indexOf(servers.self)
  for (let shown = ''; ;) {
    await pause(untilSlot(Date.now(), place, addresses.length), signal)
    signal.throwIfAborted()
    const slotStart = Date.now()
    const obstacle = await servers.obstacle(addresses)
    if (obstacle === undefined) await resign(session, servers)
    if (obstacle === undefined && Date.now() - slotStart <= STOP_WITHIN_MS) return
    const reason = obstacle ?? 'the servers respond too slowly'
    if (Date.now() > deadline) throw new Error(`${reason}. To go on anyway, pass -force`)
    if (reason !== shown) io.err(`Waiting: ${reason}`)
    shown = reason
  }
}

async function resign({ io }: Session, servers: Servers): Promise<void> {
  if (!(await servers.leads())) return
  try {
    await servers.transferLeadership()
    io.out('Transferred leadership.')
  } catch (error) {
    const needs = 'The transfer needs Consul 1.15, and with ACLs a token with operator:write'
    io.err(`Warning: this server leads, so writes pause for an election (${messageOf(error)}). ${needs}.`)
  }
}
