/**
 * Traefik judges the sync: from the same generated containers, its Docker provider and its Consul provider must yield the
 * same routers, middlewares and backends. TRAEFIK_SEED and TRAEFIK_SEEDS choose the first seed and their number.
 */
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import type { ListedContainer } from '../../../src/tools/containers/core/listing.ts'
import { freePort } from '../../support/envoy.ts'
import { Launched } from '../../support/launch.ts'
import { type AgentProcess, CONSUL, httpRequest, runCommand, startAgentProcess } from '../../support/process.ts'
import { installed, needs } from '../../support/programs.ts'
import { SimulatedEngine } from '../../support/simulated-engine.ts'
import { makeUntil } from '../../support/until.ts'
import { generateWorld, HOST_ADDRESS, SECRET, WITHHELD_LABEL, type World } from './applications.ts'

const TRAEFIK = installed('traefik', 'bin/traefik')
const FIRST_SEED = Number(process.env.TRAEFIK_SEED ?? 1)
const SEEDS = Number(process.env.TRAEFIK_SEEDS ?? 10)
/** They depend on the other provider's routes, on timing, or on the length of a default rule. */
const IGNORED_FIELDS = new Set(['usedBy', 'serverStatus', 'priority'])

/** By kind, such as `tcpRouters`, and by `NAME@PROVIDER`. */
type RawData = Record<string, Record<string, unknown>>

interface Traefik {
  exposedByDefault: boolean
  process: Launched
  read(): Promise<RawData>
}

async function startTraefik(engine: SimulatedEngine, agent: AgentProcess, exposedByDefault: boolean): Promise<Traefik> {
  const port = await freePort()
  const settings = {
    'global.checkNewVersion': false,
    'api.insecure': true,
    'entryPoints.traefik.address': `127.0.0.1:${port}`,
    'entryPoints.http.address': '127.0.0.1:0',
    'entryPoints.tcp.address': '127.0.0.1:0',
    'entryPoints.udp.address': '127.0.0.1:0/udp',
    'providers.providersThrottleDuration': '10ms',
    'providers.docker.endpoint': engine.address,
    'providers.docker.exposedByDefault': exposedByDefault,
    'providers.docker.constraints': `!Label(\`${WITHHELD_LABEL}\`, \`true\`)`,
    'providers.consulCatalog.endpoint.address': `127.0.0.1:${agent.ports.http}`,
    'providers.consulCatalog.exposedByDefault': exposedByDefault,
    'providers.consulCatalog.refreshInterval': '300ms',
  }
  const flags = Object.entries(settings).map(([name, value]) => `--${name}=${value}`)
  return {
    exposedByDefault,
    process: new Launched(TRAEFIK!, flags, { env: {}, outputCharsMax: 4_000 }),
    read: async () => JSON.parse((await httpRequest(port, 'GET', '/api/rawdata')).body),
  }
}

/** One line for each router, middleware and service, with names and addresses that do not depend on the provider. */
function configurationOf(data: RawData, provider: string, { backends }: World): string[] {
  const neutral = (text: string) =>
    text
      .replace(/@(docker|consulcatalog)/g, '')
      // Default names end with Compose's project, or with the port.
      .replace(/\b(app\d+)-(shop|\d+)\b/g, '$1')
      .replace(/(\[[\w:]+\]|[\d.]+):\d+/g, (address) => backends.get(address) ?? address)
  const replacer = (key: string, value: unknown) => {
    if (IGNORED_FIELDS.has(key)) return undefined
    return key === 'servers' ? (value as unknown[]).map((each) => neutral(JSON.stringify(each))).sort() : value
  }
  const lines = Object.entries(data).flatMap(([kind, entries]) =>
    Object.entries(entries)
      .filter(([name]) => name.startsWith('app') && name.endsWith(`@${provider}`))
      .map(([name, entry]) => neutral(`${kind} ${name} ${JSON.stringify(entry, replacer)}`)),
  )
  return lines.sort()
}

