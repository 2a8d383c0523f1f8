/** What the tests of `consul migrate rehearse` share: a small state with secrets, and the proof that it only reads. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import type { Verdict } from '../../src/tools/rehearse/verdict.ts'
import { ROOT_TOKEN, type Seen, type TestCluster } from './apply/cluster.ts'

/** Part of every value, key and secret of the small state. */
export const SECRET = '5ec2e7ed'
export const FAST = ['migrate', 'rehearse', '-rate=100000']

/** Gives the agent a default token that sees most services, so that DNS with any other token would differ. */
export async function allowDns({ api }: TestCluster): Promise<void> {
  const readable = ['node', 'service', 'query'].map((kind) => `${kind}_prefix "" { policy = "read" }`)
  await api('PUT', '/v1/acl/policy', { Name: 'dns', Rules: `${readable.join('\n')}\nservice "db" { policy = "deny" }` })
  const { SecretID } = await api('PUT', '/v1/acl/token', { Policies: [{ Name: 'dns' }] })
  await api('PUT', '/v1/agent/token/default', { Token: SecretID })
}

export const instance = (n: number, Service: string, Status = 'passing', Port = 80) => ({
  Node: `n${n}`,
  Address: `10.0.0.${n}`,
  NodeMeta: { [`K${SECRET}`]: SECRET },
  Service: { Service, Port, Tags: [`v${n}`], Meta: { [`K${SECRET}`]: SECRET } },
  Check: { CheckID: Service, Name: Service, ServiceID: Service, Status, Output: SECRET },
})

export async function writeSmallState(cluster: TestCluster): Promise<void> {
  const put = (path: string, body: unknown) => cluster.api('PUT', `/v1/${path}`, body)
  for (const each of [instance(1, 'web'), instance(2, 'web', 'warning'), instance(3, 'web'), instance(1, 'db')])
    await put('catalog/register', each)
  for (const key of [`${SECRET}?flags=18446744073709551615`, 'busy', 'gone', 'sub/a'])
    await put(`kv/app/${key}`, SECRET)
  await put('config', { Kind: 'service-defaults', Name: 'web', Protocol: 'http', Meta: { owner: SECRET } })
  await put('config', { Kind: 'service-intentions', Name: 'db', Sources: [{ Name: 'web', Action: 'allow' }] })
  await put('acl/policy', { Name: 'app', Rules: `key_prefix "app/${SECRET}" { policy = "read" }` })
  await put('acl/token', { SecretID: `${SECRET}-0000-4000-8000-000000000001`, Policies: [{ Name: 'app' }] })
  await cluster.api('POST', '/v1/query', { Name: 'nearest', Service: { Service: 'web' } })
  await allowDns(cluster)
}

/** Saves a snapshot, and then changes the neighbors of most rows. @returns the flag that loads it */
export async function saveAndChange({ api, agent, consul, directory }: TestCluster): Promise<string> {
  const file = join(directory(), 'backup.snap')
  assert.equal((await consul('snapshot', 'save', `-http-addr=127.0.0.1:${agent.ports.http}`, file)).code, 0)
  await api('PUT', '/v1/catalog/register', instance(3, 'web', 'passing', 81))
  await api('PUT', '/v1/catalog/register', instance(4, 'new'))
  await api('PUT', '/v1/kv/app/busy', 'changed')
  await api('DELETE', '/v1/kv/app/gone')
  await api('PUT', '/v1/config', { Kind: 'service-defaults', Name: 'new', Protocol: 'http' })
  await api('PUT', '/v1/config', {
    Kind: 'service-intentions',
    Name: 'new',
    Sources: [{ Name: 'web', Action: 'deny' }],
  })
  await api('PUT', '/v1/acl/policy', { Name: 'new', Rules: 'operator = "read"' })
  return `-snapshot=${file}`
}

const LOG = [
  `GET url="/v1/kv/app/${SECRET}?index=99999&wait=10m&token=${SECRET}"`,
  `GET url="/v1/health/service/web?cached&filter=${SECRET}"`,
  'GET url=/v1/agent/connect/ca/leaf/web',
  'GET url=/v1/kv/%2e%2e/agent/connect/ca/leaf/web',
  'DELETE url=/v1/kv/app/busy',
].map((request) => `[DEBUG] agent.http: Request finished: method=${request} from=127.0.0.1:1 latency=1ms\n`)

/** Rehearses through the cluster's recording proxy. */
export async function assertOnlyReads(cluster: TestCluster, ...flags: string[]): Promise<Verdict> {
  const seen: Seen[] = []
  cluster.judge = (request) => {
    seen.push(request)
    return 'pass'
  }
  const log = join(cluster.directory({ log: LOG.join('') }), 'log')
  const { code, out, err } = await cluster.consul(...FAST, '-format=json', `-log=${log}`, ...flags)
  assert.equal(code, 0, out + err)
  assert.doesNotMatch(out + err, new RegExp(`${SECRET}|${ROOT_TOKEN}`))
  assert.ok(seen.some(({ url }) => url.includes(`filter=${SECRET}`)))
  assert.deepEqual(
    seen.filter(({ isWrite, url }) => isWrite || /leaf|[?&](index|cached|token)/.test(url)),
    [],
  )
  return JSON.parse(out)
}
