/** Leader election: the instance whose session holds the lock on a key is the leader. */
import type { Consul } from 'proconsul/api'
import { pause } from './signals.ts'

export interface Candidate {
  key: string
  /** Stored in the key, so that others can see who leads. */
  name: string
  shutdown: AbortSignal
  log(message: string): void
}

/** The leader's work. It must return soon after `ended` aborts. By returning earlier, it gives up the leadership. */
export type Lead = (fencingToken: number, ended: AbortSignal) => Promise<void>

/** Runs `lead` whenever this instance is elected, until the shutdown. */
export async function campaign(consul: Consul, candidate: Candidate, lead: Lead): Promise<void> {
  const { shutdown, log } = candidate
  while (!shutdown.aborted) {
    try {
      await serveOneTerm(consul, candidate, lead)
    } catch (error) {
      if (!shutdown.aborted) log(`election failed: ${error}`)
    }
    // Do not spin while the agent is down, and let another candidate go first.
    await pause(1000, shutdown)
  }
}

async function serveOneTerm(consul: Consul, { key, name, shutdown, log }: Candidate, lead: Lead): Promise<void> {
  // The session renews itself. It ends if the renewals stop for the TTL, or if this node fails. A lock delay would keep
  // the next leader waiting in case the last one is still at work; the fencing token makes that unnecessary.
  const session = await consul.hold({ Name: name, TTL: '15s', LockDelay: '0s' })
  try {
    log('waiting for the lock')
    const signal = AbortSignal.any([shutdown, session.lost])
    // The retries let a leader outlast an election among the servers.
    const held = await consul.lock(key, { session: session.id, value: name, signal, monitorRetries: 5 })
    if (held?.fencingToken === undefined) throw new Error('the servers do not issue fencing tokens')
    log(`leading with token ${held.fencingToken}`)
    await lead(held.fencingToken, AbortSignal.any([signal, held.lost]))
    log(shutdown.aborted ? 'stepping down' : 'lost the leadership')
    await held.release()
  } finally {
    await session.release()
  }
}
