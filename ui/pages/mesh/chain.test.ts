/** Tests the routing tree on chains that the servers compile, and the conditions of its routes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeEntry } from '../../../src/serve/http/decode/config-bodies.ts'
import { chainJson } from '../../../src/wire/json/mesh.ts'
import { makeCluster } from '../../../test/support/cluster.ts'
import { routingTree, type Step, type Target } from './chain.ts'
import { conditionsOf, fromGatewayMatch } from './request-match.ts'

function treeOf(...entries: object[]): Step {
  const cluster = makeCluster()
  for (const entry of [{ Kind: 'proxy-defaults', Config: { protocol: 'http' } }, ...entries])
    cluster.call('ConfigEntry.Apply', { Op: 'upsert', Entry: decodeEntry(entry) })
  return routingTree(JSON.parse(chainJson(cluster.call('DiscoveryChain.Get', { Name: 'web' }).Chain!, -1)))
}

const nameOf = ({ service, subset, datacenter, peer }: Target) =>
  [service, subset, datacenter, peer].filter(Boolean).join('/')

function outline(step: Step): unknown {
  if (step.type === 'router') return step.routes.map(({ match, next }) => [match?.PathPrefix ?? 'else', outline(next)])
  if (step.type === 'splitter') return step.splits.map(({ weight, next }) => [weight, outline(next)])
  const targets = [step.target, ...step.failover].map(nameOf).join(', then ')
  return step.redirectedFrom === undefined ? targets : `${step.redirectedFrom} -> ${targets}`
}

test('a service without entries resolves to itself', () => {
  assert.equal(outline(treeOf()), 'web')
})

test('routes, splits, subsets, redirects and failover', () => {
  const Failover = { v1: { Targets: [{ Datacenter: 'dc2' }, { Peer: 'west', Service: 'spare' }] } }
  const route = (PathPrefix: string, Service: string) => ({ Match: { HTTP: { PathPrefix } }, Destination: { Service } })
  const tree = treeOf(
    { Kind: 'service-resolver', Name: 'web', Subsets: { v1: {}, v2: {} }, Failover },
    { Kind: 'service-resolver', Name: 'old.admin', Redirect: { Service: 'admin' } },
    { Kind: 'service-resolver', Name: 'far', Redirect: { Datacenter: 'dc2' } },
    { Kind: 'service-splitter', Name: 'canary', Splits: [{ Weight: 100 }] },
    {
      Kind: 'service-splitter',
      Name: 'web',
      Splits: [
        { Weight: 87.5, ServiceSubset: 'v1' },
        { Weight: 12.5, Service: 'canary' },
        { Weight: 0, ServiceSubset: 'v2' },
      ],
    },
    { Kind: 'service-router', Name: 'web', Routes: [route('/admin', 'old.admin'), route('/far', 'far')] },
  )
  assert.deepEqual(outline(tree), [
    ['/admin', 'old.admin -> admin'],
    ['/far', 'far -> far/dc2'],
    [
      'else',
      [
        [87.5, 'web/v1, then web/v1/dc2, then spare/west'],
        [12.5, 'canary'],
        [0, 'web/v2'],
      ],
    ],
  ])
})

test("a gateway's match has the same conditions as a router's", () => {
  const conditions = conditionsOf({
    PathPrefix: '/a',
    Methods: ['GET'],
    Header: [{ Name: 'h', Suffix: 'x' }],
    QueryParam: [{ Name: 'q', Present: true }],
  })
  assert.deepEqual(
    conditions.map(({ subject, name, operator, value }) => `${subject}|${name}|${operator}|${value}`),
    ['method||Exact|GET', 'path||Prefix|/a', 'header|h|Suffix|x', 'query|q|Present|'],
  )
  const match = fromGatewayMatch({
    Method: 'GET',
    Path: { Match: 'prefix', Value: '/a' },
    Headers: [{ Name: 'h', Match: 'suffix', Value: 'x' }],
    Query: [{ Name: 'q', Match: 'present', Value: '' }],
  })
  assert.deepEqual(conditionsOf(match), conditions)
})
