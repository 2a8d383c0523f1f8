/** Installs the unmodified Helm chart into a test cluster, and reaches its servers. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { request } from 'node:https'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { isDeepStrictEqual } from 'node:util'
import { parse } from 'yaml'
import { envoyBinary, NO_ENVOY } from '../../support/envoy/binaries.ts'
import { namespacesUnavailable } from '../../support/namespaces.ts'
import { IMAGE, whyNoContainers } from '../../support/podman.ts'
import { ROOT } from '../../support/process.ts'
import { installed, needs } from '../../support/programs.ts'
import { type Cluster, type ClusterOptions, startCluster } from './cluster.ts'
import type { ImageOptions } from './container-options.ts'
import type { Pod } from './objects.ts'
import type { Run } from './pod.ts'
import { readSecret } from './volumes.ts'

const { env } = process
const { REAL_CONSUL_1_16, PROCONSUL_PACKAGES } = env

/** The paths of a chart's folder and of its programs. Without `dataplane`, its containers are not run. */
interface Chart {
  folder: string
  controlPlane: string
  dataplane?: string
}

const CHART_1_2: Chart = { folder: env.REAL_CONSUL_CHART!, controlPlane: env.REAL_CONSUL_K8S! }
export const CHART_2: Chart = {
  folder: env.REAL_CONSUL_CHART_2!,
  controlPlane: env.REAL_CONSUL_K8S_2!,
  dataplane: env.REAL_CONSUL_DATAPLANE_2!,
}

const lacks = (chart: Chart, reason: string) =>
  (!Object.values(chart).every(Boolean) && reason) ||
  (installed('kubernetes') === undefined && needs('kubernetes')) ||
  whyNoContainers() ||
  namespacesUnavailable()

export const NO_CHART = lacks(CHART_1_2, 'needs consul-k8s: set REAL_CONSUL_CHART and REAL_CONSUL_K8S to their paths')
export const NO_CHART_2 =
  lacks(CHART_2, 'needs consul-k8s 2: set REAL_CONSUL_CHART_2, REAL_CONSUL_K8S_2 and REAL_CONSUL_DATAPLANE_2') ||
  NO_ENVOY

const ALIVE = 1

export const NAMESPACE = 'consul'
export const CONSUL_IMAGE = 'hashicorp/consul:1.16.4'

/** Three servers with TLS, gossip encryption and managed ACLs. */
export const SECURED = {
  'global.name': 'consul',
  'global.image': IMAGE,
  'global.tls.enabled': true,
  'global.acls.manageSystemACLs': true,
  'global.gossipEncryption.autoGenerate': true,
  'server.replicas': 3,
}

export interface Release extends Cluster {
  /** Runs `helm upgrade --install`, and waits until every pod is up to date and ready. */
  install(values: Record<string, string | number | boolean>): Promise<void>
  /**
   * Sends a request with the bootstrap token to a ready server, or to the given one.
   * @throws unless the status is 200
   */
  consul<T>(method: string, path: string, body?: unknown, server?: Pod): Promise<T>
  /** The pods of a component, such as `server`, that are ready and are not being deleted, by name. */
  ready(component: string): Pod[]
  /** Waits until the three servers' current pods are ready, and are the voters. */
  untilVoters(): Promise<void>
  /** Waits until that many agents are ready, and are the live members at their current addresses. */
  untilMembers(count: number): Promise<void>
  /** Waits until `connect-init` has succeeded in a pod whose name has the prefix. */
  initialized(prefix: string): Promise<Run>
  /** Fails if a container of Proconsul's image has ended with an error on its own, or has logged a stack trace. */
  assertNoFailures(): void
}

