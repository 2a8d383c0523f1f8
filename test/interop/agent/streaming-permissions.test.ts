/** Consul's client agent follows the events by which a Proconsul server sends a change of its token's permissions. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { missing, secured } from '../../support/secured.ts'

const policyFor = (nodes: string[]) => ({
  Name: 'some-nodes',
  Rules: ['service "db"', ...nodes.map((node) => `node "${node}"`)].map((of) => `${of} { policy = "read" }`).join('\n'),
})

test("a Consul client agent's blocking query returns when its token gains or loses an instance", {
  skip: missing('1.16.4'),
  timeout: 240_000,
}, async (t) => {
  const all = secured()
  t.after(() => all.stop())
  const server = await all.start({ kind: 'ours', name: 'server', server: true })
  const client = await all.start({ kind: '1.16.4', name: 'client', lan: [server] })
  await all.until(
    'the client reaches a leader',
    async () => (await client.request('PUT', '/v1/kv/x', 'x')).status === 200,
  )
  for (const Node of ['one', 'two'])
    await server.must('PUT', '/v1/catalog/register', { Node, Address: '10.0.0.1', Service: { Service: 'db' } })
  const { ID } = await server.must<{ ID: string }>('PUT', '/v1/acl/policy', policyFor(['one']))
  const { SecretID } = await server.must<{ SecretID: string }>('PUT', '/v1/acl/token', { Policies: [{ ID }] })
  let index = '1'
  async function next(): Promise<string[]> {
    const { headers, body } = await client.request('GET', `/v1/health/service/db?index=${index}`, undefined, SecretID)
    assert.equal(headers['x-consul-query-backend'], 'streaming')
    index = String(headers['x-consul-index'])
    return (JSON.parse(body) as { Node: { Node: string } }[]).map(({ Node }) => Node.Node)
  }
  assert.deepEqual(await next(), ['one'])
  for (const nodes of [['one', 'two'], ['two'], []]) {
    const result = next()
    await server.must('PUT', `/v1/acl/policy/${ID}`, policyFor(nodes))
    assert.deepEqual(await result, nodes)
  }
  assert.doesNotMatch(client.agent.output(), /subscription reset/)
})
