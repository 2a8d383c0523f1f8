/** An application moves to a new token, and the old one ends, under continuous DNS lookups. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readdirSync, readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout } from 'node:timers/promises'
import { queryDns } from '../../support/dns-client.ts'
import { MANAGEMENT, PATIENT_GOSSIP, type SecuredAgent, secured } from '../../support/secured.ts'

const LOOKUP_PAUSE_MS = 10

type Token = { AccessorID: string; SecretID: string }

test('health follows the checks, and a lock stays held, after a rotation, an election and a crash of the agent', async (t) => {
  const cluster = secured()
  t.after(() => cluster.stop())
  let httpStatus = 200
  const application = createServer((_, response) => response.writeHead(httpStatus).end()).listen(0, '127.0.0.1')
  t.after(() => application.close().closeAllConnections())
  await once(application, 'listening')

  const common = { kind: 'ours', settings: PATIENT_GOSSIP } as const
  const servers: SecuredAgent[] = []
  for (const name of ['s1', 's2']) {
    const acl = { tokens: { agent: MANAGEMENT, default: MANAGEMENT } }
    servers.push(await cluster.start({ ...common, name, server: true, expect: 2, lan: [...servers], acl }))
  }
  const server = servers[0]!
  await cluster.until('ACLs', async () => (await server.request('GET', '/v1/acl/token/self')).status === 200)
  const newToken = (body: object) => server.must<Token>('PUT', '/v1/acl/token', body)
  const ofAgent = await newToken({ NodeIdentities: [{ NodeName: 'client', Datacenter: 'dc1' }] })
  const options = { ...common, name: 'client', lan: servers, acl: { tokens: { agent: ofAgent.SecretID } } }
  let client = await cluster.start(options)
  const synced = () => cluster.until('a sync', async () => client.agent.output().includes('Synced node info'))
  await synced()

  const Rules = 'session_prefix "" { policy = "write" } key "leader" { policy = "write" }'
  await server.must('PUT', '/v1/acl/policy', { Name: 'locks', Rules })
  const old = await newToken({ ServiceIdentities: [{ ServiceName: 'web' }], Policies: [{ Name: 'locks' }] })
  let successor: Token
  const session = await client.must<{ ID: string }>('PUT', '/v1/session/create', { TTL: '10m' }, old.SecretID)
  assert.equal(await client.must('PUT', `/v1/kv/leader?acquire=${session.ID}`, 'web', old.SecretID), true)
  const HTTP = `http://127.0.0.1:${(application.address() as AddressInfo).port}`
  const Checks = [
    { CheckID: 'beat', TTL: '10m', Status: 'passing' },
    { CheckID: 'probe', HTTP, Interval: '1s', Timeout: '1m' },
  ]
  await client.must('PUT', '/v1/agent/service/register', { Name: 'web', Port: 80, Checks }, old.SecretID)
  const isInDns = async () => (await queryDns(server.ports.dns, 'web.service.consul')).answers?.length === 1
  await cluster.until('the instance', isInDns)

  /** Each change of the answer. */
  const answers = [true]
  const expected = [true]
  let isOver = false
  async function lookUp(): Promise<void> {
    for (; !isOver; await setTimeout(LOOKUP_PAUSE_MS)) {
      const answer = await isInDns()
      if (answer !== answers.at(-1)) answers.push(answer)
    }
  }
  async function becomes(answer: boolean): Promise<void> {
    assert.deepEqual(answers, expected)
    expected.push(answer)
    await cluster.until(`the answer ${answer}`, async () => answers.length >= expected.length)
  }
  async function failAndRecover(): Promise<void> {
    for (const verb of ['fail', 'pass']) {
      const changed = becomes(verb === 'pass')
      await Promise.all([client.must('PUT', `/v1/agent/check/${verb}/beat`, undefined, successor.SecretID), changed])
    }
    for (httpStatus of [500, 200]) await becomes(httpStatus === 200)
  }
  const lookups = lookUp()
  try {
    successor = await server.must('PUT', `/v1/acl/token/rotate/${old.AccessorID}?grace=300ms`)
    await cluster.until(
      'the end of the grace',
      async () => (await client.request('PUT', '/v1/agent/check/pass/beat', undefined, old.SecretID)).status === 403,
    )
    await failAndRecover()

    const leader = () => server.must<string>('GET', '/v1/status/leader')
    const former = await leader()
    await server.must('POST', '/v1/operator/raft/transfer-leader')
    await cluster.until('another leader', async () => ![former, ''].includes(await leader()))
    await failAndRecover()

    await client.agent.kill('SIGKILL')
    client = await cluster.start({ ...options, after: client })
    await synced()
    await failAndRecover()
  } finally {
    isOver = true
    await lookups
  }
  assert.deepEqual(answers, expected)

  await client.must('PUT', `/v1/session/renew/${session.ID}`, undefined, successor.SecretID)
  const [lock] = await client.must<{ Session: string; LockIndex: number }[]>(
    'GET',
    '/v1/kv/leader',
    undefined,
    successor.SecretID,
  )
  assert.deepEqual([lock!.Session, lock!.LockIndex], [session.ID, 1])
  await client.must('PUT', `/v1/session/destroy/${session.ID}`, undefined, successor.SecretID)
  await client.must('PUT', '/v1/agent/service/deregister/web', undefined, successor.SecretID)
  assert.deepEqual(await server.must('GET', '/v1/catalog/service/web?consistent'), [])
})

