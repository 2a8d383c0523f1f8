/** Every kind of blocking query ends when its client disconnects, on a server and on a client agent. */
import { get } from 'node:http'
import { after, before, suite, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Host } from '../../../src/host/host.ts'
import type { Agent } from '../../../src/index.ts'
import { startAgent, startTestAgent } from '../../support/checked-agent.ts'
import { freePorts, httpRequest } from '../../support/process.ts'
import { makeUntil } from '../../support/until.ts'

const PATHS = [
  'kv/key?',
  'catalog/services?',
  'catalog/service/web?cached&',
  'health/service/web?',
  'health/service/web?cached&',
  'health/connect/web?',
  'config/service-defaults?',
  'discovery-chain/web?',
  'connect/intentions/match?by=destination&name=web&',
  'agent/connect/ca/roots?',
  'agent/connect/ca/leaf/web?',
  'agent/service/web?',
  'event/list?',
]

const until = makeUntil(60_000)

suite('a blocking read ends when its client disconnects', { concurrency: true }, () => {
  const agents: Record<string, Agent> = {}
  /** The full URLs whose handlers have not finished. */
  const running = new Set<string>()
  const wrapHost = (host: Host): Host => ({
    ...host,
    http: (bind, bodyBytesMax, handle, limits) =>
      host.http(
        bind,
        bodyBytesMax,
        async (request) => {
          const url = `http://${request.header('host')}${request.url}`
          running.add(url)
          return Promise.resolve(handle(request)).finally(() => running.delete(url))
        },
        limits,
      ),
  })

  before(async () => {
    const { serfLan } = await freePorts()
    const common = { service: { name: 'web' }, gossip_lan: { probe_interval: '5s', probe_timeout: '5s' } }
    const ports = { http: 0, dns: -1, serf_lan: 0, grpc: -1 }
    const client = { node_name: 'client', server: false, ports, retry_join: [`127.0.0.1:${serfLan}`] }
    agents.server = await startTestAgent({ wrapHost, config: { ...common, ports: { serf_lan: serfLan } } })
    agents.client = await startAgent({ wrapHost, config: { ...common, ...client } })
    await agents.client.ready
  })
  after(async () => {
    await agents.client?.stop()
    await agents.server?.stop()
  })

  for (const role of ['server', 'client']) {
    for (const path of PATHS) {
      test(`${path} on a ${role}`, async () => {
        const { http } = agents[role]!
        let url = ''
        // A read that returns early, because its result has just changed, is sent again.
        await until('a read blocks', async () => {
          const { headers } = await httpRequest(Number(new URL(http).port), 'GET', `/v1/${path}`)
          const hash = headers['x-consul-contenthash']
          url = `${http}/v1/${path}${hash ? `hash=${hash}` : `index=${headers['x-consul-index']}`}`
          let returned = false
          const request = get(url, { agent: false }, () => (returned = true)).on('error', () => {})
          while (!running.has(url) && !returned) await sleep(10)
          request.destroy()
          return !returned
        })
        await until('its handler finishes', async () => !running.has(url))
      })
    }
  }
})
