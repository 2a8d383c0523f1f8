/** A failover between two secured datacenters of real processes, seen with a token that is local to the secondary. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { run } from '../../../src/cli/canned.suite.ts'
import type { CheckServiceNode } from '../../../src/model/catalog/health-methods.ts'
import { queryDns } from '../../support/dns-client.ts'
import { MANAGEMENT, missing, PATIENT_GOSSIP, type SecuredAgent, secured } from '../../support/secured.ts'

const all = secured()
after(() => all.stop())

const start = (name: string, datacenter: string, options: object, settings: object = {}) =>
  all.start({
    kind: 'ours',
    name,
    datacenter,
    settings: {
      primary_datacenter: 'dc1',
      retry_interval_wan: '200ms',
      gossip_wan: PATIENT_GOSSIP.gossip_wan,
      ...settings,
    },
    acl: { enable_token_replication: true, tokens: { agent: MANAGEMENT, replication: MANAGEMENT } },
    ...options,
  })

/** @returns the exit code and all output */
async function cli(at: SecuredAgent, line: string, token = MANAGEMENT): Promise<string> {
  const env = { CONSUL_HTTP_ADDR: `127.0.0.1:${at.ports.http}`, CONSUL_HTTP_TOKEN: token }
  const { code, out, err } = await run(line.split(' '), { env })
  return `${code} ${out}${err}`
}

function register(at: SecuredAgent, Node: string, Address: string, Status: string): Promise<unknown> {
  const Check = { Name: 'alive', ServiceID: 'web', Status, Output: `output of ${Node}` }
  return at.must('PUT', '/v1/catalog/register', { Node, Address, Service: { Service: 'web', Port: 80 }, Check })
}

/** @param index of a blocking query */
async function passing(at: SecuredAgent, token: string, index = 0) {
  const url = `http://127.0.0.1:${at.ports.http}/v1/health/service/web?passing&index=${index}`
  const response = await fetch(url, { headers: { 'X-Consul-Token': token } })
  const instances = (await response.json()) as CheckServiceNode[]
  const found = instances.map(({ Node }) => `${Node.Node}@${Node.Datacenter}`).join()
  return { found, instances, index: Number(response.headers.get('X-Consul-Index')) }
}