test('an instance whose heartbeats have moved to the successor returns after its agent has left', async (t) => {
  const cluster = secured()
  t.after(() => cluster.stop())
  const common = { kind: 'ours', settings: PATIENT_GOSSIP } as const
  const server = await cluster.start({ ...common, name: 'server', server: true })
  await cluster.until('ACLs', async () => (await server.request('GET', '/v1/acl/token/self')).status === 200)
  const options = { ...common, name: 'client', lan: [server], grpc: true }
  let client = await cluster.start(options)
  await cluster.until('a sync', async () => client.agent.output().includes('Synced node info'))
  const inCatalog = async () =>
    Object.keys(await server.must('GET', '/v1/catalog/services'))
      .sort()
      .join()

  const files = () =>
    readdirSync(join(cluster.folder, 'client-ours'), { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile() && /services|checks/.test(entry.parentPath))
      .map((entry) => readFileSync(join(entry.parentPath, entry.name), 'utf8'))
      .join()
  const rotate = ({ AccessorID }: Token, grace: string) =>
    client.must<Token>('PUT', `/v1/acl/token/rotate/${AccessorID}?grace=${grace}`)

  for (const Name of ['leaked', 'moved', 'other']) {
    const old = await server.must<Token>('PUT', '/v1/acl/token', { ServiceIdentities: [{ ServiceName: Name }] })
    const sidecar = Name === 'moved' && { Connect: { SidecarService: {} } }
    const service = { Name, Port: 80, Checks: [{ CheckID: Name, TTL: '10m' }], ...sidecar }
    const beat = (token: string) => client.must('PUT', `/v1/agent/check/pass/${Name}`, undefined, token)
    await client.must('PUT', '/v1/agent/service/register', service, old.SecretID)
    await beat(old.SecretID)
    const successor = Name === 'leaked' ? await rotate(await rotate(old, '0s'), '0s') : await rotate(old, '1h')
    // An operator's token has other grants, and must not stay on the agent's disk.
    await cluster.until('the stored token', async () => {
      await beat(Name === 'other' ? MANAGEMENT : successor.SecretID)
      return files().includes(Name === 'other' ? old.SecretID : successor.SecretID)
    })
    if (Name !== 'leaked') await server.must('DELETE', `/v1/acl/token/${old.AccessorID}`)
  }
  const moved = 'consul,leaked,moved,moved-sidecar-proxy'
  await cluster.until('the instances', async () => (await inCatalog()) === `${moved},other`)

  await client.agent.kill('SIGTERM')
  await cluster.until('the leave', async () => (await inCatalog()) === 'consul')
  client = await cluster.start({ ...options, after: client })
  await cluster.until('the return', async () => (await inCatalog()) === moved)
  await cluster.until('the denial', async () => /blocked by ACLs.*other/.test(client.agent.output()))
  assert.equal(await inCatalog(), moved)
})
