/**
 * The unmodified Helm chart 2.0 with its control plane, consul-dataplane and Envoy: traffic between pods, from
 * installation to removal. The tests share one release and run in order. KUBERNETES_RECORD=1 renews the recording.
 */
import assert from 'node:assert/strict'
import type { IncomingMessage } from 'node:http'
import { get } from 'node:https'
import { text } from 'node:stream/consumers'
import { after, before, suite, test } from 'node:test'
import { makeTestCa, type TestCa } from '../../support/certificates.ts'
import { queryDns } from '../../support/dns-client.ts'
import type { Run } from './pod.ts'
import { makeRecorder } from './recording.ts'
import { CHART_2, NAMESPACE, NO_CHART_2, type Release, SECURED, startRelease } from './release.ts'
import { readSecret } from './volumes.ts'
import { application, entry, featureGateJob, httpsGateway, INJECT, manifest } from './workloads.ts'

const VALUES = { ...SECURED, 'dns.proxy.enabled': true, 'syncCatalog.enabled': true, 'syncCatalog.toK8S': false }
const API_URL = 'http://api.virtual.consul'
const GATEWAY_NAME = 'shop.example.com'
const IN_RELEASE = `--namespace=${NAMESPACE}`

const HTTP = entry('ProxyDefaults', 'proxy-defaults/global', { config: { protocol: 'http' } }).resource
/**
 * Lets `web` and the gateway request one path of `api`. Without any intention, a proxy would not even know that
 * service.
 */
const allow = (pathExact: string) =>
  entry('ServiceIntentions', 'service-intentions/api', {
    destination: { name: 'api' },
    sources: ['web', 'edge'].map((name) => ({ name, permissions: [{ action: 'allow', http: { pathExact } }] })),
  }).resource

suite('the Helm chart 2.0', { skip: NO_CHART_2, timeout: 3_600_000 }, () => {
  const recorder = process.env.KUBERNETES_RECORD ? makeRecorder() : undefined
  let release: Release
  let ca: TestCa
  const apply = (objects: readonly object[]) => release.kubectl(['apply', '-f', '-'], manifest(objects))
  const running = (name: string): Run =>
    release.runs.findLast(({ spec, exitCode }) => spec.name === name && exitCode === undefined)!
  const fromWeb = (url: string) => running('web').container.exec('curl', '--silent', '--max-time', '10', url)
  const untilFromWeb = (body: string) =>
    release.until(`"${body}" from api`, async () => (await fromWeb(API_URL)) === body)
  async function throughGateway(): Promise<string> {
    const host = running('edge').pod.status.podIP
    const options = { host, port: 8443, servername: GATEWAY_NAME, ca: ca.cert, signal: AbortSignal.timeout(10_000) }
    return text(await new Promise<IncomingMessage>((done, fail) => get(options, done).on('error', fail)))
  }

  before(async () => {
    ca = await makeTestCa()
    release = await startRelease(CHART_2, async ({ metadata }, namespace) => {
      if (metadata.labels?.component === 'server')
        await recorder?.intercept(namespace, await readSecret(release.api, NAMESPACE, 'consul-server-cert'))
    })
    await release.install(VALUES)
  })
  after(async () => {
    await release?.stop()
    recorder?.stop()
  })

  test('three servers form a secured cluster, and the job of chart 2.1 sets its feature gate in 50 MiB', async () => {
    await release.untilVoters()
    await release.kubectl(['apply', IN_RELEASE, '-f', '-'], manifest([featureGateJob()]))
    const job = () => release.runs.find(({ spec }) => spec.name === 'feature-gate-set')
    await release.until('the job', async () => job()?.exitCode !== undefined)
    assert.equal(job()!.exitCode, 0, job()!.container.output())
  })

  test('a pod reaches another through their transparent proxies, once an intention allows it', async () => {
    await apply([HTTP, allow('/other'), ...application('api', INJECT), ...application('web', INJECT)])
    await untilFromWeb('RBAC: access denied')
    await apply([allow('/')])
    await untilFromWeb('api')
    const clusterIP = await release.kubectl(['get', 'service', 'api', '-o=jsonpath={.spec.clusterIP}'])
    assert.equal(await fromWeb(`http://${clusterIP}`), 'api')
    const direct = `http://${running('api').pod.status.podIP}:8080`
    await assert.rejects(fetch(direct, { signal: AbortSignal.timeout(10_000) }), /fetch failed/)
  })

  test('the DNS proxy resolves services of the mesh, and those that sync-catalog copies', async () => {
    await apply(application('shop'))
    const resolve = async (name: string) =>
      (await queryDns(53, name, 'A', running('dns-proxy').pod.status.podIP)).answers!.map(
        (each) => 'data' in each && each.data,
      )
    assert.deepEqual(await resolve('api.service.consul'), [running('api').pod.status.podIP])
    await release.until('shop', async () =>
      (await resolve('shop-default.service.consul')).includes(running('shop').pod.status.podIP!),
    )
  })

  test('an API gateway serves HTTPS with the certificate of a secret', async () => {
    await apply(httpsGateway(await ca.issue({ names: [GATEWAY_NAME] })))
    await release.until('a response through the gateway', async () => (await throughGateway()) === 'api')
    assert.equal((await release.consul<unknown[]>('GET', '/v1/config/file-system-certificate')).length, 1)
    recorder?.save(release.runs)
  })

  test('`helm upgrade` replaces every server while requests succeed, and the proxies follow changes afterwards', async () => {
    const servers = () => release.ready('server').map(({ metadata }) => metadata.uid)
    const old = servers()
    let isUpgrading = true
    const upgrade = release.install({ ...VALUES, 'server.logLevel': 'debug' }).finally(() => {
      isUpgrading = false
    })
    const clusterIP = await release.kubectl(['get', 'service', 'api', '-o=jsonpath={.spec.clusterIP}'])
    const traffic = async () => {
      // curl waits between its requests.
      const paced = ['curl', '--silent', '--max-time', '10', '--rate', '2/s', `http://${clusterIP}/?[1-10]`]
      while (isUpgrading) {
        assert.equal(await running('web').container.exec(...paced), 'api'.repeat(10))
        assert.equal(await throughGateway(), 'api')
      }
    }
    await Promise.all([upgrade, traffic()])
    await release.untilVoters()
    assert.ok(!servers().some((uid) => old.includes(uid)))
    await apply([allow('/other')])
    await untilFromWeb('RBAC: access denied')
  })

  test('a deleted pod is deregistered and loses its tokens', async () => {
    const { name } = running('web').pod.metadata
    await release.kubectl(['delete', '-f', '-'], manifest(application('web')))
    for (const path of ['/v1/catalog/service/web-sidecar-proxy', '/v1/acl/tokens'])
      await release.until(path, async () => !JSON.stringify(await release.consul('GET', path)).includes(name))
  })

  test('`helm uninstall` succeeds; no container of the image has failed, and Envoy has rejected nothing', async () => {
    await release.kubectl(['delete', '-f', '-'], manifest([...httpsGateway(ca), allow('/')]))
    await release.kubectl(['delete', '-f', '-'], manifest([HTTP]))
    await release.helm(['uninstall', 'consul', IN_RELEASE, '--timeout=10m'])
    release.assertNoFailures()
    for (const { container } of release.runs) assert.doesNotMatch(container.output(), /config for \S+ rejected/)
  })
})
