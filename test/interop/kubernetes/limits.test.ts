/**
 * Three servers within the chart's limits (100m CPU, 200 MiB; real cgroups) keep their leader when idle, with a mesh,
 * and when writes saturate them. Prints each phase's CPU use and memory. `KUBERNETES_SIDECARS` sets the mesh's size,
 * and `KUBERNETES_VALUES` adds values, as a JSON object of dotted names.
 */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { after, before, suite, type TestContext, test } from 'node:test'
import { setTimeout as delay } from 'node:timers/promises'
import { SimulatedProxy } from '../../../bench/envoy/simulated-proxy.ts'
import type { Run } from './pod.ts'
import { NO_CHART, type Release, SECURED, startRelease } from './release.ts'

const SIDECARS = Number(process.env.KUBERNETES_SIDECARS ?? 100)
const SERVICES = 25
const UPSTREAMS = 5
const WRITERS = 16
const PHASE_MS = 20_000
/** Prints the cgroup's CPU time in nanoseconds (version 1 or 2), then the agent's memory. */
const USAGE = `cat /sys/fs/cgroup/cpuacct/cpuacct.usage 2>/dev/null || awk '/^usage_usec/ { print $2 "000" }' /sys/fs/cgroup/cpu.stat
cat /proc/$(pidof consul)/status`

suite("the chart's limits", { skip: NO_CHART, timeout: 3_600_000 }, () => {
  let release: Release
  let servers: Run[]
  const proxies: SimulatedProxy[] = []
  const nameOf = (pod: number) => `app-${pod % SERVICES}`
  const elections = () => servers.map(({ container }) => container.output().match(/New leader elected/g)?.length)

  async function usage({ container }: Run) {
    const output = await container.exec('sh', '-c', USAGE)
    const mebibytes = (field: string) => Math.round(Number(new RegExp(`${field}:\\s*(\\d+)`).exec(output)![1]) / 1024)
    return {
      cpuMs: Number.parseInt(output, 10) / 1e6,
      at: performance.now(),
      anon: mebibytes('RssAnon'),
      peak: mebibytes('VmHWM'),
    }
  }

  /** Runs a load, during which no server may end or see an election. */
  async function measure(t: TestContext, load: () => Promise<unknown>): Promise<void> {
    const [known, start] = [elections(), await Promise.all(servers.map(usage))]
    await load()
    for (const [n, { cpuMs, at, anon, peak }] of (await Promise.all(servers.map(usage))).entries()) {
      const millicores = Math.round((1000 * (cpuMs - start[n]!.cpuMs)) / (at - start[n]!.at))
      t.diagnostic(
        `${servers[n]!.pod.metadata.name}: ${millicores}m CPU, ${anon} MiB anonymous, peak ${peak} MiB with code`,
      )
    }
    assert.deepEqual(elections(), known)
    release.assertNoFailures()
  }

  /** Registers a pod as the endpoints controller does. */
  function register(pod: number, Status: string): Promise<unknown> {
    const [name, ID] = [nameOf(pod), `pod-${pod}`]
    const Upstreams = Array.from({ length: UPSTREAMS }, (_, n) => ({
      DestinationName: nameOf(pod + n + 1),
      LocalBindPort: 9000 + n,
    }))
    const proxy = { DestinationServiceName: name, DestinationServiceID: ID, LocalServicePort: 8080, Upstreams }
    const services = [
      { ID, Service: name, Port: 8080 },
      { ID: `${ID}-proxy`, Service: `${name}-sidecar-proxy`, Kind: 'connect-proxy', Port: 20_000 + pod, Proxy: proxy },
    ]
    return Promise.all(
      services.map((Service) => {
        const Check = { CheckID: Service.ID, Name: 'ready', ServiceID: Service.ID, Status }
        return release.consul('PUT', '/v1/catalog/register', { Node: 'virtual', Address: '127.0.0.2', Service, Check })
      }),
    )
  }

  /** Connects a pod's sidecar, and again whenever the server ends its stream. */
  function connect(pod: number, token: string): void {
    const host = servers[pod % servers.length]!.pod.status.podIP!
    const proxy = new SimulatedProxy({
      host,
      port: 8502,
      serviceId: `pod-${pod}-proxy`,
      nodeName: 'virtual',
      token,
      onEvent(error) {
        if (error === undefined) return
        proxy.stop()
        setTimeout(() => proxies[pod] === proxy && connect(pod, token), 1000)
      },
    })
    proxies[pod] = proxy
  }

  before(async () => {
    release = await startRelease()
    await release.install({
      ...SECURED,
      'connectInject.enabled': false,
      ...JSON.parse(process.env.KUBERNETES_VALUES ?? '{}'),
    })
    await release.untilVoters()
    servers = release.runs.filter(
      ({ pod, spec }) => pod.metadata.labels?.component === 'server' && spec.name === 'consul',
    )
  })
  after(async () => {
    for (const proxy of proxies.splice(0)) proxy.stop()
    await release?.stop()
  })

  test('idle, with the readiness probe', (t) => measure(t, () => delay(PHASE_MS)))

  test(`${SIDECARS} pods are registered, and their sidecars connect at once`, (t) =>
    measure(t, async () => {
      const tokens = Array.from({ length: SIDECARS }, () => randomUUID())
      for (const [pod, SecretID] of tokens.entries()) {
        await release.consul('PUT', '/v1/acl/token', { SecretID, ServiceIdentities: [{ ServiceName: nameOf(pod) }] })
        await register(pod, 'passing')
      }
      const start = performance.now()
      for (const [pod, token] of tokens.entries()) connect(pod, token)
      await release.until('the sidecars', async () => proxies.every(({ isConfigured }) => isConfigured))
      t.diagnostic(`configured in ${Math.round((performance.now() - start) / 1000)} s`)
    }))

  test('health changes and KV writes saturate the servers, and a snapshot is saved', (t) =>
    measure(t, async () => {
      const end = performance.now() + PHASE_MS
      let count = 0
      const repeat = async (write: (n: number) => Promise<unknown>) => {
        for (let n = 0; performance.now() < end; n++, count++) await write(n)
      }
      await Promise.all([
        repeat((n) => register((n >> 1) % SIDECARS, n % 2 === 0 ? 'critical' : 'passing')),
        ...Array.from({ length: WRITERS }, () =>
          repeat(() => release.consul('PUT', `/v1/kv/${count % 1000}`, 'x'.repeat(1000))),
        ),
        release.consul('GET', '/v1/snapshot'),
      ])
      t.diagnostic(`${Math.round(count / (PHASE_MS / 1000))} writes a second`)
    }))
})
