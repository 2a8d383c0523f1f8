/**
 * The mesh across a Consul and a Proconsul datacenter, with either as primary. The secondary's intermediate must be
 * signed by the primary's root, and services must reach each other through both kinds of proxy.
 */

import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { after, before, suite, test } from 'node:test'
import { type AgentProcess, freePorts, startAgentProcess } from '../../support/process.ts'
import { NO_CONSUL } from '../../support/real-consul.ts'
import { ARGS, COMMANDS, exchange, type Kind, PAYLOAD, pause, startEcho, startProxy } from './proxy-processes.ts'

const skip = NO_CONSUL

interface Roots {
  ActiveRootID: string
  Roots: { ID: string; RootCert: string }[]
}

suite('a mesh across two datacenters', { skip, timeout: 300_000 }, () => {
  let echo: Awaited<ReturnType<typeof startEcho>>
  before(async () => {
    echo = await startEcho()
  })
  after(() => echo.close())

  for (const [primary, secondary] of [
    ['real', 'ours'],
    ['ours', 'real'],
  ] as const) {
    test(`primary ${primary}, secondary ${secondary}`, async () => {
      const agents: AgentProcess[] = []
      const start = async (datacenter: string, kind: Kind) => {
        const hcl = 'primary_datacenter = "first" connect { enabled = true }'
        const slowerProbes = 'gossip_wan { probe_interval = "500ms" probe_timeout = "500ms" suspicion_mult = 6 }'
        const args = [
          '-dev',
          `-node=s-${datacenter}`,
          `-datacenter=${datacenter}`,
          `-hcl=${hcl}`,
          `-hcl=${slowerProbes}`,
        ]
        const agent = await startAgentProcess([...args, ...ARGS[kind], '-log-level=err'], { command: COMMANDS[kind] })
        agents.push(agent)
        return agent
      }
      const proxies: ReturnType<typeof startProxy>[] = []
      try {
        const [first, second] = [await start('first', primary), await start('second', secondary)]
        assert.equal((await second.http('PUT', `/v1/agent/join/127.0.0.1:${first.ports.serfWan}?wan=1`)).status, 200)
        const getJson = async <T>(agent: AgentProcess, path: string): Promise<T> => {
          for (;;) {
            const { status, body } = await agent.http('GET', path)
            if (status === 200) return JSON.parse(body) as T
            await pause()
          }
        }
        const roots = await getJson<Roots>(first, '/v1/connect/ca/roots')
        while ((await getJson<Roots>(second, '/v1/connect/ca/roots')).ActiveRootID !== roots.ActiveRootID) await pause()
        const { CertPEM } = await getJson<{ CertPEM: string }>(second, '/v1/agent/connect/ca/leaf/db')
        const [leaf, intermediate] = CertPEM.match(/-----BEGIN[^-]+-----[^-]+-----END[^-]+-----/g)!.map(
          (pem) => new X509Certificate(pem),
        )
        assert.ok(leaf!.checkIssued(intermediate!) && leaf!.verify(intermediate!.publicKey))
        assert.ok(intermediate!.verify(new X509Certificate(roots.Roots[0]!.RootCert).publicKey))

        // A client behind one kind of proxy in the primary reaches a service behind the other kind in the secondary.
        for (const [from, to] of [
          [primary, secondary],
          [secondary, primary],
        ] as const) {
          const { http: inner, dns: outer, server: own } = await freePorts()
          const name = `db-${to}`
          const upstream = { DestinationName: name, Datacenter: 'second', LocalBindPort: inner }
          const web = { ID: `web-${from}`, Name: 'web-proxy', Kind: 'connect-proxy', Address: '127.0.0.1', Port: own }
          const body = { ...web, Proxy: { DestinationServiceName: 'web', Upstreams: [upstream] } }
          assert.equal((await first.http('PUT', '/v1/agent/service/register', JSON.stringify(body))).status, 200)
          const listen = ['-listen', `127.0.0.1:${outer}`, '-service-addr', `127.0.0.1:${echo.port}`, '-register']
          const at = ({ ports }: AgentProcess) => ({ CONSUL_HTTP_ADDR: `127.0.0.1:${ports.http}` })
          proxies.push(startProxy(to, ['-service', name, ...listen], at(second)))
          proxies.push(startProxy(from, ['-proxy-id', web.ID], at(first)))
          while (!PAYLOAD.equals(await exchange(inner))) await pause()
          // Use the ID-based API, since Consul 1.8 has no name-based one.
          const intention = { SourceName: 'web', DestinationName: name, SourceType: 'consul', Action: 'deny' }
          const created = await first.http('POST', '/v1/connect/intentions', JSON.stringify(intention))
          assert.equal(created.status, 200, created.body)
          while ((await exchange(inner)).length > 0) await pause()
        }
      } finally {
        await Promise.all(proxies.map((proxy) => proxy.stop()))
        await Promise.all(agents.map((agent) => agent.kill()))
      }
    })
  }
})
