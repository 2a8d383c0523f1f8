/** Explanations of a fake catalog, with their findings and text. test/e2e/cli/doctor-name.test.ts has real agents. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '../../base/random.ts'
import { serveRequests } from '../../base/requests.ts'
import { explain } from '../../core/dns/explain/explain.ts'
import type { Reader, Scene } from '../../core/dns/explain/scene.ts'
import { DEFAULT_ZONE } from '../../core/dns/zone.ts'
import { type AclDenial, WITHHELD } from '../../model/acl/denials.ts'
import { NO_EVENT, publicEvent } from '../../model/catalog/history.ts'
import { fakeBackend, fakeCatalog } from '../../serve/dns-catalog.testing.ts'
import { DnsReads } from '../../serve/dns-reads.ts'
import { measureMessage } from '../../wire/dns/dns.ts'
import { denialsOf } from './denials.ts'
import { findingsOf } from './name/findings.ts'
import { withRefusals } from './name/refusals.ts'
import { withRemovals } from './name/removals.ts'
import { formatExplanation } from './name.ts'

type Registrations = Parameters<typeof fakeCatalog>[0]

const ALL: Reader = { mayRead: () => true, readsAll: () => true }

const instance = (n: number, Status = 'passing') => ({
  Node: `n${n}`,
  Address: `10.0.${n >> 8}.${n & 255}`,
  Service: { ID: 'web', Service: 'web', Port: 80 },
  Checks: [{ Node: `n${n}`, CheckID: 'alive', Name: 'alive', ServiceID: 'web', Status }],
})

/** @param seen what DNS reads, which may differ from the catalog */
async function explainWeb(
  catalog: Registrations,
  seen: Registrations,
  overrides: Partial<Scene> = {},
  name = 'web.service.consul',
) {
  const scene: Scene = {
    zone: DEFAULT_ZONE,
    env: { random: seededRandom(1), measure: measureMessage, unixTime: 0, keepsSource: true },
    agent: { Node: 'agent', Datacenter: 'dc1', Domain: 'consul.', Addresses: ['127.0.0.1:8600'] },
    caller: { ...ALL, secret: '' },
    dns: undefined,
    local: [],
    listedMax: 10,
    ...overrides,
  }
  const backend = fakeBackend(fakeCatalog(catalog))
  const reads = new DnsReads(fakeBackend(fakeCatalog(seen)), { zone: scene.zone })
  let slices = 0
  const Explanation = await serveRequests(explain(name, scene), (request) => {
    if (request === undefined) return slices++
    if (request.method === 'Resolve') return reads.resolve(request.query, scene.zone, scene.env)
    return backend.call(request.method, request.args)
  })
  const checks = findingsOf(Explanation).map(({ Severity, Check }) => `${Severity} ${Check}`)
  return { Explanation, checks, slices, text: formatExplanation({ Explanation }) }
}

test('5,000 instances give a short report, in time slices', async () => {
  const catalog = Array.from({ length: 5000 }, (_, n) => ({
    ...instance(n, 'critical'),
    ...(n >= 100 && { Checks: [] }),
  }))
  const { Explanation, checks, slices, text } = await explainWeb(catalog, catalog)
  assert.deepEqual(
    Explanation.Groups.map(({ Reason, Count }) => [Reason, Count]),
    [
      ['included', 4900],
      ['service-check', 100],
    ],
  )
  assert.deepEqual(checks, ['warning dns-service-check', 'info dns-limit'])
  assert.ok(text.split('\n').length < 20 && JSON.stringify(Explanation).length < 4000)
  assert.ok(slices >= 20, `${slices} slices`)
})

