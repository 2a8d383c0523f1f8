/** Draws a mix of hostile callers, and runs it against whole agents next to a modest tenant. */
import { observeActivities } from '../../../src/base/metrics/activity.ts'
import { seededRandom } from '../../../src/base/random.ts'
import type { Millis } from '../../../src/base/text/units.ts'
import { Datacenter, ROOT, runIn } from '../agents/datacenter.ts'
import type { Machine } from '../agents/machine.ts'
import { type Attacker, attack, drawAttacker, ONE_KEY, pick } from './attackers.ts'
import { MODEST_RULES, Modest } from './modest.ts'
import { SlowMachine } from './slow-machine.ts'

const MODEST = '00000000-0000-4000-8000-00000000aaaa'
const FLOOD_MS: Millis = 12_000

/** `secondary` is the server of a datacenter that does not replicate tokens, and `remote` its client agent. */
type Place = 'client' | 'other client' | 'leader' | 'follower' | 'secondary' | 'remote'

export interface Mix {
  seed: number
  attackers: (Attacker & { at: Place })[]
  modestAt: Place
  /** The tenant sends no token, and is alone at an agent whose default token is its own. */
  usesDefaultToken?: boolean
  /** The agents that are slower than the others, and so run out of CPU first. */
  bottleneck: 'clients' | 'servers' | 'disks'
  floodMs: Millis
}

export function drawMix(seed: number): Mix {
  const random = seededRandom(seed)
  const places: Place[] = random.int(5) === 0 ? ['secondary', 'remote'] : ['client', 'client', 'leader', 'follower']
  const attackers = Array.from({ length: 1 + random.int(3) }, () => ({
    ...drawAttacker(random),
    at: pick(random, places),
  }))
  const usesDefaultToken = places.includes('client') && random.int(6) === 0
  const modestAt = usesDefaultToken ? 'other client' : pick(random, [attackers[0]!.at, pick(random, places)])
  const bottleneck = pick(random, ['clients', 'servers', 'disks'] as const)
  return { seed, attackers, modestAt, usesDefaultToken, bottleneck, floodMs: pick(random, [FLOOD_MS / 2, FLOOD_MS]) }
}

export interface Outcome {
  failures: string[]
  served: number
  slowest: Record<string, Millis>
  /** The queues in which requests were refused. */
  refusedIn: string[]
  attackers: Record<number, number>[]
}

const aclOf = (tokens: object) => ({
  enabled: true,
  default_policy: 'deny',
  tokens: { initial_management: ROOT, agent: ROOT, replication: ROOT, ...tokens },
})

export async function simulate({ seed, attackers, modestAt, usesDefaultToken, bottleneck, floodMs }: Mix) {
  const shared = { acl: aclOf({}), connect: { enabled: false }, primary_datacenter: 'dc1', session_ttl_min: '1s' }
  const dc = new Datacenter(3, { seed, shared, ofServers: { proconsul: { agentless: { leases: true } } } })
  const places: Partial<Record<Place, Machine>> = { client: dc.client }
  if (modestAt === 'other client')
    places[modestAt] = dc.add('other', { acl: aclOf(usesDefaultToken ? { default: MODEST } : {}) })
  if (modestAt === 'secondary' || modestAt === 'remote') {
    const server = { server: true, bootstrap_expect: 1, retry_join_wan: ['192.0.2.1'], retry_interval_wan: '1s' }
    places.secondary = dc.add('secondary', { datacenter: 'dc2', retry_join: [], ...server })
    places.remote = dc.add('remote', { datacenter: 'dc2', retry_join: [places.secondary.ip] })
  }
  const slow = new Map(dc.machines.map((machine) => [machine, new SlowMachine(dc.world, machine)]))
  const random = seededRandom(seed)
  let outcome: Outcome | undefined

  async function script(): Promise<void> {
    const leader = await dc.leader()
    Object.assign(places, { leader, follower: dc.servers.find((server) => server !== leader) })
    const agentAt = (place: Place) => slow.get(places[place]!)!
    const tenants = { modest: [MODEST, MODEST_RULES], hostile: [ONE_KEY, 'key "hostile" { policy = "write" }'] }
    for (const [Name, [SecretID, Rules]] of Object.entries(tenants)) {
      await dc.json('PUT /v1/acl/policy', { Name, Rules })
      await dc.json('PUT /v1/acl/token', { SecretID, Policies: [{ Name }] })
    }
    const at = places[modestAt]!
    const mayRead = async () => /^200 \[.+\]/.test(await dc.send('GET /v1/agent/members', '', { at, token: MODEST }))
    const mayWrite = async () => (await dc.send('PUT /v1/kv/modest/0', '', { at, token: MODEST })) === '200 true'
    await dc.until('the tenant is served', async () => (await mayWrite()) && mayRead())
    const modest = new Modest(dc, agentAt(modestAt), usesDefaultToken ? '' : MODEST)
    await modest.prepare(random, floodMs / 1000)

    // A follower must know the new tokens.
    await dc.sleep(1000)
    const refusedIn = new Set<string>()
    dc.onLog = ({ name }, { message, fields }) => {
      if (message === 'election won') modest.failures.push(`${name} has won an election`)
      if (message.includes('overloaded')) refusedIn.add(String(fields?.queue))
    }
    for (const [machine, each] of slow) {
      const isServer = dc.servers.includes(machine) || machine === places.secondary
      each.slowness = bottleneck === (isServer ? 'servers' : 'clients') ? 3 : 1.5
      if (isServer && bottleneck === 'disks') Object.assign(machine.disk, { bytesPerMs: 1024, writeMs: 10 })
    }
    const endsAt = dc.world.now + floodMs
    const isOver = () => dc.world.now >= endsAt
    const floods = attackers.map((attacker) => attack(attacker, agentAt(attacker.at), random, isOver))
    await modest.run(isOver)
    for (const each of slow.values()) each.slowness = 0
    const { failures, served, slowest } = modest
    outcome = { failures, served, slowest, refusedIn: [...refusedIn], attackers: await Promise.all(floods) }
  }

  // As in an agent's process. Large reads find their caller by it.
  observeActivities(() => {})
  try {
    await runIn(dc, script)
  } finally {
    observeActivities(undefined)
  }
  return outcome!
}
