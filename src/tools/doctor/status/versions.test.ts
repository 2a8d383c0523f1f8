import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { AgentMember } from '../../../api/index.ts'
import { formatStatus } from './format.ts'
import type { Status } from './status.ts'
import { releasesInUse } from './versions.ts'

const CONSUL = { build: '1.16.4:beef1234' }
const levelled = (proconsul_ft: string) => ({ build: '1.16.4:', proconsul_ft })
const CURRENT = { ...levelled('11'), proconsul_v: '0.10.0' }
const [LEFT, FAILED] = [3, 4]

const member = (Name: string, tags: object, Status = 1) =>
  ({ Name, Status, Tags: { role: Name.startsWith('s') ? 'consul' : 'node', ...tags } }) as unknown as AgentMember

function linesOf(members: AgentMember[], rest: Partial<Status> = {}): string[] {
  const status: Status = { Status: 'passing', Leader: 's1', Unchecked: [], Versions: releasesInUse(members), ...rest }
  return formatStatus(status, 0, (_, text) => text).split('\n')
}

test('tells the products and their versions apart, and omits agents that have left', () => {
  const releases = releasesInUse([
    member('s1', CURRENT),
    member('s2', CONSUL, FAILED),
    member('s3', { build: '1.15.0:' }, LEFT),
    member('c10', CURRENT),
    member('c2', CURRENT),
    member('c5', levelled('7')),
    member('c6', { build: '1.8.7:' }),
    member('c7', { build: '1.21.5+ent:1a2b' }),
    member('c8', { build: '\u001b[2J' }),
  ])
  assert.deepEqual(releases.map(Object.values), [
    ['Consul', '', [], ['c8']],
    ['Consul', '1.8.7', [], ['c6']],
    ['Consul', '1.16.4', ['s2'], []],
    ['Consul', '1.21.5+ent', [], ['c7']],
    ['Proconsul', '', [], ['c5']],
    ['Proconsul', '0.10.0', ['s1'], ['c2', 'c10']],
  ])
})

test('takes one line for one version, and one more for each of several, however many agents there are', () => {
  const clients = Array.from({ length: 5000 }, (_, i) => member(`c${i}`, CONSUL))
  assert.equal(linesOf(clients).at(-1), 'Versions     Consul 1.16.4 on 5000 client agents')
  assert.deepEqual(linesOf([...clients, member('s1', CURRENT), member('c', CURRENT)]).slice(-3), [
    'Versions     Proconsul on 2 of 5002 agents',
    '               Consul 1.16.4 on 5000 client agents: c0, c1, c10 and 4997 more',
    '               Proconsul 0.10.0 on 1 server and 1 client agent: c and s1',
  ])
})

test('says when ACLs may hide agents', () => {
  const Unchecked = [{ Subject: 'some failing services and nodes', Reason: 'the token lacks node:read' }]
  assert.match(linesOf([member('s1', CURRENT)], { Unchecked }).at(-1)!, /1 server, among those that could be read$/)
})

test('leaves the screen to failures', () => {
  const members = Array.from({ length: 9 }, (_, i) => member(`c${i}`, { build: `1.${i}.0:` }))
  const failing = members.map(({ Name }) => ({ Name, Status: 'critical' as const, Checks: [] }))
  const rest = { Status: 'critical' as const, FailingServices: failing, FailingNodes: failing, Drains: [] }
  const Unchecked = ['a', 'b', 'c'].map((Subject) => ({ Subject, Reason: Subject }))
  const lines = linesOf(members, { ...rest, Unchecked, ClusterID: '1' })
  assert.equal(lines.length, 24)
  assert.ok(lines.includes('Versions     9 versions of Consul on 9 agents'))
})