export async function startRelease(chart = CHART_1_2, prepare?: ClusterOptions['prepare']): Promise<Release> {
  const packages = PROCONSUL_PACKAGES ?? buildImage()
  const cluster = await startCluster(packages, { images: images(chart), prepare }).finally(() => {
    if (packages !== PROCONSUL_PACKAGES) rmSync(packages, { recursive: true })
  })
  const { api, helm, kubectl, pods, runs } = cluster
  const ready = (component: string) =>
    [...pods.values()]
      .filter(({ metadata }) => metadata.labels?.component === component && !metadata.deletionTimestamp)
      .filter(({ status }) => status.conditions?.some(({ type, status }) => type === 'Ready' && status === 'True'))
      .sort((a, b) => a.metadata.name.localeCompare(b.metadata.name))
  let credentials: { ca: string; token: string }

  const addressesOf = (...components: string[]) =>
    components
      .flatMap(ready)
      .map(({ status }) => status.podIP!)
      .sort()

  const release: Release = {
    ...cluster,
    ready,
    untilVoters: () =>
      cluster.until('three voters', async () => {
        type Peers = { Servers: { Address: string; Voter: boolean }[] }
        const { Servers } = await release.consul<Peers>('GET', '/v1/operator/raft/configuration')
        const voters = Servers.filter(({ Voter }) => Voter).map(({ Address }) => Address.replace(':8300', ''))
        return voters.length === 3 && isDeepStrictEqual(voters.sort(), addressesOf('server'))
      }),
    untilMembers: (count) =>
      cluster.until(`${count} members`, async () => {
        const members = await release.consul<{ Addr: string; Status: number }[]>('GET', '/v1/agent/members')
        const alive = members.filter(({ Status }) => Status === ALIVE).map(({ Addr }) => Addr)
        return alive.length === count && isDeepStrictEqual(alive.sort(), addressesOf('server', 'client'))
      }),
    async initialized(prefix) {
      const find = () =>
        runs.find(
          ({ pod, spec, exitCode }) => pod.metadata.name.startsWith(prefix) && /init/.test(spec.name) && exitCode === 0,
        )
      await cluster.until(`connect-init of ${prefix}`, async () => find() !== undefined)
      return find()!
    },
    assertNoFailures() {
      for (const { pod, spec, container, exitCode = 0, isTerminated } of runs) {
        if (spec.image !== IMAGE) continue
        const details = `${pod.metadata.name}/${spec.name} (${exitCode}):\n${container.output()}`
        assert.ok((isTerminated || exitCode === 0) && !/^\s+at .*:\d+/m.test(container.output()), details)
      }
    },
    async install(values) {
      const settings = Object.entries(values).map(([name, value]) => `--set-json=${name}=${JSON.stringify(value)}`)
      const flags = [`--namespace=${NAMESPACE}`, '--timeout=10m']
      await helm(['upgrade', '--install', '--create-namespace', 'consul', chart.folder, ...flags, ...settings])
      await kubectl(['rollout', 'status', 'statefulset,daemonset,deployment', ...flags])
      credentials = {
        ca: (await readSecret(api, NAMESPACE, 'consul-ca-cert'))['tls.crt']!,
        token: (await readSecret(api, NAMESPACE, 'consul-bootstrap-acl-token')).token!,
      }
    },
    async consul(method, path, body, server = ready('server')[0]) {
      const options = {
        host: server!.status.podIP,
        port: 8501,
        servername: 'server.dc1.consul',
        ca: credentials.ca,
        method,
        path,
        headers: { 'x-consul-token': credentials.token },
        signal: AbortSignal.timeout(60_000),
      }
      const response = await new Promise<IncomingMessage>((done, fail) => {
        request(options, done).on('error', fail).end(JSON.stringify(body))
      })
      const content = await text(response)
      assert.equal(response.statusCode, 200, `${method} ${path}: ${content}`)
      return path !== '/v1/snapshot' && content !== '' ? JSON.parse(content) : undefined
    },
  }
  return release
}

function buildImage(): string {
  const packages = mkdtempSync(join(tmpdir(), 'proconsul-packages-'))
  const options = { cwd: ROOT, env: { ...env, PROCONSUL_IMAGE_PACKAGES: installed('image') } }
  execFileSync('npm', ['run', 'package', '--', `--out=${packages}`, 'image'], { ...options, stdio: 'pipe' })
  return packages
}

function images(chart: Chart): Record<string, ImageOptions> {
  type Values = { global: { imageK8S: string; imageConsulDataplane: string } }
  const { global } = parse(readFileSync(join(chart.folder, 'values.yaml'), 'utf8')) as Values
  const controlPlane = ['--user=100', `--volume=${chart.controlPlane}:/usr/local/bin/consul-k8s-control-plane:ro`]
  const dataplane = [
    ...['--user=100', '--entrypoint=["dumb-init","consul-dataplane"]'],
    // The image has copies that may bind low ports. podman passes a container's capabilities on to any program.
    ...['', 'privileged-'].flatMap((prefix) => [
      `--volume=${chart.dataplane}:/usr/local/bin/${prefix}consul-dataplane:ro`,
      `--volume=${envoyBinary()}:/usr/local/bin/${prefix}envoy:ro`,
    ]),
  ]
  const consul = [
    `--volume=${REAL_CONSUL_1_16}:/usr/bin/consul:ro`,
    `--volume=${join(import.meta.dirname, 'plain-entrypoint.sh')}:/usr/local/bin/docker-entrypoint.sh:ro`,
    // Stops Consul from asking HashiCorp for updates.
    '--env=CHECKPOINT_DISABLE=1',
  ]
  return {
    [IMAGE]: { options: [], isLimited: true },
    [global.imageK8S]: { options: controlPlane, isLimited: false },
    ...(chart.dataplane && { [global.imageConsulDataplane]: { options: dataplane, isLimited: false } }),
    [CONSUL_IMAGE]: { options: consul, isLimited: true },
  }
}
