import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Fields, silentLog } from '../../base/logging/log.ts'
import { NO_METRICS } from '../../base/metrics/metrics.ts'
import { allowAll, denyAll } from '../../core/acl/authorizer.ts'
import type { TaggedMember } from '../../core/gossip/feature-support.ts'
import { lanMember } from '../../core/gossip/members.ts'
import { requestUse } from '../../core/methods/feature-uses.ts'
import { NO_QUERY, TEMPLATE_TYPE } from '../../model/catalog/prepared-query.ts'
import type { FeatureUse } from '../../model/features.ts'
import { staticToken } from '../acl/resolved-token.ts'
import { makeFeatureGate } from './feature-gate.ts'
import { REPEAT_MS, selectionWatcher } from './reads/ignored-selection.ts'
import { supportedFeatures, type TaggedPools } from './supported-features.ts'

const LOCAL: FeatureUse = { feature: 'templated-policies' }
const FEDERATED: FeatureUse = { ...LOCAL, federated: true }
const { Tags: CURRENT } = lanMember(
  {
    server: true,
    nodeName: 'x',
    nodeId: 'x',
    datacenter: 'dc1',
    advertiseAddr: '',
    advertiseAddrWan: '',
    bootstrap: false,
    bootstrapExpect: 0,
    ports: { server: 1, serfLan: 2, serfWan: 3 },
  },
  '1.16.4',
)
const { proconsul_ft: _, ...EARLIER } = CURRENT
const { proconsul: __, ...CONSUL } = EARLIER
const ours: TaggedMember = { name: 'ours', tags: CURRENT, status: 'alive' }
const consul = (build: string, dc = 'dc1', status: TaggedMember['status'] = 'alive'): TaggedMember => ({
  name: `old.${dc}`,
  tags: { ...CONSUL, build: `${build}:abc`, dc },
  status,
})

function gateOf(lan: TaggedMember[], wan?: TaggedMember[]) {
  let notify = (_: unknown, __: TaggedMember) => {}
  const pools: TaggedPools = {
    lanMembers: () => lan,
    wan: wan && { serf: { members: () => wan } },
    onMember: (_, run) => {
      notify = run
    },
  }
  const gate = makeFeatureGate({
    datacenter: 'dc1',
    hasProxy: (node) => node === 'edge',
    pools,
    supported: supportedFeatures('dc1', pools),
    resolveToken: (secret) => staticToken(secret === 'root' ? allowAll : { all: false, allowed: () => false }),
  })
  return { ...gate, join: (member: TaggedMember) => notify(lan.push(member), member) }
}

test('a feature needs its Consul version, or a Proconsul release that advertises it', () => {
  const refusal = (server: TaggedMember, use = LOCAL) => gateOf([ours, server]).refusal(use)
  assert.match(
    refusal(consul('1.16.4'))!,
    /^templated policies cannot be used yet: server "old.dc1" runs Consul 1.16.4,/,
  )
  assert.match(refusal({ ...ours, tags: EARLIER })!, /runs an earlier release of Proconsul/)
  assert.match(refusal(consul('1.21.5'), { feature: 'service-ports' })!, /named service ports.*Consul 1\.22/)
  assert.notEqual(refusal(consul('1.8.7', 'dc1', 'failed')), undefined)
  const client = { ...consul('1.16.4'), tags: { role: 'node', build: '1.16.4:' } }
  for (const fine of [consul('1.17.0'), consul('2.0.1'), consul('1.16.4', 'dc1', 'left'), client]) {
    assert.equal(refusal(fine), undefined)
  }
})

test('later settings of proxies wait for the client agents that have a proxy', async () => {
  const use: FeatureUse = { feature: 'entries-1.17', federated: true }
  const client = (name: string, more = {}): TaggedMember => ({
    name,
    tags: { role: 'node', build: '2.0.1:', ...more },
    status: 'alive',
  })
  const gate = gateOf([ours, client('edge')])
  await assert.rejects(gate.check(use, { Token: 'root' })!, /the client agent "edge" runs .* its proxies would ignore/)
  await assert.rejects(gate.check(use, {})!, /yet: a client agent runs/)
  assert.equal(gate.check(LOCAL, {}), undefined)
  const upgraded = client('edge', { proconsul_ft: CURRENT.proconsul_ft })
  for (const fine of [client('plain'), upgraded, { ...client('edge'), status: 'left' as const }])
    assert.equal(gateOf([ours, fine]).check(use, {}), undefined)
})

test('a server that joins takes effect', () => {
  const gate = gateOf([ours])
  assert.equal(gate.check(LOCAL, {}), undefined)
  gate.join(consul('1.16.4'))
  assert.notEqual(gate.refusal(LOCAL), undefined)
})

