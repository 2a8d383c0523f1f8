/**
 * Inspections in the form of each engine. They are built from Docker's API 1.52 and from Podman's source
 * (pkg/api/handlers/compat/containers.go and libpod/container_inspect.go), not recorded.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { containerOf, hidesOwnPorts, type Inspection } from './container.ts'
import { ModelAgent } from './model.testing.ts'
import type { Settings } from './plan.ts'

const STATE = {
  Status: 'running',
  Running: true,
  Paused: false,
  Restarting: false,
  OOMKilled: false,
  Dead: false,
  ExitCode: 0,
}
const State = { ...STATE, StartedAt: '2030-01-01T00:00:00.123456789Z', FinishedAt: '0001-01-01T00:00:00Z' }
const Labels = { SERVICE_NAME: 'web' }
const attached = (IPAddress: string, GlobalIPv6Address: string) => ({
  IPAMConfig: null,
  Links: null,
  Aliases: null,
  IPAddress,
  IPPrefixLen: IPAddress ? 16 : 0,
  GlobalIPv6Address,
  GlobalIPv6PrefixLen: GlobalIPv6Address ? 64 : 0,
})

/** Its `NetworkSettings` has no `IPAddress` or `GlobalIPv6Address` of its own, and empty fields of `Config` are absent. */
const docker29 = (NetworkMode: string, Ports: object, Networks: object) => ({
  Id: 'a',
  Name: '/web',
  Image: 'sha256:1',
  State,
  Config: { Labels, ExposedPorts: { '80/tcp': {} } },
  HostConfig: { NetworkMode },
  NetworkSettings: { SandboxID: 'b', SandboxKey: '/var/run/docker/netns/b', Ports, Networks },
})

/** Its mode is `bridge` on any network, and it has the older fields. */
const podman5 = (Id: string, NetworkMode: string, exposed: string[] | undefined, Ports: object, Networks: object) => ({
  Id,
  Name: `/${Id}`,
  Image: 'sha256:1',
  State,
  Config: {
    Labels: Id === 'infra' ? {} : { SERVICE_NAME: Id },
    Env: null,
    ExposedPorts: exposed && Object.fromEntries(exposed.map((name) => [name, {}])),
  },
  HostConfig: { NetworkMode, Annotations: { 'io.container.manager': 'libpod' } },
  NetworkSettings: { IPAddress: '', GlobalIPv6Address: '', SecondaryIPAddresses: null, Ports, Networks },
})

/** @param imagePorts by container */
function registered(replies: object[], settings: Partial<Settings> = {}, imagePorts: Record<string, string[]> = {}) {
  const agent = new ModelAgent()
  const inspections: Inspection[] = JSON.parse(JSON.stringify(replies))
  const containers = inspections.map((each) => containerOf(each, false, imagePorts[each.Id]))
  const { notes } = agent.sync(containers, { nodeAddress: '', ...settings })
  const services = [...agent.services.values()].map(({ Service, Address, Port }) => `${Service} ${Address} ${Port}`)
  return [...services.sort(), ...[...notes.values()].flat()]
}

const IPV6_HOST = { hostAddress: 'fd00::1' }
const INTERNAL = { internal: true }

test('Docker 29', () => {
  const bindings = [
    { HostIp: '0.0.0.0', HostPort: '32768' },
    { HostIp: '::', HostPort: '32769' },
  ]
  const dual = docker29('shop', { '80/tcp': bindings, '9/sctp': null }, { shop: attached('172.18.0.2', 'fd01::2') })
  assert.deepEqual(registered([dual]), ['web 10.0.0.1 32768'])
  assert.deepEqual(registered([dual], IPV6_HOST), ['web fd00::1 32769'])
  assert.deepEqual(registered([dual], INTERNAL), ['web 172.18.0.2 80'])
  const onlyIpv6 = docker29('shop', { '80/tcp': null }, { shop: attached('', 'fd01::2') })
  assert.deepEqual(registered([onlyIpv6], INTERNAL), ['web fd01::2 80'])
  assert.deepEqual(registered([onlyIpv6]), ['port 80 is not published'])
  assert.deepEqual(registered([docker29('host', {}, { host: attached('', '') })], IPV6_HOST), ['web fd00::1 80'])
})

test('Podman 5', () => {
  const on = (HostIp: string) => ({ '80/tcp': [{ HostIp, HostPort: '8080' }] })
  const bridged = (HostIp: string) =>
    podman5('web', 'bridge', ['80/tcp'], on(HostIp), { shop: attached('10.89.0.2', 'fd01::2') })
  assert.deepEqual(registered([bridged('0.0.0.0')]), ['web 10.0.0.1 8080'])
  assert.deepEqual(registered([bridged('0.0.0.0')], INTERNAL), ['web 10.89.0.2 80'])
  assert.deepEqual(registered([bridged('0.0.0.0')], IPV6_HOST), ['web fd00::1 8080'])
  assert.deepEqual(registered([bridged('fd00::2')], IPV6_HOST), ['web fd00::2 8080'])
  const rootless = podman5('web', 'pasta', ['80/tcp'], on('0.0.0.0'), {})
  assert.deepEqual(registered([rootless]), ['web 10.0.0.1 8080'])
  assert.deepEqual(registered([rootless], INTERNAL), ['it has no address of its own'])
})

test('a pod of each version of Podman', () => {
  const Ports = { '80/tcp': [{ HostIp: '0.0.0.0', HostPort: '8080' }], '5432/tcp': [{ HostIp: '', HostPort: '5432' }] }
  const imagePorts = { web: ['80/tcp'], db: ['5432/tcp'] }
  const networks = { podman: attached('10.88.0.2', '') }
  const exposedBy = { '4.3': () => undefined, '5.2': () => Object.keys(Ports), '5.3': (own: string[]) => own }
  for (const [version, exposed] of Object.entries(exposedBy)) {
    const members = Object.entries(imagePorts).map(([name, own]) =>
      podman5(name, 'container:infra', exposed(own), Ports, networks),
    )
    const pod = [podman5('infra', 'bridge', Object.keys(Ports), Ports, networks), ...members]
    assert.equal(hidesOwnPorts(members[0] as Inspection), version !== '5.3')
    assert.deepEqual(registered(pod, {}, imagePorts), ['db 10.0.0.1 5432', 'web 10.0.0.1 8080'], version)
    assert.deepEqual(registered(pod, INTERNAL, imagePorts), ['db 10.88.0.2 5432', 'web 10.88.0.2 80'], version)
  }
})
