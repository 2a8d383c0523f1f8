/**
 * Transparent proxies with real Envoy and iptables, each service in a network namespace of its own. Envoy runs as root
 * and the clients as `nobody`, whose traffic is redirected. No rule is installed outside these namespaces.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { dirname } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { type Envoy, envoyBinary, freePort, http, type Mesh, startMesh } from '../../support/envoy.ts'
import { APP, APP_PORT, PROXY_PORT, podsUnavailable, usePods } from '../../support/pods.ts'
import { CONSUL, runCommand } from '../../support/process.ts'
import { makeUntil } from '../../support/until.ts'

const skip = podsUnavailable()

describe('transparent proxy', { skip }, () => {
  let mesh: Mesh
  // Before the namespaces are removed.
  after(() => mesh?.stop())
  const pods = usePods(2)
  /** The addresses of the two services' namespaces, and of the agents' on the same bridge. */
  let web: string
  let api: string
  let host: string
  let webEnvoy: Envoy
  let redirectWeb: (...flags: string[]) => ReturnType<typeof runCommand>
  let virtualIp: string

  async function startPod(name: string, Address: string) {
    await once(pods.start(Address, [process.execPath, '-e', APP, name]).stdout!, 'data')
    // Without a route, a connection to a virtual IP fails before it can be redirected.
    await pods.run(Address, ['ip', 'route', 'add', '240.0.0.0/4', 'dev', 'eth0'])
    const { proxyId, token } = await mesh.register(name, {
      definition: { Address, Port: APP_PORT },
      sidecar: { Address, Port: PROXY_PORT },
    })
    const { ports, grpcPort } = mesh.client
    const env = { CONSUL_HTTP_ADDR: `${host}:${ports.http}`, CONSUL_GRPC_ADDR: `https://${host}:${grpcPort}` }
    const adminPort = await freePort()
    const redirect = (...flags: string[]) =>
      pods.run(
        Address,
        [
          ...[CONSUL, 'connect', 'redirect-traffic', '-proxy-uid=0', `-proxy-id=${proxyId}`],
          ...[
            `-exclude-inbound-port=${adminPort}`,
            `-consul-dns-ip=${host}`,
            `-consul-dns-port=${ports.dns}`,
            ...flags,
          ],
        ],
        { ...env, CONSUL_HTTP_TOKEN: token },
      )
    assert.deepEqual(await redirect(), {
      code: 0,
      stdout: 'Successfully applied traffic redirection rules\n',
      stderr: '',
    })
    // After the rules, which would cut its connection to the agent.
    const envoy = await mesh.envoy({
      token,
      env,
      args: [`-sidecar-for=${name}`],
      wrapper: pods.prefix(Address),
      adminHost: Address,
      adminPort,
    })
    await envoy.listening(PROXY_PORT, 15_001)
    return { envoy, redirect }
  }
  const responds = (url: string, expected: string) =>
    webEnvoy.until(`"${expected}" from ${url}`, async () => (await pods.curl(web, url)) === expected)
  const rulesOf = async (pod: string) => (await pods.run(pod, ['iptables', '-w', '-t', 'nat', '-S'])).stdout

  before(async () => {
    ;[web, api, host] = [1, 2, 254].map((last) => `${pods.namespaces.network}.${last}`) as [string, string, string]
    mesh = await startMesh({ clientSettings: { client_addr: `127.0.0.1 ${host}` } })
    await mesh.config({
      Kind: 'proxy-defaults',
      Name: 'global',
      Mode: 'transparent',
      Config: { protocol: 'http' },
    })
    await mesh.client.must('PUT', '/v1/agent/token/default', { Token: await mesh.token({ services: ['dns'] }) })
    await mesh.allow('web', 'api')
    const [pod] = await Promise.all([startPod('web', web), startPod('api', api)])
    webEnvoy = pod.envoy
    redirectWeb = pod.redirect
    await mesh.until('the virtual IP from port 53', async () => {
      virtualIp = (await pods.run(web, ['dig', '+short', `@${host}`, 'api.virtual.consul'])).stdout.trim()
      return /^240\.[\d.]+$/.test(virtualIp)
    })
  })

  test('an application reaches a service at its virtual IP, through both sidecars', () =>
    responds(`http://${virtualIp}/`, 'api called by web'))

  test("an application reaches a peer's service at its virtual IP", async (context) => {
    const east = await startMesh()
    context.after(() => east.stop())
    await east.config(
      { Kind: 'service-defaults', Name: 'api', Protocol: 'http' },
      { Kind: 'service-intentions', Name: 'api', Sources: [{ Name: 'web', Peer: 'west', Action: 'allow' }] },
      { Kind: 'exported-services', Name: 'default', Services: [{ Name: 'api', Consumers: [{ Peer: 'west' }] }] },
    )
    const port = await freePort()
    const [gateway] = await Promise.all([
      east.gateway('mesh', { port, args: [`-address=${host}:${port}`] }),
      east.service('api', { id: 'api-east' }),
    ])
    const { PeeringToken } = await east.client.must<{ PeeringToken: string }>('POST', '/v1/peering/token', {
      PeerName: 'west',
    })
    await mesh.client.must('POST', '/v1/peering/establish', { PeerName: 'east', PeeringToken })
    // Failed requests would eject the peer's gateway for 30 s.
    await gateway.envoy.endpoints('api', 2)
    await gateway.envoy.listening(port)
    await webEnvoy.until("a response from the peer's service", async () => {
      const address = (await pods.run(web, ['dig', '+short', `@${host}`, 'api.virtual.east.consul'])).stdout.trim()
      if (!/^240\.[\d.]+$/.test(address) || !(await webEnvoy.admin('/config_dump')).includes(`"${address}"`))
        return false
      return (await pods.curl(web, `http://${address}/`)).startsWith('{"name":"api-east"')
    })
    await mesh.client.must('DELETE', '/v1/peering/east')
    await webEnvoy.until(
      'the removal of the import',
      async () => ![...(await webEnvoy.clusters()).keys()].some((name) => name.includes('.external')),
    )
  })

  test("the application's own port is closed to clients outside the mesh", async () => {
    await assert.rejects(http(APP_PORT, { host: api }), /socket hang up|ECONNRESET|Parse Error/)
    assert.equal(await pods.curl(api, `http://127.0.0.1:${APP_PORT}/`), 'api called by outside')
  })

  test('troubleshoot finds the upstream by its address', async () => {
    const troubleshoot = async (...args: string[]) =>
      (await runCommand(['troubleshoot', ...args, `-envoy-admin-endpoint=${web}:${webEnvoy.adminPort}`])).stdout
    assert.match(
      await troubleshoot('upstreams'),
      new RegExp(`^${virtualIp} +true +api\\.default\\.dc1\\.internal\\.`, 'm'),
    )
    assert.match(await troubleshoot('proxy', `-upstream-ip=${virtualIp}`), /Upstream resources are valid/)
  })

  test('a second run changes nothing, and neither does one that iptables rejects', async () => {
    const installed = await rulesOf(web)
    assert.equal((await redirectWeb()).code, 0)
    assert.equal(await rulesOf(web), installed)
    const { code, stderr } = await redirectWeb('-exclude-uid=1', '-exclude-outbound-port=70000')
    assert.equal(code, 1)
    assert.match(stderr, /^Error setting up traffic redirection rules: .*70000/s)
    assert.equal(await rulesOf(web), installed)
  })

  test('other destinations pass through until MeshDestinationsOnly is set, and then only if excluded', async (context) => {
    const outside = createServer((_, response) => response.end('outside')).listen(0, host)
    context.after(() => outside.close().closeAllConnections())
    await once(outside, 'listening')
    const { port } = outside.address() as AddressInfo
    const url = `http://${host}:${port}/`
    await responds(url, 'outside')
    await mesh.config({ Kind: 'mesh', TransparentProxy: { MeshDestinationsOnly: true } })
    await responds(url, '')
    for (const flag of [`-exclude-outbound-port=${port}`, `-exclude-outbound-cidr=${host}/32`, '-exclude-uid=65534']) {
      assert.equal((await redirectWeb(flag)).code, 0)
      assert.equal(await pods.curl(web, url), 'outside', flag)
    }
    assert.equal((await redirectWeb()).code, 0)
    assert.equal(await pods.curl(web, url), '')
  })

  test('-netns installs the rules in another namespace', async () => {
    const sleeper = pods.start(api, ['sh', '-c', 'echo started; exec sleep 600'])
    await once(sleeper.stdout!, 'data')
    const flags = ['-proxy-uid=0', '-proxy-inbound-port=20001', `-netns=/proc/${sleeper.pid}/ns/net`]
    assert.equal((await pods.run(web, [CONSUL, 'connect', 'redirect-traffic', ...flags])).code, 0)
    assert.match(await rulesOf(api), /--to-ports 20001/)
    assert.doesNotMatch(await rulesOf(web), /--to-ports 20001/)
  })
})

