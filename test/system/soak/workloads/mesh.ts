/** curl reaches a service through two built-in sidecars, one on each client agent, as an intention allows. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { freePorts } from '../../../support/process.ts'
import type { Agent, Datacenter } from '../datacenter.ts'
import type { Workload } from '../soak.ts'

const REQUESTS_PER_STEP = 8

export const workload: Workload = {
  stepsPerSecond: 0.5,
  async prepare({ datacenter, clients, defer }) {
    const [front, back] = datacenter.clients as [Agent, Agent]
    const { http: backendPort, dns: upstreamPort, server: sidecarPort } = await freePorts()
    const backend = createServer((request, response) => response.end(request.url)).listen(backendPort, '127.0.0.1')
    defer(() => backend.close())
    await once(backend, 'listening')
    const intention = { Kind: 'service-intentions', Name: 'api', Sources: [{ Name: 'web', Action: 'allow' }] }
    await datacenter.call(front, 'PUT', '/v1/config', intention)
    await startSidecar(datacenter, back, 'api', sidecarPort, { local_service_port: backendPort })
    await startSidecar(datacenter, front, 'web', sidecarPort, {
      local_service_port: backendPort,
      upstreams: [{ destination_name: 'api', local_bind_port: upstreamPort }],
    })

    async function step(sequence: number): Promise<void> {
      const paths = Array.from({ length: REQUESTS_PER_STEP }, (_, n) => `/${sequence}/${n}`)
      const requests = paths.map((path) => ({ url: `http://127.0.0.1:${upstreamPort}${path}`, token: '' }))
      assert.deepEqual(await clients.curl('1.1', requests), paths)
    }

    await datacenter.until('web reaches api through the mesh', () => step(0).then(() => true))
    return step
  },
}

async function startSidecar(datacenter: Datacenter, agent: Agent, name: string, port: number, proxy: object) {
  const { SecretID: token } = await datacenter.call<{ SecretID: string }>(agent, 'PUT', '/v1/acl/token', {
    ServiceIdentities: [{ ServiceName: name }],
  })
  await datacenter.replicated()
  const check = { name: 'listening', tcp: `${agent.host}:${port}`, interval: '1s', timeout: '60s' }
  const sidecar_service = { address: agent.host, port, check, proxy }
  datacenter.configure(agent, { service: { name, port: 8080, token, connect: { sidecar_service } } }, `${name}.json`)
  await datacenter.call(agent, 'PUT', '/v1/agent/reload')
  const env = {
    CONSUL_HTTP_ADDR: `https://${agent.address}`,
    CONSUL_HTTP_TOKEN: token,
    CONSUL_CACERT: datacenter.caBundleFile,
  }
  datacenter.addDaemon(`${name}-sidecar`, ['connect', 'proxy', `-sidecar-for=${name}`], env).start()
}