test('an outdated view is distinguished from the catalog, in both directions', async () => {
  const catalog = [instance(1), instance(2, 'critical'), instance(3), instance(5)]
  const seen = [instance(1), instance(2), instance(3, 'critical'), instance(4)]
  assert.equal(
    (await explainWeb(catalog, seen)).text,
    `web.service.consul. A on agent: NOERROR with 3 records

In the answer: 1
  web on n1 (10.0.0.1:80)

In the answer because the agent has not yet seen a failure or deregistration: 2
  web on n2 (10.0.0.2:80); alive is critical
  web on n4 (10.0.0.4:80)

Left out because the agent's view of the catalog is out of date: 2
  web on n3 (10.0.0.3:80)
  web on n5 (10.0.0.5:80)`,
  )
})

test('what only DNS may read is neither listed nor counted', async () => {
  const caller = { mayRead: (_: string, name: string) => name !== 'n2', readsAll: () => false, secret: 'secret' }
  const withHidden = await explainWeb([instance(1)], [instance(1), instance(2)], { caller, dns: ALL })
  const without = await explainWeb([instance(1)], [instance(1)], { caller, dns: ALL })
  assert.deepEqual(withHidden.Explanation, without.Explanation)
  assert.deepEqual(without.Explanation.MissingPermissions, ['node:read'])
})

test('a failing check is critical only if no instance remains, and a closed port comes first', async () => {
  const catalog = [instance(1, 'critical')]
  assert.deepEqual((await explainWeb(catalog, catalog)).checks, ['critical dns-service-check'])
  const agent = { Node: 'agent', Datacenter: 'dc1', Domain: 'consul.', Addresses: [] }
  assert.equal((await explainWeb(catalog, catalog, { agent })).checks[0], 'critical dns-disabled')
})

test('a reverse name is explained as a PTR lookup', async () => {
  const { text } = await explainWeb([instance(5)], [instance(5)], {}, '5.0.0.10.in-addr.arpa')
  assert.equal(text, '5.0.0.10.in-addr.arpa. PTR on agent: NOERROR with 1 record')
})

test('a name with a wrong tag lists the tags that exist', async () => {
  const evidenceFor = async (...tags: string[][]) => {
    const catalog = tags.map((Tags, n) => ({ ...instance(n), Service: { ...instance(n).Service, Tags } }))
    const { Explanation } = await explainWeb(catalog, catalog, {}, 'master.web.service.consul')
    return findingsOf(Explanation)[0]!.Evidence[0]
  }
  assert.equal(await evidenceFor(['v1', 'primary'], ['v1']), 'The tags that exist: primary and v1')
  assert.equal(await evidenceFor([]), 'The tags that exist: none')
})

test('an instance that was removed for being critical is explained, unless it has returned', async () => {
  const common = { ...NO_EVENT, Node: 'n9', ServiceName: 'web', ServiceID: 'web\x1b' }
  const removed = publicEvent({ ...common, Type: 'instance-deregistered', Cause: 'critical-timeout' })
  const requested = { ...removed, Cause: 'request' as const }
  const registered = publicEvent({ ...common, Type: 'instance-registered' })
  const findingsWith = async (catalog: Registrations, ...events: (typeof removed)[]) => {
    const { Explanation } = await explainWeb(catalog, catalog)
    return withRemovals(findingsOf(Explanation), Explanation, events, 60_000)
  }
  const checksWith = async (...args: Parameters<typeof findingsWith>) =>
    (await findingsWith(...args)).map(({ Severity, Check }) => `${Severity} ${Check}`)
  const [first] = await findingsWith([], removed)
  assert.match(first!.Summary, /^web\\u001b on n9 was deregistered, because .* deregister_critical_service_after/)
  assert.deepEqual(await checksWith([]), ['critical dns-not-found'])
  assert.deepEqual(await checksWith([], removed), ['critical dns-removed'])
  assert.deepEqual(await checksWith([instance(1)], removed), ['info dns-removed'])
  assert.deepEqual(await checksWith([instance(1)], removed, registered), [])
  assert.deepEqual(await checksWith([instance(1)], requested), [])
  const thrice = [requested, registered, requested, registered, requested, registered]
  assert.deepEqual(await checksWith([instance(1)], ...thrice), ['warning dns-removed-repeatedly'])
})

