/** Renewals return after all leases have expired, as after an outage of the network. Each then needs a write. */
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Disposables } from '../../src/base/disposables.ts'
import type { AgentlessStatus } from '../../src/model/catalog/agentless.ts'
import { checkoutProduct } from '../datacenter/products.ts'
import { instanceOf, raftOf, registerInBulk, renewalPath, startCluster } from './cluster.ts'
import { startMeter } from './meter.ts'
import { type Plan, printSection, verdict } from './plan.ts'
import { Renewer } from './renewer.ts'

/** Of the leases of the other rows. */
const LEASES_SHARE = 0.4
const TTL_MS = 10_000
const PERIOD_MS = TTL_MS / 3
const TIMEOUT_MS = 2_000
/** The generator opens its connections first. */
const CONNECT_MS = 2_000
const SECONDS = 10
const SERVED_SHARE_MIN = 0.99
const EXPIRY_POLLS_MAX = 300

export async function measureRevival(disposables: Disposables, plan: Plan, servers: 1 | 3): Promise<void> {
  const count = Math.round(plan.leases * LEASES_SHARE)
  const cluster = await startCluster(
    disposables,
    await checkoutProduct(plan.serverConfig),
    {
      agentless: { leases: true },
    },
    servers,
  )
  const leader = cluster.servers[0]!
  const instances = Array.from({ length: count }, (_, n) => instanceOf('lease', n, count))
  await registerInBulk(leader, {
    count,
    instanceOf: (n) => instances[n]!,
    definitionOf: () => ({ TTL: `${TTL_MS}ms` }),
  })
  const expired = async () => (await leader.api<AgentlessStatus>('GET', '/v1/operator/agentless')).Leases.RecentlyFailed
  for (let polls = 0; (await expired()) < count; polls++) {
    if (polls === EXPIRY_POLLS_MAX) throw new Error('the leases do not expire')
    await sleep(200)
  }

  const before = await raftOf(leader)
  const renewer = new Renewer(cluster, instances.map(renewalPath), PERIOD_MS, TIMEOUT_MS)
  disposables.defer(() => renewer.stop())
  await sleep(CONNECT_MS)
  const stop = await startMeter(cluster.servers, plan.profileFolder && join(plan.profileFolder, 'agentless-revival'))
  renewer.registered = count
  const totals = [0]
  while (totals.length <= SECONDS) {
    await sleep(1000)
    totals.push(renewer.counts.renewed)
  }
  const { renewed, timedOut, failed, delayMsMax } = renewer.takeCounts()
  renewer.stop()
  const [{ lines }, after] = [await stop(), await raftOf(leader)]
  const share = renewed / (renewed + timedOut)
  const load = `${Math.round((count * 1000) / PERIOD_MS)} renewals a second, with a timeout of ${TIMEOUT_MS / 1000} s`
  printSection(
    `${count} leases have expired on ${servers === 1 ? 'one server' : 'three servers'}. The first ${SECONDS} s of ${load}${verdict(share >= SERVED_SHARE_MIN)}`,
    [
      `served: ${(100 * share).toFixed(1)}%; ${timedOut} timed out; ${failed} attempts failed`,
      `served in each second: ${totals
        .slice(1)
        .map((total, at) => total - totals[at]!)
        .join(', ')}`,
      `the slowest that was served took ${delayMsMax.toFixed(0)} ms`,
      `leases that are critical at the end: ${(await leader.api<unknown[]>('GET', '/v1/health/state/critical')).length}`,
      `elections: ${after.term - before.term}; Raft entries: ${after.index - before.index}`,
      ...lines,
    ],
  )
}
