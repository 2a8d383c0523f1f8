/**
 * Tests Proconsul's built-in proxy together with Consul's, on agents of both kinds. A plain service reaches another
 * through any pair of proxies unless an intention denies it.
 */

import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { type AgentProcess, freePorts, startAgentProcess } from '../../support/process.ts'
import { NO_CONSUL } from '../../support/real-consul.ts'
import { ARGS, COMMANDS, exchange, PAYLOAD, pause, startEcho, startProxy } from './proxy-processes.ts'

const skip = NO_CONSUL

suite('built-in proxies', { skip, timeout: 300_000 }, () => {
  let service: Awaited<ReturnType<typeof startEcho>>
  before(async () => {
    service = await startEcho()
  })
  after(() => service.close())

  for (const agentKind of ['ours', 'real'] as const) {
    suite(`with the ${agentKind === 'ours' ? 'Proconsul' : 'Consul'} agent`, () => {
      let agent: AgentProcess
      before(async () => {
        const command = COMMANDS[agentKind]
        const args = ['-dev', '-bind=127.0.0.1', '-hcl=connect { enabled = true }', ...ARGS[agentKind]]
        agent = await startAgentProcess(args, { command })
        while ((await agent.http('GET', '/v1/connect/ca/roots')).status !== 200) await pause()
      })
      after(() => agent?.kill())

      for (const [from, to] of [
        ['ours', 'real'],
        ['real', 'ours'],
        ['ours', 'ours'],
      ] as const) {
        if (agentKind === 'real' && from !== to) continue
        test(`${from} to ${to}`, async () => {
          const { http: inner, dns: outer } = await freePorts()
          const env = { CONSUL_HTTP_ADDR: `127.0.0.1:${agent.ports.http}` }
          const target = `127.0.0.1:${service.port}`
          const listen = ['-listen', `127.0.0.1:${outer}`, '-service-addr', target, '-register']
          const proxies = [
            startProxy(to, ['-service', 'db', ...listen], env),
            startProxy(from, ['-service', 'web', '-upstream', `db:${inner}`], env),
          ]
          try {
            // The proxies discover each other shortly after registering.
            while (!PAYLOAD.equals(await exchange(inner))) await pause()
            if (from === to) assert.ok(PAYLOAD.equals(await exchange(inner, true)))
            await allow(agent, false)
            assert.equal((await exchange(inner)).length, 0)
            await allow(agent, true)
            while (!PAYLOAD.equals(await exchange(inner))) await pause()
          } finally {
            await Promise.all(proxies.map((proxy) => proxy.stop()))
          }
        })
      }
    })
  }
})

/** Removes all intentions and, unless `allowed`, adds one that denies web to db. */
async function allow(agent: AgentProcess, allowed: boolean): Promise<void> {
  const { body } = await agent.http('GET', '/v1/connect/intentions')
  for (const { ID } of (JSON.parse(body) as { ID: string }[] | null) ?? []) {
    assert.equal((await agent.http('DELETE', `/v1/connect/intentions/${ID}`)).status, 200)
  }
  if (allowed) return
  const intention = { SourceName: 'web', DestinationName: 'db', SourceType: 'consul', Action: 'deny' }
  assert.equal((await agent.http('POST', '/v1/connect/intentions', JSON.stringify(intention))).status, 200)
}