test('a local token follows a failover, and sees what its own rules allow', { timeout: 240_000 }, async () => {
  const primary = await start('a', 'dc1', { server: true })
  const workers = { proconsul: { read_workers: { min: 1, max: 1 } } }
  const secondary = await start('b', 'dc2', { server: true, wan: [primary] }, workers)
  const client = await start('c', 'dc2', { lan: [secondary] })
  await all.until('both register', async () => {
    await register(primary, 'far', '10.1.0.1', 'passing')
    await register(client, 'near', '10.2.0.1', 'passing')
    return (await primary.must<string[]>('GET', '/v1/catalog/datacenters')).length === 2
  })
  async function localToken(Name: string, Rules: string): Promise<string> {
    await primary.must('PUT', '/v1/acl/policy', { Name, Rules })
    await all.until(Name, async () => (await secondary.request('GET', `/v1/acl/policy/name/${Name}`)).status === 200)
    const token = { Local: true, Policies: [{ Name }] }
    return (await secondary.must<{ SecretID: string }>('PUT', '/v1/acl/token', token)).SecretID
  }
  const reader = await localToken('reader', 'service "web" { policy = "read" } node_prefix "" { policy = "read" }')
  const farOnly = await localToken('far-only', 'service "web" { policy = "read" } node "far" { policy = "read" }')
  const stranger = await localToken('stranger', 'node_prefix "" { policy = "read" }')
  await client.must('PUT', '/v1/agent/token/dns', { Token: reader })

  assert.match(
    await cli(client, 'services failover -to=dc9 web'),
    /^1 .*Unknown datacenter "dc9": the known ones are dc1, dc2/,
  )
  assert.match(await cli(client, 'services failover -to=dc1,dc1 web'), /^1 Datacenter "dc1" is listed twice/)
  assert.match(await cli(client, 'services failover -to=dc1 web', reader), /^1 .*Permission denied/)
  assert.match(await cli(client, 'services failover -remove web'), /^1 Service "web" has no failover/)
  assert.equal(await cli(client, 'services failover -to=dc1,dc2 web'), '0 Service "web" fails over to dc1, then dc2\n')
  await all.until('dc1 is followed', async () =>
    /web +dc1,dc2 +- +dc1 +local/.test(await cli(client, 'services failover')),
  )
  assert.match(await cli(client, 'services failover', stranger), /^0 No service/)
  // A healthy instance that the token may not read is no reason to fail over.
  for (const at of [client, secondary]) assert.equal((await passing(at, farOnly, 1)).found, '')

  const before = await passing(client, reader)
  assert.equal(before.found, 'near@dc2')
  const watching = [reader, farOnly].map((token) => passing(client, token, before.index))
  await register(client, 'near', '10.2.0.1', 'critical')
  const [switched, ...others] = await Promise.all([...watching, passing(secondary, reader)])
  for (const { found } of [switched!, ...others]) assert.equal(found, 'far@dc1')
  assert.equal(switched!.instances[0]!.Checks[0]!.Output, '')
  assert.equal((await passing(client, stranger)).found, '')
  // Nor does its stream say that the service has a failover, which would make the agent ask a server.
  const streamed = await client.request('GET', '/v1/health/service/web?passing&index=1', undefined, stranger)
  assert.equal(streamed.headers['x-consul-query-backend'], 'streaming')
  assert.doesNotMatch((await client.request('GET', '/v1/failovers')).body, /Secret/)

  const target = '0a010001.addr.dc1.consul'
  await all.until('DNS has switched', async () => {
    const { answers } = await queryDns(client.ports.dns, 'web.service.consul', 'SRV')
    return JSON.stringify(answers).includes(target)
  })
  assert.match(JSON.stringify((await queryDns(client.ports.dns, target)).answers), /10\.1\.0\.1/)
  // Without agent:read, it asks the HTTP API instead of the agent's explanation.
  for (const token of [MANAGEMENT, reader])
    assert.match(await cli(client, 'doctor web', token), /web.service.consul has failed over to dc1/)
  await all.until('the history has it', async () =>
    /service web +failed over +to dc1/.test(await cli(client, 'history', reader)),
  )
  assert.doesNotMatch(await cli(client, 'history', stranger), /failed over/)

  const returning = passing(client, reader, switched!.index)
  await register(client, 'near', '10.2.0.1', 'passing')
  assert.equal((await returning).found, 'near@dc2')
  assert.equal(await cli(client, 'services failover -remove web'), '0 Removed the failover of "web"\n')

  // Names ignore case, and ACL rules do not.
  await primary.must('PUT', '/v1/acl/policy', { Name: 'upper', Rules: 'service_prefix "W" { policy = "write" }' })
  const upper = await primary.must<{ SecretID: string }>('PUT', '/v1/acl/token', { Policies: [{ Name: 'upper' }] })
  assert.match(await cli(primary, 'services failover -to=dc2 Web', upper.SecretID), /^1 .*Permission denied/)
})

test('the commands say which datacenters a declaration does not reach', { timeout: 240_000 }, async () => {
  const first = await start('d', 'dc1', { server: true })
  await start('e', 'dc2', { server: true, wan: [first] }, { primary_datacenter: 'dc2' })
  await all.until('dc2', async () => /each their own primary/.test(await cli(first, 'status')))
  for (const line of ['services failover -to=dc2 web', 'kv replicate config/'])
    assert.match(await cli(first, line), /^0 .*Warning: this does not reach dc2, whose primary datacenter is not dc1/s)
})

test('a server of Consul stops only the failovers of its own datacenter, whose status says so', {
  skip: missing('1.16.4'),
  timeout: 240_000,
}, async () => {
  const primary = await start('f', 'dc1', { server: true })
  const secondary = await start('g', 'dc2', { server: true, wan: [primary] })
  await all.until('both register', async () => {
    await register(secondary, 'far', '10.2.0.1', 'passing')
    return (await cli(primary, 'services failover -to=dc1,dc2 web')).startsWith('0 ')
  })
  await all.until('the failover', async () => (await passing(primary, MANAGEMENT)).found === 'far@dc2')
  await start('old', 'dc2', { kind: '1.16.4', server: true, expect: 0, lan: [secondary] })
  await all.until('the status', async () =>
    /^2 .*the failover of web has no target, because the server old lacks the feature/s.test(
      await cli(secondary, 'status'),
    ),
  )
  assert.equal((await passing(primary, MANAGEMENT)).found, 'far@dc2')
})
