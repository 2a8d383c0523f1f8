/**
 * An application that keeps a session, and one that keeps a lease, with the shortest TTL and the fewest renewals for
 * which docs/reference/failures.md promises that they survive. Each counts a loss, and then gets a new one.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { NANOS_PER_MS } from '../../../src/base/text/units.ts'
import { NO_CHECK } from '../../../src/model/catalog/health.ts'
import { NO_SESSION } from '../../../src/model/kv/session.ts'
import { counted } from '../counts.ts'
import { agentToken, leaseNode, nodeAddress, nodeName, TTL_MS } from '../workload.ts'
import type { Client } from './client.ts'

/** As in the Go client's `RenewPeriodic`. */
const RETRY_MS = 1000
const CheckID = 'lease'

export interface Holder {
  agent: number
  client: Pick<Client, 'call'>
  isStopped(): boolean
  onError(error: unknown): void
}

export function holdSession(holder: Holder): Promise<void> {
  const { agent, client } = holder
  const common = { Datacenter: 'dc1', Token: agentToken(agent) }
  const Session = { ...NO_SESSION, Node: nodeName(agent), TTL: `${TTL_MS}ms` }
  let id: string | undefined
  return keepRenewing(holder, TTL_MS / 2, async () => {
    id ??= await client.call('Session.Apply', { ...common, Op: 'create', Session }, 'write')
    const { Sessions } = await client.call('Session.Renew', { ...common, SessionID: id, Session: id }, 'read')
    if (Sessions?.length) return
    counted.lostSessions += 1
    id = undefined
  })
}

export function holdLease(holder: Holder): Promise<void> {
  const { agent, client } = holder
  const common = { Datacenter: 'dc1', Token: agentToken(agent), Node: leaseNode(agent) }
  const Definition = { ...NO_CHECK.Definition, TTL: TTL_MS * NANOS_PER_MS }
  const Check = { ...NO_CHECK, Node: common.Node, CheckID, Name: CheckID, Status: 'passing' as const, Definition }
  let isRegistered = false
  return keepRenewing(holder, TTL_MS / 3, async () => {
    if (!isRegistered) await client.call('Catalog.Register', { ...common, Address: nodeAddress(agent), Check }, 'write')
    const renewal = { ...common, CheckID, Status: 'passing' as const, Output: '' }
    isRegistered = true
    isRegistered = (await client.call('Agentless.Extend', renewal, 'read')).Outcome === 'renewed'
    if (!isRegistered) counted.lostLeases += 1
  })
}

export async function keepRenewing(
  { isStopped, onError }: Pick<Holder, 'isStopped' | 'onError'>,
  intervalMs: number,
  renew: () => Promise<void>,
): Promise<void> {
  while (!isStopped()) {
    try {
      await renew()
      await sleep(intervalMs, undefined, { ref: false })
    } catch (error) {
      if (!isStopped()) onError(error)
      await sleep(RETRY_MS, undefined, { ref: false })
    }
  }
}
