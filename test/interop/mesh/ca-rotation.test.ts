/**
 * A new root certificate while services call each other all the time, through proxies of both kinds at an agent of either: no
 * connection is refused, from before anybody knows the new root until everybody has a certificate of it.
 */

import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { type AgentProcess, freePorts, startAgentProcess } from '../../support/process.ts'
import { NO_CONSUL } from '../../support/real-consul.ts'
import { ARGS, COMMANDS, exchange, pause, startEcho, startProxy } from './proxy-processes.ts'

const skip = NO_CONSUL
const SAID = Buffer.from('still there?')
const CA = '/v1/connect/ca/configuration'

suite('a new root certificate', { skip, timeout: 120_000, concurrency: true }, () => {
  for (const agentKind of ['ours', 'real'] as const) {
    test(`refuses nobody at an agent of the ${agentKind} kind`, async () => {
      const echo = await startEcho()
      const hcl = 'connect { enabled = true }'
      const args = ['-dev', `-hcl=${hcl}`, '-log-level=err', ...ARGS[agentKind]]
      const agent = await startAgentProcess(args, { command: COMMANDS[agentKind] })
      const env = { CONSUL_HTTP_ADDR: `127.0.0.1:${agent.ports.http}` }
      const proxies: ReturnType<typeof startProxy>[] = []
      try {
        while ((await agent.http('GET', '/v1/connect/ca/roots')).status !== 200) await pause()
        const ways: number[] = []
        for (const [from, to] of [
          ['ours', 'real'],
          ['real', 'ours'],
        ] as const) {
          const { http: inner, dns: outer } = await freePorts()
          const listen = ['-listen', `127.0.0.1:${outer}`, '-service-addr', `127.0.0.1:${echo.port}`, '-register']
          proxies.push(startProxy(to, ['-service', `db-${to}`, ...listen], env))
          proxies.push(startProxy(from, ['-service', `web-${from}`, '-upstream', `db-${to}:${inner}`], env))
          while (!SAID.equals(await exchange(inner, false, SAID))) await pause()
          ways.push(inner)
        }
        let isOver = false
        let made = 0
        const callers = ways.map(async (port) => {
          while (!isOver) {
            assert.equal(
              String(await exchange(port, false, SAID)),
              String(SAID),
              proxies.map((each) => each.output()).join(),
            )
            made += 1
          }
        })
        const renewed = ['db-ours', 'db-real', 'web-ours', 'web-real'].map((name) => nextLeaf(agent, name))
        const { Config } = JSON.parse((await agent.http('GET', CA)).body)
        const wish = { Provider: 'consul', Config: { ...Config, PrivateKeyType: 'ec', PrivateKeyBits: 384 } }
        const { status, body } = await agent.http('PUT', CA, JSON.stringify(wish))
        assert.equal(status, 200, body)
        await Promise.race([Promise.all(renewed), ...callers])
        const before = made
        while (made < before + 20) await Promise.race([pause(), ...callers])
        isOver = true
        await Promise.all(callers)
      } finally {
        echo.close()
        await Promise.all(proxies.map((proxy) => proxy.stop()))
        await agent.kill()
      }
    })
  }
})

/** Resolves when the service has another certificate than now. */
async function nextLeaf(agent: AgentProcess, service: string): Promise<void> {
  const path = `/v1/agent/connect/ca/leaf/${service}`
  const { headers } = await agent.http('GET', path)
  const { status, body } = await agent.http('GET', `${path}?index=${headers['x-consul-index']}&wait=90s`)
  assert.equal(status, 200, body)
}
