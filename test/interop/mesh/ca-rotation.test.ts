/**
 * Rotates the root CA under constant traffic through Consul's and Proconsul's proxies, with either agent. No connection
 * may fail between the rotation and the renewal of all leaf certificates.
 */

import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { type AgentProcess, freePorts, startAgentProcess } from '../../support/process.ts'
import { NO_CONSUL } from '../../support/real-consul.ts'
import { ARGS, COMMANDS, exchange, pause, startEcho, startProxy } from './proxy-processes.ts'

const skip = NO_CONSUL
const PAYLOAD = Buffer.from('still there?')
const CA = '/v1/connect/ca/configuration'
const SERVICES = ['db-ours', 'db-real', 'web-ours', 'web-real']
/** Consul 1.8.7 accepts another key length but keeps its root, so there is no renewal to wait for. */
const CONSUL_ROTATES = process.env.REAL_CONSUL_1_16 !== undefined

suite('a root CA rotation', { skip, timeout: 120_000, concurrency: true }, () => {
  for (const agentKind of ['ours', 'real'] as const) {
    test(`drops no connection with the ${agentKind === 'ours' ? 'Proconsul' : 'Consul'} agent`, async () => {
      const echo = await startEcho()
      const hcl = 'connect { enabled = true }'
      const args = ['-dev', `-hcl=${hcl}`, '-log-level=err', ...ARGS[agentKind]]
      const agent = await startAgentProcess(args, { command: COMMANDS[agentKind] })
      const env = { CONSUL_HTTP_ADDR: `127.0.0.1:${agent.ports.http}` }
      const proxies: ReturnType<typeof startProxy>[] = []
      try {
        while ((await agent.http('GET', '/v1/connect/ca/roots')).status !== 200) await pause()
        const upstreamPorts: number[] = []
        for (const [from, to] of [
          ['ours', 'real'],
          ['real', 'ours'],
        ] as const) {
          const { http: inner, dns: outer } = await freePorts()
          const listen = ['-listen', `127.0.0.1:${outer}`, '-service-addr', `127.0.0.1:${echo.port}`, '-register']
          proxies.push(startProxy(to, ['-service', `db-${to}`, ...listen], env))
          proxies.push(startProxy(from, ['-service', `web-${from}`, '-upstream', `db-${to}:${inner}`], env))
          while (!PAYLOAD.equals(await exchange(inner, false, PAYLOAD))) await pause()
          upstreamPorts.push(inner)
        }
        let finished = false
        let connections = 0
        const callers = upstreamPorts.map(async (port) => {
          while (!finished) {
            assert.equal(
              String(await exchange(port, false, PAYLOAD)),
              String(PAYLOAD),
              proxies.map((each) => each.output()).join(),
            )
            connections += 1
            await pause()
          }
        })
        const rotates = agentKind === 'ours' || CONSUL_ROTATES
        const formerRoot = await activeRoot(agent)
        const leaves = await Promise.all(SERVICES.map((name) => nextLeafPath(agent, name)))
        const renewed = rotates ? leaves.map((path) => expectOk(agent, path)) : []
        const { Config } = JSON.parse((await agent.http('GET', CA)).body)
        const caConfig = { Provider: 'consul', Config: { ...Config, PrivateKeyType: 'ec', PrivateKeyBits: 384 } }
        const { status, body } = await agent.http('PUT', CA, JSON.stringify(caConfig))
        assert.equal(status, 200, body)
        await Promise.race([Promise.all(renewed), ...callers])
        assert.equal((await activeRoot(agent)) !== formerRoot, rotates, 'whether the root has changed')
        const before = connections
        while (connections < before + 20) await Promise.race([pause(), ...callers])
        finished = true
        await Promise.all(callers)
      } finally {
        echo.close()
        await Promise.all(proxies.map((proxy) => proxy.stop()))
        await agent.kill()
      }
    })
  }
})

async function activeRoot(agent: AgentProcess): Promise<string> {
  return JSON.parse((await agent.http('GET', '/v1/connect/ca/roots')).body).ActiveRootID
}

/** A query that blocks until the service's present leaf certificate changes. */
async function nextLeafPath(agent: AgentProcess, service: string): Promise<string> {
  const path = `/v1/agent/connect/ca/leaf/${service}`
  const { headers } = await agent.http('GET', path)
  return `${path}?index=${headers['x-consul-index']}&wait=90s`
}

async function expectOk(agent: AgentProcess, path: string): Promise<void> {
  const { status, body } = await agent.http('GET', path)
  assert.equal(status, 200, body)
}
