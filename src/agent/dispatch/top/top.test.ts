import assert from 'node:assert/strict'
import { test } from 'node:test'
import { silentLog } from '../../../base/logging/log.ts'
import { CallerActivity, RecentCallers } from '../../../base/metrics/callers.ts'
import { allowAll } from '../../../core/acl/authorizer.ts'
import { LOG_TAG } from '../../../core/gossip/log-format.ts'
import type { SerfMember } from '../../../core/gossip/serf.ts'
import { nodeHost } from '../../../host/node.ts'
import type { TopRequest } from '../../../model/cluster/top.ts'
import { ConsulError, errorFromText } from '../../../model/errors.ts'
import { staticToken } from '../../acl/resolved-token.ts'
import { agentTop } from './agent-top.ts'
import { clusterTop } from './cluster-top.ts'
import { LOOKUPS_MAX } from './token-names.ts'

const host = nodeHost(silentLog)
const tokenOf = (secret: string) => staticToken({ ...allowAll, accessor: `${secret}-accessor` })
const REQUEST: TopRequest = {
  Token: 'reader',
  GroupBy: ['accessor'],
  Sort: 'requests',
  Limit: 3,
  Node: '',
  Local: false,
}

function request(callers: RecentCallers, address: string, token: string): CallerActivity {
  const activity = new CallerActivity(callers, 'GET /v1/kv/', address, 0)
  activity.identify(token)
  return activity
}

test('made-up tokens neither hide a heavy caller nor cause a lookup each', async () => {
  const callers = new RecentCallers(host.date())
  for (let i = 0; i < 100_000; i++) request(callers, `10.0.${i}`, i % 100 === 99 ? 'heavy' : `made-up-${i}`)
  let lookups = 0
  async function lookUp(secret: string) {
    lookups += 1
    if (secret !== 'heavy') throw new ConsulError('acl-not-found')
    return tokenOf(secret)
  }
  const resolveToken = (secret: string) => (secret === 'reader' ? tokenOf(secret) : lookUp(secret))
  const { Callers, Total } = await agentTop({ host, nodeName: 'a', callers, resolveToken }, REQUEST)
  assert.deepEqual(
    Callers.map(({ Accessor }) => Accessor),
    ['(other)', 'heavy-accessor', '(unknown)'],
  )
  assert.deepEqual([Callers[1]!.Requests, Total.Requests, lookups], [1000, 100_000, LOOKUPS_MAX])
})

test('open watches are counted exactly, although their callers were evicted', async () => {
  const callers = new RecentCallers(host.date())
  for (let i = 0; i < 10_000; i++) request(callers, `10.0.${i}`, i < 7 ? 'early' : `node-${i}`).beginWatch()
  const { Callers, Total } = await agentTop(
    { host, nodeName: 'a', callers, resolveToken: tokenOf },
    { ...REQUEST, Sort: 'watches' },
  )
  assert.deepEqual([Callers[0]!.Accessor, Callers[0]!.Watches, Total.Watches], ['early-accessor', 7, 10_000])
})

test("the servers' reports are summed, and those of Consul and of older versions are named as missing", async () => {
  const callers = new RecentCallers(host.date())
  request(callers, '10.0.0.1', 'app')
  const deps = { host, callers, resolveToken: tokenOf }
  const member = (name: string, status = 'alive') =>
    ({
      name,
      addr: name,
      status,
      tags: {
        role: 'consul',
        build: '1.16.4:a',
        dc: 'dc1',
        vsn: '2',
        port: '8300',
        ...(name !== 'consul' && { [LOG_TAG]: '1' }),
      },
    }) as unknown as SerfMember
  const servers = () => [
    member('a'),
    member('b'),
    member('consul'),
    member('down', 'failed'),
    member('gone', 'left'),
    member('old'),
  ]
  async function call(address: string, _: string, args: TopRequest) {
    if (address !== 'b:8300') throw errorFromText("rpc: can't find method Operator.Top")
    return agentTop({ ...deps, nodeName: 'b' }, args)
  }
  const { Callers, Agents } = await clusterTop({ ...deps, nodeName: 'a', servers, pool: { call } as never }, REQUEST)
  assert.deepEqual(
    Callers.map(({ Accessor, Requests }) => [Accessor, Requests]),
    [['app-accessor', 2]],
  )
  assert.deepEqual(Object.fromEntries(Agents.map((agent) => [agent.Node, agent.Error])), {
    a: '',
    b: '',
    consul: 'it runs Consul, which does not record its callers',
    down: 'gossip has marked it as failed',
    old: 'its version does not record its callers',
  })
})