for (const internal of [false, true])
  suite(internal ? 'own addresses' : 'published ports', { skip: TRAEFIK === undefined && needs('traefik') }, () => {
    const engine = new SimulatedEngine()
    const flags = [`-engine=${engine.address}`, `-address=${HOST_ADDRESS}`, `-internal=${internal}`]
    const traefiks: Traefik[] = []
    let [agent, sync]: [AgentProcess?, Launched?] = []
    const until = makeUntil(60_000, () =>
      [sync, ...traefiks.map((each) => each.process)].map((each) => each?.output()).join('\n'),
    )
    const read = async (path: string) => JSON.parse((await agent!.http('GET', path)).body)

    before(async () => {
      await engine.start()
      agent = await startAgentProcess(['-dev', '-node=judge', '-log-level=warn'])
      flags.push(`-http-addr=127.0.0.1:${agent.ports.http}`)
      sync = new Launched(CONSUL, ['containers', 'sync', ...flags], { outputCharsMax: 4_000 })
      for (const exposedByDefault of [true, false]) traefiks.push(await startTraefik(engine, agent, exposedByDefault))
    })
    after(async () => {
      await Promise.all([sync?.kill(), agent?.kill('SIGKILL'), ...traefiks.map((each) => each.process.kill())])
      engine.stop()
    })

    /** Replaces all containers, and waits until the catalog has exactly the instances of the new ones. */
    async function deploy({ containers }: World): Promise<ListedContainer[]> {
      // Traefik's Docker provider ignores these events.
      for (const name of [...engine.containers.keys()]) engine.set(name, undefined, 'destroy')
      await until('no instance', async () => Object.keys(await read('/v1/agent/services')).length === 0)
      for (const [name, container] of containers) engine.containers.set(name, container)
      for (const [name, container] of containers) engine.set(name, container, 'unpause')
      let rows: ListedContainer[] = []
      await until('the sync', async () => {
        rows = JSON.parse((await runCommand(['containers', 'list', '-format=json', ...flags])).stdout)
        return !rows.some(({ Notes }) => Notes.some((note) => note.includes('"consul containers sync"')))
      })
      await until('the catalog', async () => {
        const tagsOf = (services: { ID: string; Tags: string[] }[]) =>
          services.flatMap(({ ID, Tags }) => (ID === 'consul' ? [] : `${ID} ${Tags}`)).sort()
        const { Services } = await read('/v1/catalog/node-services/judge')
        return isDeepStrictEqual(tagsOf(Services), tagsOf(Object.values(await read('/v1/agent/services'))))
      })
      return rows
    }

    /** A provider that has the route of a container which starts now has read all earlier ones. */
    async function settled(seed: number): Promise<void> {
      const name = `last${seed}`
      const labels = { SERVICE_NAME: name, SERVICE_CHECK_TCP: 'false', 'traefik.enable': 'true' }
      const reply = {
        NetworkSettings: { Ports: { '80/tcp': [{ HostPort: '1' }] }, Networks: { a: { IPAddress: '127.2.0.1' } } },
      }
      engine.set(name, { labels, port: 1, reply })
      for (const traefik of traefiks)
        await until('both providers', async () => {
          const { routers = {} } = await traefik.read()
          return `${name}@docker` in routers && `${name}@consulcatalog` in routers
        })
    }

    for (let seed = FIRST_SEED; seed < FIRST_SEED + SEEDS; seed++)
      test(`seed ${seed}`, async () => {
        const world = generateWorld(seed, internal)
        const rows = await deploy(world)
        await settled(seed)
        for (const traefik of traefiks) {
          const data = await traefik.read()
          const [ours, theirs] = [configurationOf(data, 'consulcatalog', world), configurationOf(data, 'docker', world)]
          assert.ok(theirs.length > 0)
          const { exposedByDefault } = traefik
          const extra = ours.filter((line, at) => !theirs.includes(line) || line === ours[at - 1])
          const missing = theirs.filter((line) => !ours.includes(line))
          assert.deepEqual({ exposedByDefault, extra, missing }, { exposedByDefault, extra: [], missing: [] })
        }
        const explained = rows.filter(({ Notes }) => Notes.some((note) => note.includes('routes are withheld')))
        assert.deepEqual(explained.map(({ Name }) => Name).sort(), world.withheld.sort())
        assert.ok(!JSON.stringify([rows, await read('/v1/catalog/services')]).includes(SECRET))
      })
  })