test('other datacenters count for federated objects and as the target', async () => {
  const gate = gateOf([ours], [ours, consul('1.16.4', 'dc2')])
  assert.equal(gate.check(LOCAL, {}), undefined)
  assert.equal(gate.check(LOCAL, { Datacenter: 'dc3' }), undefined)
  await assert.rejects(gate.check(FEDERATED, { Token: 'root' })!, /old\.dc2/)
  await assert.rejects(gate.check(LOCAL, { Datacenter: 'dc2', Token: 'root' })!, /old\.dc2/)
})

test('a client agent checks its own servers for any target, since they forward', async () => {
  const lan = [ours, consul('1.16.4')]
  await assert.rejects(gateOf(lan).check(LOCAL, { Datacenter: 'dc2', Token: 'root' })!, /old\.dc1/)
  assert.equal(gateOf(lan, []).check(LOCAL, { Datacenter: 'dc2' }), undefined)
})

test('the server is not named to a token that may not see it', async () => {
  await assert.rejects(gateOf([consul('1.16.4')]).check(LOCAL, {})!, /yet: a server runs an older version,/)
  assert.match(gateOf([consul('1.16.4')]).refusal(LOCAL, denyAll)!, /yet: a server runs an older version,/)
})

test('a prepared query whose selection a server may ignore is answered, counted, and logged with that server', async () => {
  let [now, count] = [0, 0]
  const warned: unknown[] = []
  const gate = gateOf([ours], [ours, consul('2.0.1', 'dc2')])
  const counter = () => ({
    ...NO_METRICS.counter(''),
    add(n: number) {
      count += n
    },
  })
  const log = { ...silentLog, warn: (_: string, fields?: Fields) => void warned.push(fields) }
  const watch = selectionWatcher({ now: () => now, metrics: { ...NO_METRICS, counter } }, gate, log)
  const Selection = { Region: '', Zone: '', Policies: [{ Service: 'web', FailOpen: true }, { Service: 'db' }] }
  async function execute(Service: string, Datacenter = '') {
    const [args, reply] = [{ QueryIDOrName: 'q', Selection, Datacenter }, { Service } as never]
    assert.equal(await watch('PreparedQuery.Execute', args, Promise.resolve(reply)), reply)
  }
  await execute('web')
  for (const service of ['db', 'other']) await execute(service, 'dc2')
  assert.deepEqual([count, warned], [0, []])
  gate.join({ name: 'earlier', tags: { ...CURRENT, proconsul_ft: '3' }, status: 'alive' })
  for (const datacenter of ['', 'dc2', 'dc1', 'dc2']) await execute('web', datacenter)
  assert.equal(count, 4)
  assert.deepEqual(warned, [
    { server: 'earlier', version: 'an earlier release of Proconsul', service: 'web' },
    { server: 'old.dc2', version: 'Consul 2.0.1', service: 'web' },
  ])
  now = REPEAT_MS
  await execute('web')
  assert.equal(warned.length, 3)
})

test('nothing is negotiated with an outdated server, but the features that it stores stay in effect', () => {
  const at = (proconsul_ft: string) => gateOf([ours, { ...ours, tags: { ...CURRENT, proconsul_ft } }])
  for (const feature of ['exactly-once', 'renewal-batches', 'unsynced-reports'] as const) {
    assert.equal(at('13').refusal({ feature }), undefined)
    assert.match(at('12').refusal({ feature })!, /runs an earlier release of Proconsul/)
  }
  for (const feature of ['drains', 'kv-expiry', 'service-ports', 'virtual-ip-ranges'] as const)
    assert.equal(at('12').refusal({ feature }), undefined)
  assert.match(at('6').refusal({ feature: 'drains' })!, /runs an earlier release of Proconsul/)
  const renewal = requestUse('Agentless.Renew', { Node: 'n', CheckID: 'c', Status: 'passing', Output: '' })!
  assert.equal(at('12').check(renewal, {}), undefined)
})

test('a query template with a condition waits for the servers of 0.7.0, and not for Consul 1.16', () => {
  const useOf = (Service: string) =>
    requestUse('PreparedQuery.Apply', {
      Op: 'create',
      Query: {
        ...NO_QUERY,
        Template: { ...NO_QUERY.Template, Type: TEMPLATE_TYPE },
        Service: { ...NO_QUERY.Service, Service: Service.replaceAll('@', '$') },
      },
    })
  for (const plain of ['@{name.full}', '@{match(1)}=@{match(2)}', '@{"true?"}', '@{?}'])
    assert.equal(useOf(plain), undefined)
  const earlier: TaggedMember = { name: 'earlier', tags: { ...CURRENT, proconsul_ft: '13' }, status: 'alive' }
  for (const text of ['@{"1" ? 1 : 2}', '@{true}', '@{1 < 2}', '@{!"1"}']) {
    assert.match(gateOf([ours, earlier]).refusal(useOf(text)!)!, /^conditions in query templates cannot be used yet/)
    assert.equal(gateOf([ours, consul('1.16.4')]).refusal(useOf(text)!), undefined)
  }
})
