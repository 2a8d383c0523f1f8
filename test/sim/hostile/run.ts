/** Draws a mix of hostile callers, and runs it against whole agents next to a modest tenant. */
import { observeActivities } from '../../../src/base/metrics/activity.ts'
import { seededRandom } from '../../../src/base/random.ts'
import type { Millis } from '../../../src/base/text/units.ts'
import { ANONYMOUS_TOKEN_ID } from '../../../src/model/acl/acl.ts'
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
  /** With `anonymous reads`, services may be read without a token. In the last two, the tenant has no token either. */
  acls: 'default deny' | 'anonymous reads' | 'default allow' | 'disabled'
  /** The agents that are slower than the others, and so run out of CPU first. */
  bottleneck: 'clients' | 'servers' | 'disks'
  /** Client agents then keep their views with blocking queries, which wait for admission. */
  withoutStreaming?: boolean
  floodMs: Millis
}

export function drawMix(seed: number): Mix {
  const random = seededRandom(seed)
  const places: Place[] = random.int(5) === 0 ? ['secondary', 'remote'] : ['client', 'client', 'leader', 'follower']
  const attackers = Array.from({ length: 1 + random.int(3) }, () => ({
    ...drawAttacker(random),
    at: pick(random, places),
  }))
  // The limits on connections and streams let one address queue about five seconds of work, which here are 1,200
  // requests.
  for (const attacker of attackers)
    attacker.streams = Math.ceil(attacker.streams / attackers.filter(({ at }) => at === attacker.at).length)
  const usesDefaultToken = places.includes('client') && random.int(6) === 0
  const modestAt = usesDefaultToken ? 'other client' : pick(random, [attackers[0]!.at, pick(random, places)])
  const bottleneck = pick(random, ['clients', 'servers', 'disks'] as const)
  const acls = pick(random, ['default deny', 'anonymous reads'] as const)
  return {
    seed,
    withoutStreaming: random.int(2) === 0,
    acls,
    attackers,
    modestAt,
    usesDefaultToken,
    bottleneck,
    floodMs: pick(random, [FLOOD_MS / 2, FLOOD_MS]),
  }
}

export interface Outcome {
  failures: string[]
  served: number
  slowest: Record<string, Millis>
  /** The queues in which requests were refused. */
  refusedIn: string[]
  attackers: Record<number, number>[]
}

export async function simulate(mix: Mix): Promise<Outcome> {
  const { seed, acls, attackers, modestAt, usesDefaultToken, bottleneck, floodMs } = mix
  const aclOf = (tokens: object) => ({
    enabled: acls !== 'disabled',
    default_policy: acls === 'default allow' ? 'allow' : 'deny',
    tokens: { initial_management: ROOT, agent: ROOT, replication: ROOT, ...tokens },
  })
  const hasTokens = acls === 'default deny' || acls === 'anonymous reads'
  const shared = {
    use_streaming_backend: !mix.withoutStreaming,
    acl: aclOf({}),
    connect: { enabled: false },
    primary_datacenter: 'dc1',
    session_ttl_min: '1s',
  }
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
    if (hasTokens) await createTokens(dc, acls === 'anonymous reads')
    const at = places[modestAt]!
    const token = hasTokens && !usesDefaultToken ? MODEST : ''
    const mayRead = async () => /^200 \[.+\]/.test(await dc.send('GET /v1/agent/members', '', { at, token }))
    const mayWrite = async () => (await dc.send('PUT /v1/kv/modest/0', '', { at, token })) === '200 true'
    await dc.until('the tenant is served', async () => (await mayWrite()) && mayRead())
    const modest = new Modest(dc, agentAt(modestAt), token)
    await modest.prepare(random, hasTokens ? floodMs / 1000 : 0)

    // A follower must know the new tokens.
    await dc.sleep(1000)
    const observer = agentAt(places.remote === undefined ? 'client' : 'remote')
    // Repeated reads make the agent keep views, whose queries then wait behind the flood.
    const warmAt = dc.world.now + 8000
    if (acls === 'anonymous reads') await modest.checkAnonymousAges(observer, () => dc.world.now >= warmAt)
    await modest.takeLock()

    const refusedIn = new Set<string>()
    dc.onLog = ({ name }, { message, fields }) => {
      if (message === 'election won') modest.failures.push(`${name} has won an election`)
      if (message.includes('overloaded')) refusedIn.add(String(fields?.queue))
    }
    for (const [machine, each] of slow) {
      const isServer = dc.servers.includes(machine) || machine === places.secondary
      each.slowness = bottleneck === (isServer ? 'servers' : 'clients') ? 3 : isServer ? 1.5 : 0.5
      if (isServer && bottleneck === 'disks') Object.assign(machine.disk, { bytesPerMs: 1024, writeMs: 10 })
    }
    const endsAt = dc.world.now + floodMs
    const isOver = () => dc.world.now >= endsAt
    const floods = attackers.map((attacker) => attack(attacker, agentAt(attacker.at), random, isOver))
    const observed = acls === 'anonymous reads' && modest.checkAnonymousAges(observer, isOver)
    await modest.run(isOver)
    await observed
    for (const each of slow.values()) each.slowness = 0
    const { failures, served, slowest } = modest
    outcome = { failures, served, slowest, refusedIn: [...refusedIn], attackers: await Promise.all(floods) }
  }

  observeActivities(SlowMachine.onActivity)
  try {
    await runIn(dc, script)
  } finally {
    observeActivities(undefined)
  }
  return outcome!
}

async function createTokens(dc: Datacenter, allowsAnonymousReads: boolean): Promise<void> {
  const tenants = { modest: [MODEST, MODEST_RULES], hostile: [ONE_KEY, 'key "hostile" { policy = "write" }'] }
  for (const [Name, [SecretID, Rules]] of Object.entries(tenants)) {
    await dc.json('PUT /v1/acl/policy', { Name, Rules })
    await dc.json('PUT /v1/acl/token', { SecretID, Policies: [{ Name }] })
  }
  if (!allowsAnonymousReads) return
  const Rules = 'service_prefix "" { policy = "read" }\nnode_prefix "" { policy = "read" }'
  await dc.json('PUT /v1/acl/policy', { Name: 'discovery', Rules })
  await dc.json(`PUT /v1/acl/token/${ANONYMOUS_TOKEN_ID}`, { Policies: [{ Name: 'discovery' }] })
}
