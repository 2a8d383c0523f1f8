/** A client agent's last known answers in front of a Consul server, which reports no ACL changes and no condition. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { queryDns } from '../../support/dns-client.ts'
import { MANAGEMENT, missing, secured } from '../../support/secured.ts'

test('DNS outlives a Consul server, and follows it again', { skip: missing('1.16.4'), timeout: 180_000 }, async (t) => {
  const cluster = secured()
  t.after(cluster.stop)
  const options = { kind: '1.16.4', name: 'server', server: true } as const
  let server = await cluster.start(options)
  const acl = { tokens: { agent: MANAGEMENT, dns: MANAGEMENT } }
  const client = await cluster.start({ kind: 'ours', name: 'client', lan: [server], acl })
  const register = (Address: string) =>
    cluster.until('a registration', () =>
      server.must('PUT', '/v1/catalog/register', { Node: 'n', Address, Service: { Service: 'web' } }),
    )
  const lookUp = async () => {
    const { answers = [] } = await queryDns(client.ports.dns, 'web.service.consul', 'A')
    return answers.flatMap((answer) => (answer.type === 'A' ? `${answer.data} ${answer.ttl}` : [])).join()
  }
  await register('10.0.0.1')
  await cluster.until('an answer', async () => (await lookUp()) === '10.0.0.1 0')
  await client.must('GET', '/v1/agent/self')

  await server.agent.kill('SIGKILL')
  assert.equal(await lookUp(), '10.0.0.1 1')
  await cluster.until('the outage', async () => client.agent.output().includes('no server answers'))
  server = await cluster.start({ ...options, after: server })
  await register('10.0.0.2')
  await cluster.until('the probe', async () => client.agent.output().includes('servers answer again'))
  await cluster.until('the change', async () => (await lookUp()) === '10.0.0.2 0')
})
