/** A server must hold and execute the query templates that Consul 1.16.4 accepts, from its log and its snapshot. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { startAgentProcess } from '../../support/process.ts'
import { HTTP_PORT, startQuorum } from '../../support/quorum.ts'
import { NO_CONSUL_1_16 } from '../../support/real-consul.ts'

const HOSTS = Array.from({ length: 2000 }, (_, i) => `host${i}`).join('|')
/** Each yields the tag `primary` for its name followed by `db`. */
const TEMPLATES = [
  { Name: 'conditional-', Regexp: '^conditional-([^-]+)-?(.*)$', tag: '\x24{match(2) == "" ? "primary" : match(2)}' },
  { Name: 'deep-', Regexp: '^deep-(.*)$', tag: `\x24{${'('.repeat(1000)}"primary"${')'.repeat(1000)}}` },
  { Name: 'long-', Regexp: `^long-(db|${HOSTS})$`, tag: 'primary' },
]
const INSTANCES = ['primary', 'replica'].map((ID) => ({ ID, Service: 'db', Tags: [ID] }))

async function assertExecutes(get: (path: string) => Promise<{ status: number; body: string }>): Promise<void> {
  for (const { Name } of TEMPLATES) {
    const { status, body } = await get(`/v1/query/${Name}db/execute?stale`)
    assert.equal(status, 200, `${Name}: ${body.slice(0, 200)}`)
    assert.deepEqual(
      (JSON.parse(body).Nodes as { Service: { ID: string } }[]).map(({ Service }) => Service.ID),
      ['primary'],
    )
  }
}

test("a follower of Consul executes its templates, and so does a restore of Consul's snapshot", {
  skip: NO_CONSUL_1_16,
  timeout: 120_000,
}, async (t) => {
  const quorum = await startQuorum(['real', 'ours', 'ours'], { real: process.env.REAL_CONSUL_1_16 })
  t.after(() => quorum.stop())
  const leader = await quorum.elect('real')
  const follower = quorum.servers.find(({ kind }) => kind === 'ours')!
  const write = async (method: string, path: string, body: object) => {
    const reply = await leader.ask(method, path, JSON.stringify(body))
    assert.equal(reply.status, 200, reply.body)
  }
  for (const Service of INSTANCES)
    await write('PUT', '/v1/catalog/register', { Node: 'n', Address: '192.0.2.1', Service })
  for (const { Name, Regexp, tag } of TEMPLATES) {
    const Service = { Service: '\x24{match(1)}', Tags: [tag] }
    await write('POST', '/v1/query', { Name, Template: { Type: 'name_prefix_match', Regexp }, Service })
  }
  await write('PUT', '/v1/kv/last', {})
  await quorum.until(
    'the follower has applied the writes',
    async () => (await follower.ask('GET', '/v1/kv/last?stale')).status === 200,
  )
  await assertExecutes((path) => follower.ask('GET', path))

  const snapshot = await (await fetch(`http://${leader.host}:${HTTP_PORT}/v1/snapshot`)).bytes()
  const restored = await startAgentProcess(['-dev'])
  t.after(() => restored.kill())
  assert.equal((await restored.http('PUT', '/v1/snapshot', snapshot)).status, 200)
  await assertExecutes((path) => restored.http('GET', path))
})
