/** `transfer-leader` in a secured, mixed datacenter: through every agent, whichever kind leads. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { makeTestCa, serverNames, writeAll } from '../../support/certificates.ts'
import { missing, type SecuredAgent, secured } from '../../support/secured.ts'

type Configuration = { Servers: { ID: string; Node: string; Leader: boolean; Voter: boolean }[] }

test('leadership moves between Proconsul and Consul', { skip: missing('1.16.4'), timeout: 400_000 }, async (t) => {
  const all = secured()
  t.after(() => all.stop())
  const authority = await makeTestCa()
  const { cert, key } = await authority.issue(serverNames())
  const files = writeAll(join(all.folder, 'tls'), { ca: authority.cert, cert, key })
  const verify = { verify_incoming: true, verify_outgoing: true, verify_server_hostname: true }
  const settings = { ca_file: files.ca, cert_file: files.cert, key_file: files.key, ...verify }

  const agents: SecuredAgent[] = []
  for (const [name, kind] of [
    ['server-ours', 'ours'],
    ['server-consul', '1.16.4'],
    ['server-third', 'ours'],
    ['client-ours', 'ours'],
    ['client-consul', '1.16.4'],
  ] as const) {
    const server = name.startsWith('server')
    agents.push(await all.start({ kind, name, server, expect: 3, lan: agents.slice(0, 1), settings }))
  }
  const servers = async (agent: SecuredAgent) =>
    (await agent.must<Configuration>('GET', '/v1/operator/raft/configuration')).Servers

  for (const agent of agents) {
    for (const target of ['server-consul', 'server-ours']) {
      await all.until(`${agent.name} knows three voters`, async () => {
        return (await servers(agent)).filter(({ Voter }) => Voter).length === 3
      })
      const { ID } = (await servers(agent)).find(({ Node }) => Node === target)!
      const path = `/v1/operator/raft/transfer-leader?id=${ID}`
      const anonymous = await agent.request('POST', path, undefined, '')
      assert.match(anonymous.body, /Permission denied/)
      // A Consul server sometimes drops the TimeoutNow request, and another server wins.
      await all.until(`${target} leads, by way of ${agent.name}`, async () => {
        if ((await servers(agent)).some(({ Node, Leader }) => Node === target && Leader)) return true
        assert.deepEqual(await agent.must('POST', path), { Success: true })
        return false
      })
    }
  }
})
