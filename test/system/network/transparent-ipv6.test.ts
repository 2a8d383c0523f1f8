/**
 * A dual-stack mesh with real Envoy, each service in a network namespace of its own: one redirected by iptables, and
 * one by nftables. Envoy runs as root, and the clients as `nobody`.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { after, before, describe, test } from 'node:test'
import { type Envoy, freePort, type Mesh, startMesh } from '../../support/envoy.ts'
import { APP, APP_PORT, PROXY_PORT, podsUnavailable, usePods } from '../../support/pods.ts'
import { CONSUL } from '../../support/process.ts'

describe('transparent proxy with IPv6', { skip: podsUnavailable('ip6tables', 'nft') }, () => {
  let mesh: Mesh
  after(() => mesh?.stop())
  const pods = usePods(2)
  const hostOf = (last: number) => `${pods.namespaces.network}.${last}`
  const envoys: Record<string, Envoy> = {}
  /** A PATH with nft, but without iptables. */
  const nftOnly = mkdtempSync(`${tmpdir()}/nft-`)
  after(() => rmSync(nftOnly, { recursive: true }))

  async function startPod(name: string, last: number, PATH: string) {
    const [pod, Address] = [hostOf(last), `fd63::${last}`]
    await pods.run(pod, ['ip', 'addr', 'add', `${Address}/64`, 'dev', 'eth0', 'nodad'])
    await pods.run(pod, ['ip', 'route', 'add', 'fd64::/64', 'dev', 'eth0'])
    await once(pods.start(pod, [process.execPath, '-e', APP, name]).stdout!, 'data')
    const { proxyId, token } = await mesh.register(name, {
      definition: { Address, Port: APP_PORT },
      sidecar: { Address, Port: PROXY_PORT },
    })
    const { ports, grpcPort } = mesh.client
    const env = { CONSUL_HTTP_ADDR: `${hostOf(254)}:${ports.http}`, CONSUL_GRPC_ADDR: `https://[fd63::fe]:${grpcPort}` }
    const adminPort = await freePort()
    const flags = ['-proxy-uid=0', `-proxy-id=${proxyId}`, `-exclude-inbound-port=${adminPort}`]
    const dns = ['-consul-dns-ip=fd63::fe', `-consul-dns-port=${ports.dns}`]
    const redirect = ['env', `PATH=${PATH}`, CONSUL, 'connect', 'redirect-traffic', ...flags, ...dns]
    const { code, stderr } = await pods.run(pod, redirect, { ...env, CONSUL_HTTP_TOKEN: token })
    assert.equal(code, 0, stderr)
    const args = [`-sidecar-for=${name}`]
    envoys[name] = await mesh.envoy({ token, env, args, wrapper: pods.prefix(pod), adminHost: pod, adminPort })
  }

  before(async () => {
    symlinkSync(execFileSync('sh', ['-c', 'command -v nft'], { encoding: 'utf8' }).trim(), `${nftOnly}/nft`)
    execFileSync('ip', ['addr', 'add', 'fd63::fe/64', 'dev', pods.namespaces.bridge, 'nodad'])
    mesh = await startMesh({
      serverSettings: { connect: { virtual_ip_cidr_v6: 'fd64::/64' } },
      clientSettings: { client_addr: `127.0.0.1 ${hostOf(254)} fd63::fe` },
    })
    const Config = { protocol: 'http' }
    await mesh.config({ Kind: 'proxy-defaults', Name: 'global', Mode: 'transparent', Config })
    await mesh.client.must('PUT', '/v1/agent/token/default', { Token: await mesh.token({ services: ['dns'] }) })
    await Promise.all([mesh.allow('web', 'api'), mesh.allow('api', 'web')])
    await Promise.all([startPod('web', 1, process.env.PATH!), startPod('api', 2, nftOnly)])
  })

  for (const [rules, from, last, to] of [
    ['iptables', 'web', 1, 'api'],
    ['nftables', 'api', 2, 'web'],
  ] as const) {
    test(`with ${rules}, an application reaches a service at the address of its AAAA record`, () =>
      envoys[from]!.until(`a response from ${to}`, async () => {
        const { stdout } = await pods.run(hostOf(last), ['dig', '+short', '@fd63::fe', `${to}.virtual.consul`, 'AAAA'])
        if (!stdout.startsWith('fd64::')) return false
        return (await pods.curl(hostOf(last), `http://[${stdout.trim()}]/`)) === `${to} called by ${from}`
      }))

    test(`with ${rules}, the application's own port is closed over IPv6`, async () => {
      await assert.rejects(fetch(`http://[fd63::${last}]:${APP_PORT}/`))
      assert.equal(await pods.curl(hostOf(last), `http://[::1]:${APP_PORT}/`), `${from} called by outside`)
    })
  }
})
