/** An application moves to a new token, and the old one is deleted, under continuous DNS lookups. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { setTimeout } from 'node:timers/promises'
import { queryDns } from '../../support/dns-client.ts'
import { MANAGEMENT, PATIENT_GOSSIP, type SecuredAgent, secured } from '../../support/secured.ts'

const LOOKUP_PAUSE_MS = 10

test('health follows the checks after a rotation, an election and a crash of the agent', async (t) => {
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
  const newToken = (body: object) => server.must<{ AccessorID: string; SecretID: string }>('PUT', '/v1/acl/token', body)
  const ofAgent = await newToken({ NodeIdentities: [{ NodeName: 'client', Datacenter: 'dc1' }] })
  const options = { ...common, name: 'client', lan: servers, acl: { tokens: { agent: ofAgent.SecretID } } }
  let client = await cluster.start(options)
  const synced = () => cluster.until('a sync', async () => client.agent.output().includes('Synced node info'))
  await synced()

  const ofWeb = { ServiceIdentities: [{ ServiceName: 'web' }] }
  const [old, successor] = [await newToken(ofWeb), await newToken(ofWeb)]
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
    await server.must('DELETE', `/v1/acl/token/${old.AccessorID}`)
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

  await client.must('PUT', '/v1/agent/service/deregister/web', undefined, successor.SecretID)
  assert.deepEqual(await server.must('GET', '/v1/catalog/service/web?consistent'), [])
})
