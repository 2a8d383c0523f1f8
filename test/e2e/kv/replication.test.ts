/** `consul kv replicate` between two secured datacenters of real processes. test/sim has the faults. */
import assert from 'node:assert/strict'
import { createReadStream } from 'node:fs'
import { after, before, test } from 'node:test'
import { serveSnapshot } from '../../../src/agent/frozen/open.ts'
import { type Consul, connect } from '../../../src/api/index.ts'
import { run } from '../../../src/cli/canned.suite.ts'
import { MANAGEMENT, PATIENT_GOSSIP, type SecuredAgent, secured } from '../../support/secured.ts'

const all = secured()
let dc1: SecuredAgent
let dc2: SecuredAgent

const addressOf = ({ ports }: SecuredAgent) => `http://127.0.0.1:${ports.http}`
const clientOf = (at: SecuredAgent, token = MANAGEMENT): Consul => connect({ address: addressOf(at), token })

/** @returns the exit code and all output */
async function cli(at: SecuredAgent | string, line: string, token = MANAGEMENT, stdin = ''): Promise<string> {
  const env = { CONSUL_HTTP_ADDR: typeof at === 'string' ? at : addressOf(at), CONSUL_HTTP_TOKEN: token }
  const { code, out, err } = await run(line.split(' '), { env, stdin })
  return `${code} ${out}${err}`
}

async function tokenWith(Rules: string): Promise<string> {
  const { ID } = await dc1.must<{ ID: string }>('PUT', '/v1/acl/policy', { Name: crypto.randomUUID(), Rules })
  return (await dc1.must<{ SecretID: string }>('PUT', '/v1/acl/token', { Policies: [{ ID }] })).SecretID
}

const stateInDc2 = async (token?: string) => (await clientOf(dc2, token).kvReplication.list()).value[0]
const reaches = (State: string) => all.until(State, async () => (await stateInDc2())?.State === State)
const hasValue = (key: string, value: string) =>
  all.until(`${key} is copied`, async () => (await dc2.request('GET', `/v1/kv/${key}?raw`)).body === value)

before(async () => {
  const telemetry = { prometheus_retention_time: '1m', disable_hostname: true }
  const settings = { primary_datacenter: 'dc1', retry_interval_wan: '200ms', telemetry, ...PATIENT_GOSSIP }
  const acl = { enable_token_replication: true, tokens: { agent: MANAGEMENT, replication: MANAGEMENT } }
  dc1 = await all.start({ kind: 'ours', name: 'a', server: true, settings })
  dc2 = await all.start({ kind: 'ours', name: 'b', server: true, datacenter: 'dc2', settings, acl, wan: [dc1] })
  await all.until(
    'a write',
    async () => (await dc1.request('PUT', '/v1/kv/config/secret/own?dc=dc2', 'x')).status === 200,
  )
})
after(() => all.stop())

test('a declaration needs operator:write and all keys, and a prefix of its own', async () => {
  const readsAll = 'key_prefix "config/" { policy = "read" }'
  const hidden = 'key_prefix "config/secret/" { policy = "deny" }'
  assert.match(
    await cli(dc1, 'kv replicate config/', await tokenWith(readsAll)),
    /^1 .*lacks permission 'operator:write'/,
  )
  const partial = await tokenWith(`operator = "write"\n${readsAll}\n${hidden}`)
  assert.match(await cli(dc1, 'kv replicate config/', partial), /^1 .*lacks permission 'key:read' on "config\/"/)
  assert.match(await cli(dc1, 'kv replicate /'), /^1 .*whole store cannot be replicated/)
  for (const reserved of ['proconsul/sets/', '_rexec', 'con'])
    assert.match(await cli(dc1, `kv replicate ${reserved}`), /^1 .*each datacenter has its own keys/)
  assert.equal(await cli(dc1, 'kv replicate'), '0 No prefix is replicated.\n')

  await dc1.must('PUT', '/v1/kv/config/a', 'one')
  const operator = await tokenWith(`operator = "write"\n${readsAll}`)
  for (const _ of ['first', 'again'])
    assert.equal(await cli(dc1, 'kv replicate config/', operator), '0 Success! Replicating prefix: config/\n')
  for (const prefix of ['config/app/', 'conf'])
    await assert.rejects(clientOf(dc2).kvReplication.set(prefix), { status: 409, message: /overlaps .* "config\/"/ })
})

