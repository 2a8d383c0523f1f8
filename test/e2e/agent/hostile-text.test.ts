/** Text that a client chooses, sent without a token through a client agent of a default-deny cluster. */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { PATIENT_GOSSIP, type SecuredAgent, secured } from '../../support/secured.ts'

suite('text from clients', () => {
  const cluster = secured()
  let client: SecuredAgent
  before(async () => {
    const server = await cluster.start({
      kind: 'ours',
      name: 'server',
      server: true,
      expect: 1,
      settings: PATIENT_GOSSIP,
    })
    client = await cluster.start({
      kind: 'ours',
      name: 'client',
      server: false,
      lan: [server],
      settings: PATIENT_GOSSIP,
    })
    await cluster.until('a write succeeds', async () => (await client.request('PUT', '/v1/kv/a', 'b')).status === 200)
  })
  after(() => cluster.stop())

  const filtered = (filter: string) =>
    client.request('GET', `/v1/catalog/nodes?filter=${encodeURIComponent(filter)}`, undefined, '')

  test('a denial that quotes a long key arrives', async () => {
    const { status, body } = await client.request('PUT', `/v1/kv/${'k'.repeat(5000)}`, 'v', '')
    assert.equal(status, 403)
    assert.match(body, /Permission denied/)
  })

  test('an expensive pattern is refused', async () => {
    const { status, body } = await filtered(`Node matches \`(?i)${String.raw`[B-\x{1E942}]`.repeat(200)}\``)
    assert.equal(status, 500)
    assert.match(body, /compile budget/)
  })

  test('an invalid filter forges no log line', async () => {
    await filtered('Node matches `(\nforged\x1bc`')
    await cluster.until('the error is logged', async () => client.agent.output().includes('forged'))
    assert.ok(client.agent.output().includes(String.raw`(\nforged\u001bc`))
    assert.ok(!client.agent.output().includes('\nforged'))
  })
})
