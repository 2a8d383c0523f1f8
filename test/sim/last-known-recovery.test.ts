/** Last known answers outlast the empty cluster of a recovery, but not the deletion of their token. */
import assert from 'node:assert/strict'
import { buffer } from 'node:stream/consumers'
import { test } from 'node:test'
import { ROOT, runIn } from './agents/datacenter.ts'
import { Scene } from './last-known/scene.ts'

const [AccessorID, SecretID] = ['00000000-0000-4000-8000-00000000000a', '00000000-0000-4000-8000-00000000000b']
const ADDRESS = '198.51.100.1'
const headers = { 'x-consul-token': ROOT }

const createToken = (dc: Scene) =>
  dc.put('acl/token', { AccessorID, SecretID, Policies: [{ Name: 'global-management' }] })

/** The server returns at once with an empty disk, so gossip still shows its old tags. */
async function loseData(dc: Scene) {
  const [lost] = dc.servers
  await createToken(dc)
  await dc.external('db', ADDRESS)
  const agent = dc.withToken('agent', SecretID, {}, { proconsul: { last_known_answers: { persist: true } } })
  await agent.start()
  await dc.gets(agent, 'db.service', ADDRESS)
  const backup = await buffer((await lost!.request('/v1/snapshot', { headers })).chunks)
  await dc.sleep(1_000)
  lost!.crash()
  const server = dc.add('s1', { server: true, bootstrap_expect: 1, bind_addr: lost!.ip })
  dc.servers[0] = server
  await server.start()
  async function staysKnown(): Promise<void> {
    for (let i = 0; i < 60; i++, await dc.sleep(500)) {
      assert.deepEqual((await dc.dig(agent, 'db.service')).data, [ADDRESS], `lookup ${i}`)
    }
  }
  async function endsWithToken(): Promise<void> {
    assert.equal(await dc.send(`DELETE /v1/acl/token/${AccessorID}`, '', { at: server }), '200 true')
    await dc.sleep(1_000)
    server.crash()
    assert.equal(await dc.text(agent, 'db.service'), 'SERVFAIL')
  }
  await staysKnown()
  assert.match(await dc.send('GET /v1/catalog/nodes', '', { at: agent, token: SecretID }), /^403 .*ACL not found/)
  return { agent, server, backup, staysKnown, endsWithToken }
}

test('answers last through a restart and the restore, and then end with their token', () =>
  runIn(new Scene(1), async (dc) => {
    const { agent, server, backup, staysKnown, endsWithToken } = await loseData(dc)
    await agent.stop()
    await agent.start()
    await staysKnown()
    const restored = server.request('/v1/snapshot', { method: 'PUT', headers, body: backup })
    await staysKnown()
    assert.equal((await restored).status, 200)
    assert.equal(await dc.text(agent, 'db.service'), ADDRESS)
    await endsWithToken()
  }))

test('a new cluster that has accepted the token can revoke it', () =>
  runIn(new Scene(1), async (dc) => {
    const { endsWithToken } = await loseData(dc)
    await createToken(dc)
    await dc.sleep(5_000)
    await endsWithToken()
  }))
