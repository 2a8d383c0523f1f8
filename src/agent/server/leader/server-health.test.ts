import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { SerfMember } from '../../../core/gossip/serf.ts'
import type { AutopilotConfig } from '../../../model/cluster/autopilot.ts'
import type { ServerStats } from '../../../model/cluster/status.ts'
import { healthFromFollower } from './server-health.ts'

const LEADER = '10.0.0.1:8300'
const CURRENT: ServerStats = { LastContact: '10ms', LastTerm: 3, LastIndex: 1000 }

/** @param stats of the three servers, the leader first */
function healthOf(stats: (ServerStats | undefined)[], leader = LEADER) {
  const numbers = [1, 2, 3]
  const tags = (n: number) => ({ role: 'consul', dc: 'dc1', id: `${n}`, port: '8300', raft_vsn: '3' })
  const members = numbers.map((n) => ({ name: `s${n}`, addr: `10.0.0.${n}`, status: 'alive', tags: tags(n) }))
  return healthFromFollower({
    datacenter: 'dc1',
    peers: numbers.map((n) => ({ id: `${n}`, address: `10.0.0.${n}:8300`, suffrage: 'voter' })),
    members: members as unknown as SerfMember[],
    statsOf: async (id) => stats[Number(id) - 1],
    leader,
    config: { LastContactThreshold: 200e6, MaxTrailingLogs: 250 } as AutopilotConfig,
    host: { now: () => 0, date: () => 0 },
  })
}

test('a follower compares each server with the leader', async () => {
  assert.deepEqual(await healthOf([CURRENT, CURRENT, CURRENT]), { Healthy: true, FailureTolerance: 1 })
  for (const third of [undefined, { ...CURRENT, LastIndex: 700 }, { ...CURRENT, LastTerm: 2 }])
    assert.deepEqual(await healthOf([CURRENT, CURRENT, third]), { Healthy: false, FailureTolerance: 0 })
})

test('a cluster is unhealthy without a leader that responds', async () => {
  assert.deepEqual(await healthOf([CURRENT, CURRENT, CURRENT], ''), { Healthy: false, FailureTolerance: 0 })
  assert.deepEqual(await healthOf([undefined, CURRENT, CURRENT]), { Healthy: false, FailureTolerance: 0 })
})
