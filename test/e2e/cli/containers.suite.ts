/** `consul containers` between a simulated engine and a real agent with ACLs, of either product. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { after, before, suite, test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import type { CheckServiceNode } from '../../../src/api/index.ts'
import { Launched } from '../../support/launch.ts'
import {
  type AgentProcess,
  CONSUL,
  freePorts,
  type Ports,
  runCommand,
  startAgentProcess,
} from '../../support/process.ts'
import { type SimulatedContainer, SimulatedEngine } from '../../support/simulated-engine.ts'
import { makeUntil } from '../../support/until.ts'

const ROOT_TOKEN = '11111111-1111-1111-1111-111111111111'
const SYNC_TOKEN = '22222222-2222-2222-2222-222222222222'
const ACL = `acl { enabled = true, default_policy = "deny", down_policy = "deny", tokens { initial_management = "${ROOT_TOKEN}", agent = "${ROOT_TOKEN}" } }`
const RULES =
  'agent_prefix "" { policy = "read" } service_prefix "" { policy = "read" } service_prefix "web" { policy = "write" }'

/** @param command the agent's program */
export function containersSuite(command: string | undefined, skip: string | false = false): void {
  suite('containers', { skip }, () => {
    const engine = new SimulatedEngine()
    const application = createServer((socket) => socket.destroy())
    let [ports, agent, sync]: [Ports?, AgentProcess?, Launched?] = []
    const until = makeUntil(60_000, () => sync!.output())
    const env = (token: string) => ({
      CONSUL_HTTP_ADDR: `127.0.0.1:${ports!.http}`,
      CONSUL_HTTP_TOKEN: token,
      DOCKER_HOST: engine.address,
    })
    const call = async (method: string, path: string, body?: unknown) => {
      const reply = await agent!.http(method, path, body === undefined ? undefined : JSON.stringify(body), {
        'X-Consul-Token': ROOT_TOKEN,
      })
      assert.equal(reply.status, 200, reply.body)
      return JSON.parse(reply.body || 'null')
    }
    const web = (labels = {}, fields = {}): SimulatedContainer => ({
      labels: { SERVICE_NAME: 'web', SERVICE_CHECK_INTERVAL: '1s', ...labels },
      port: (application.address() as AddressInfo).port,
      ...fields,
    })
    const shows = (expected: Record<string, boolean>) =>
      until(JSON.stringify(expected), async () => {
        const entries: CheckServiceNode[] = await call('GET', '/v1/health/service/web')
        const found = entries.map(({ Service, Checks }) => [
          Service!.ID.replace(/^box:(.*):80$/, '$1'),
          Checks.every(({ Status }) => Status === 'passing'),
        ])
        return isDeepStrictEqual(Object.fromEntries(found), expected)
      })

    /** @param prepare runs before the sync's token exists */
    async function startAgent(prepare?: () => Promise<void>): Promise<void> {
      agent = await startAgentProcess(['-dev', '-log-level=warn', `-hcl=${ACL}`], { command, ports, token: ROOT_TOKEN })
      await until('ACLs', async () => (await call('PUT', '/v1/acl/policy', { Name: 'sync', Rules: RULES })) !== null)
      await prepare?.()
      await call('PUT', '/v1/acl/token', { SecretID: SYNC_TOKEN, Policies: [{ Name: 'sync' }] })
    }

    before(async () => {
      ports = await freePorts()
      await once(application.listen(0, '127.0.0.1'), 'listening')
      sync = new Launched(CONSUL, ['containers', 'sync'], { env: { ...process.env, ...env(SYNC_TOKEN) } })
    })
    after(async () => {
      await Promise.all([sync?.kill(), agent?.kill('SIGKILL')])
      engine.stop()
      application.close()
    })

    test('it waits for the agent and the engine, and meanwhile takes out what ran before the boot', async () => {
      await sync!.printed(/Waiting for the container engine.*there is no such socket/)
      await sync!.printed(/Waiting for the agent/)
      await startAgent(async () => {
        const Meta = { 'container-owner': 'docker', 'container-id': 'a', 'container-boot': 'earlier' }
        const Check = { CheckID: 'container:box:a:80', TTL: '1h', Status: 'passing' }
        await call('PUT', '/v1/agent/service/register', { ID: 'box:a:80', Name: 'web', Meta, Check })
      })
      if (process.platform === 'linux') await shows({ a: false })
      engine.set('a', web())
      await engine.start()
      await shows({ a: true })
    })

    test('a bad label, a denied name, a used ID and a hung inspection each affect one container', async () => {
      await call('PUT', '/v1/agent/service/register', { ID: 'mine', Name: 'web-db' })
      engine.set('bad', web({ SERVICE_CHECK_HTTP: 'up\u001b[2J' }))
      engine.set('denied', web({ SERVICE_NAME: 'vault' }))
      engine.set('thief', web({ SERVICE_ID: 'mine' }))
      engine.set('hung', web({}, { hangs: true }))
      engine.set('b', web({}, { health: 'unhealthy' }))
      await shows({ a: true, b: false })
      await sync!.printed(/The agent refused a change.*container=denied.*403/)
      engine.set('hung', undefined, 'destroy')
      const { code, stdout } = await runCommand(['containers', 'list'], { env: env(SYNC_TOKEN) })
      assert.equal(code, 0)
      assert.match(stdout, /^a +running +web +127\.0\.0\.1:\d+ +passing +box:a:80$/m)
      assert.match(stdout, /^b: check "Container": Its HEALTHCHECK fails/m)
      assert.match(stdout, /^bad: SERVICE_CHECK_HTTP must be a path such as \/health, not "up\\u001b/m)
      assert.match(stdout, /^denied: vault is not registered, and this token lacks service:write/m)
      assert.match(stdout, /^thief: the ID mine is in use by the service web-db$/m)
      for (const name of ['bad', 'denied', 'thief']) engine.set(name, undefined, 'destroy')
    })

    test('an engine that fails is not an empty one, and what changed meanwhile is found without events', async () => {
      engine.failsWith = 500
      engine.dropConnections()
      await sync!.printed(/Waiting for the container engine.*status 500/)
      engine.containers.set('b', web({}, { exitCode: 1 })).set('c', web())
      await shows({ a: true, b: false })
      engine.failsWith = undefined
      await shows({ a: true, b: false, c: true })
      assert.doesNotMatch(sync!.output(), /Deregistered an instance/)
      engine.set('b', web({}, { exitCode: 1 }), 'stop')
      await shows({ a: true, c: true })
      assert.equal((await call('GET', '/v1/agent/service/mine')).Service, 'web-db')
      assert.deepEqual(
        engine.requests.filter((request) => !request.startsWith('GET ')),
        [],
      )
    })

    test("the members of a pod get their images' ports, although Podman 4.3 reports the pod's", async () => {
      const bound = [{ HostIp: '0.0.0.0', HostPort: `${web().port}` }]
      const NetworkSettings = { Ports: { '80/tcp': bound, '5432/tcp': bound, '6379/tcp': bound } }
      const member = (Image: string, SERVICE_NAME: string) =>
        web({ SERVICE_NAME }, { reply: { Image, HostConfig: { NetworkMode: 'container:infra' }, NetworkSettings } })
      engine.images.set('sha256:1', ['80/tcp']).set('sha256:2', ['5432/tcp'])
      const pod = {
        infra: web({}, { labels: {}, reply: { NetworkSettings } }),
        front: member('sha256:1', 'web'),
        store: member('sha256:2', 'web-store'),
        cache: member('sha256:refused', 'web-cache'),
      }
      for (const [name, container] of Object.entries(pod)) engine.set(name, container)
      await until('one instance of each', async () => {
        const ids = Object.keys(await call('GET', '/v1/agent/services')).filter((id) => /front|store|cache/.test(id))
        return isDeepStrictEqual(ids.sort(), ['box:cache:6379', 'box:front:80', 'box:store:5432'])
      })
      await shows({ a: true, c: true, front: true })
      for (const name of Object.keys(pod)) engine.set(name, undefined, 'destroy')
    })

    if (command === undefined)
      test('a forwarded port whose connections end at once is critical', async () => {
        const reply = { HostConfig: { NetworkMode: 'pasta' } }
        engine.set('empty', web({ SERVICE_CHECK_INITIAL_STATUS: 'passing' }, { reply }))
        await shows({ a: true, c: true, empty: false })
        assert.match((await call('GET', '/v1/agent/checks'))['service:box:empty:80'].Output, /nothing listens behind/)
        engine.set('empty', undefined, 'destroy')
      })

    test('a container is critical from its own stop signal until its next start, but not from another', async () => {
      const labels = web().labels
      const nginx = web({}, { reply: { Config: { Labels: labels, StopSignal: 'SIGQUIT' } } })
      for (const name of ['stopped', 'reloaded']) engine.set(name, nginx)
      await shows({ a: true, c: true, stopped: true, reloaded: true })
      engine.set('reloaded', nginx, 'kill', { signal: '1' })
      engine.set('stopped', nginx, 'kill', { signal: '3' })
      await shows({ a: true, c: true, stopped: false, reloaded: true })
      engine.set('stopped', { ...nginx, startedAt: '2020-01-02T00:00:00Z' })
      await shows({ a: true, c: true, stopped: true, reloaded: true })
      for (const name of ['stopped', 'reloaded']) engine.set(name, undefined, 'destroy')
    })

    test('an agent that has lost its services gets them again', async () => {
      await agent!.kill('SIGKILL')
      await startAgent()
      await shows({ a: true, c: true })
    })

    test('the instances outlast the sync, whose absence doctor reports', async () => {
      const doctor = async () => (await runCommand(['doctor'], { env: env(ROOT_TOKEN) })).stdout
      const finding = /No "consul containers sync" is connected/
      if (command === undefined) await until('no finding', async () => !finding.test(await doctor()))
      assert.equal(await sync!.kill('SIGTERM'), 0)
      // The agent counts a blocking query for 0.5 s after its close, since the client may only have stopped sending.
      if (command === undefined) await until('the finding', async () => finding.test(await doctor()))
      await shows({ a: true, c: true })
    })
  })
}