async function findingForOutputs(...outputs: string[]) {
  const catalog = outputs.map((_, n) => instance(n, 'critical'))
  const { Explanation } = await explainWeb(catalog, catalog)
  for (const [n, { Checks }] of Explanation.Groups[0]!.Instances.entries()) Checks[0]!.Output = outputs[n]!
  return findingsOf(Explanation)[0]!
}

test('a failing check has its cause in the summary, if all instances share it', async () => {
  const notFound = 'HTTP GET http://10.0.0.1/health: 404 Not Found Output: {}'
  const same = await findingForOutputs(notFound, notFound)
  assert.match(same.Summary, /critical: the application does not serve the check's request \(HTTP 404\)\.$/)
  assert.equal(same.Remedy, "Correct the check's path, method or scheme.")
  const mixed = await findingForOutputs(notFound, 'TTL expired')
  assert.match(mixed.Summary, /is critical\.$/)
  assert.match(mixed.Remedy!, /^Correct the check's path.* more often than its TTL/)
  assert.equal((await findingForOutputs('disk full')).Remedy, 'Repair the instance, or correct its check.')
})

test('a gRPC check of an unknown service, and of an application without a health service', async () => {
  const summaryOf = async (code: string) => (await findingForOutputs(`rpc error: code = ${code}`)).Summary
  assert.match(await summaryOf('NotFound desc = unknown service'), /does not know the service that the check names/)
  assert.match(await summaryOf('Unimplemented desc = unknown service grpc.health.v1.Health'), /no gRPC health service/)
})

test('an empty output is not taken for proof that nothing was reported', async () => {
  assert.match((await findingForOutputs('')).Summary, /no result yet, or has reported a failure without a note\.$/)
})

test('a node that has returned without its instance has lost its registrations', async () => {
  const event = { ...NO_EVENT, Node: 'N9', ServiceName: 'web', ServiceID: 'web', WithNode: true }
  const left = publicEvent({ ...event, Type: 'instance-deregistered', Cause: 'node-left' })
  const { Explanation } = await explainWeb([], [])
  const summaryWith = (...returned: string[]) =>
    withRemovals(findingsOf(Explanation), Explanation, [left], 60_000, new Set(returned))[0]!.Summary
  assert.match(summaryWith('n9'), /has returned without it, as it does after its data_dir was emptied\.$/)
  assert.equal(summaryWith('n1'), 'web on N9 was deregistered.')
})

test('a refused registration whose name only the log has is the cause of that missing service only', async () => {
  const { Explanation } = await explainWeb([], [])
  const checksAfter = (url: string, service: string, registeredAgoMs?: number) => {
    const Fields = {
      method: 'PUT',
      url,
      error: `Permission denied: anonymous token lacks permission 'service:write' on "${service}"`,
    }
    const Series = { Count: 1, SpanMs: 0, LongestPauseMs: 0 }
    const Log = [{ Level: 'error', Logger: 'http', Message: 'Request error', Fields, Count: 1, AgeMs: 5000, Series }]
    const nameless = {
      Operation: 'PUT /v1/agent/service/register',
      Missing: [{ Resource: 'service', Access: 'write', Name: WITHHELD }],
    } as AclDenial
    return withRefusals(
      findingsOf(Explanation),
      Explanation,
      denialsOf({ Node: 'agent', Time: 0, Log, Denials: [nameless] }),
      registeredAgoMs,
    ).map(({ Check }) => Check)
  }
  assert.deepEqual(checksAfter('/v1/agent/service/register', 'web'), ['dns-registration-refused'])
  assert.deepEqual(checksAfter('/v1/agent/service/register', 'web', 1000), ['dns-not-found'], 'registered since')
  assert.deepEqual(checksAfter('/v1/agent/service/register', 'db'), ['dns-not-found'])
  assert.deepEqual(checksAfter('/v1/agent/service/deregister/web', 'web'), ['dns-not-found'])
})