/** This needs the default ports, so it runs in a namespace too. */
describe('dev mode', { skip }, () => {
  const pods = usePods(1)

  test('consul connect envoy needs no flag but the service', async () => {
    const pod = `${pods.namespaces.network}.1`
    let output = ''
    const start = (...args: string[]) => {
      const child = pods.start(pod, [CONSUL, ...args], { PATH: `${dirname(envoyBinary()!)}:${process.env.PATH}` })
      for (const stream of [child.stdout!, child.stderr!]) stream.on('data', (data) => (output += data))
    }
    const until = makeUntil(60_000, () => output.slice(-6000))
    start('agent', '-dev')
    await once(pods.start(pod, [process.execPath, '-e', APP, 'web']).stdout!, 'data')
    const Upstreams = [{ DestinationName: 'web', LocalBindPort: 9191 }]
    const Check = { TTL: '1h', Status: 'passing' }
    const body = JSON.stringify({
      Name: 'web',
      Port: APP_PORT,
      Connect: { SidecarService: { Check, Proxy: { Upstreams } } },
    })
    const register = [
      'curl',
      '-sf',
      '--noproxy',
      '*',
      '-XPUT',
      '-d',
      body,
      'http://127.0.0.1:8500/v1/agent/service/register',
    ]
    await until('the registration', async () => (await pods.run(pod, register)).code === 0)
    start('connect', 'envoy', '-sidecar-for', 'web')
    await until('a response', async () => (await pods.curl(pod, 'http://127.0.0.1:9191/')).startsWith('web called'))
  })
})