test('a conflict is reported to those who may know, and ends when its key is deleted', async () => {
  await reaches('conflict')
  assert.match(
    await cli(dc1, 'kv replicate'),
    /^0 .*\nconfig\/ +dc1 +source +-\nconfig\/ +dc2 +conflict +-\n\n.*\n {2}config\/secret\/own is not in the primary\n$/,
  )
  assert.match(await cli(dc2, 'status'), /^2 .*Replicated +config\/ is not copied because of 1 key here\n/s)
  const [reader, stranger] = [
    await tokenWith('key "config/a" { policy = "read" }'),
    await tokenWith('keyring = "read"'),
  ]
  await all.until('the tokens are replicated', async () => (await stateInDc2(stranger)) === undefined)
  const { headers } = await dc2.request('GET', '/v1/kv-replications', undefined, stranger)
  assert.equal(headers['x-consul-results-filtered-by-acls'], 'true')
  const { ConflictCount, Conflicts } = (await stateInDc2(reader))!
  assert.deepEqual([ConflictCount, Conflicts], [1, []])
  assert.match(
    (await dc2.request('GET', '/v1/agent/metrics?format=prometheus')).body,
    /kvs_replication_conflicts\{prefix="config\/"\} 1/,
  )

  await dc2.must('DELETE', '/v1/kv/config/secret/own')
  await reaches('current')
  assert.equal(await cli(dc2, 'kv get config/a', reader), '0 one\n')
  assert.match(await cli(dc2, 'status'), /Replicated +config\/ \(current\)\n/)
  assert.match(await cli(dc2, 'kv put config/a two'), /^1 .*read-only copy.* -datacenter=dc1/)
  const imported = JSON.stringify([{ key: 'config/a', value: btoa('two') }])
  assert.match(await cli(dc2, 'kv import -', MANAGEMENT, imported), /^1 .*read-only copy.* -datacenter=dc1/)
  assert.match(await cli(dc2, 'kv put -datacenter=dc1 config/a two'), /^0 /)
  await hasValue('config/a', 'two')
})

test('what a restore of the primary has replaced is got back as the manual says', async () => {
  const backup = `${all.folder}/backup.snap`
  assert.match(await cli(dc1, `snapshot save ${backup}`), /^0 /)
  await dc1.must('PUT', '/v1/kv/config/a', 'three')
  await hasValue('config/a', 'three')
  assert.match(await cli(dc1, `snapshot restore ${backup}`), /^0 /)
  await hasValue('config/a', 'two')
  const listed = await cli(dc2, 'kv replicate -datacenter=dc2')
  const [, file] =
    /1 key replaced .*"consul snapshot serve (\S+)" on b\.\n {2}config\/a\n$/.exec(listed) ?? assert.fail(listed)
  assert.match(await cli(dc2, 'doctor'), /The replicated prefix config\/ had 1 key replaced and set aside/)

  const served = await serveSnapshot(createReadStream(file!), { name: 'set aside' })
  const exported = await cli(served.http, 'kv export config/', served.token).finally(() => served.close())
  assert.match(await cli(dc2, 'kv import -datacenter=dc1 -', MANAGEMENT, exported.slice(2)), /^0 /)
  await hasValue('config/a', 'three')
})

test('the status shows a lost primary, and the copy is still served', async () => {
  await dc1.agent.kill()
  await all.until('the status', async () =>
    /^2 .*Replicated +config\/ is \d+s behind dc1: /s.test(await cli(dc2, 'status')),
  )
  assert.equal(await cli(dc2, 'kv get config/a'), '0 three\n')
  assert.match(await cli(dc2, 'kv replicate'), /^0 .*dc2 +behind +\d+s\n.*Warning: cannot read the state in dc1/s)
})
