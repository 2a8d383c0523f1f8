/**
 * Simulates gossip in virtual time, at a larger scale than tests can. The results are in
 * docs/internals/measurements.md.
 *
 *     npm run bench -- gossip-simulated large [10000]   a join, a failure, packet loss and slow members in a pool of that size
 *     npm run bench -- gossip-simulated lifeguard       false positives with and without Lifeguard, as in its paper
 *
 * The large pool runs only memberlist, without Serf or push/pull. All members share one node table, and each stores
 * only its differences from it.
 */

import { NO_METRICS } from '../../src/base/metrics/metrics.ts'
import { type Random, seededRandom } from '../../src/base/random.ts'
import { Deadlines } from '../../src/base/time/deadlines.ts'
import { LAN } from '../../src/core/gossip/config.ts'
import type { TransportEffect } from '../../src/core/gossip/effects.ts'
import { Memberlist } from '../../src/core/gossip/memberlist.ts'
import type { Delegate } from '../../src/core/gossip/memberlist-context.ts'
import type { PacketMessage } from '../../src/core/gossip/messages.ts'
import { isUp, type Liveness, type Node, type NodeTable, OUR_VSN } from '../../src/core/gossip/nodes.ts'
import { type SimMember, Simulation } from '../../src/core/gossip/simulation.suite.ts'
import { suspicionMinMs } from '../../src/core/gossip/suspicion.ts'
import { GossipTimers } from '../../src/core/gossip/timers.ts'
import { decodePacket } from '../../src/wire/gossip/gossip.ts'
import { gossipCodec } from '../../src/wire/gossip/serf.ts'

const SEED = Number(process.env.GOSSIP_SEED ?? 1)

/** Number of slow members in the large pool. Each suspicion is gossiped to all members. */
const SLOW = 12

function report(what: string, figure: string): void {
  console.log(`${what.padEnd(76)} ${figure}`)
}

function template(index: number): Node {
  return {
    name: `n${index}`,
    address: { host: `10.${(index >>> 16) & 255}.${(index >>> 8) & 255}.${index & 255}`, port: 8301 },
    meta: new Uint8Array(0),
    vsn: OUR_VSN,
    incarnation: 1,
    state: 'alive',
    since: 0,
    suspicion: undefined,
  }
}

/** A copy-on-write view of the shared node table. */
class SharedNodes implements NodeTable {
  readonly #base: readonly Node[]
  readonly #byName: ReadonlyMap<string, Node>
  readonly #own = new Map<string, Node>()
  readonly #added: Node[] = []
  readonly #random: Random
  #at: number
  upCount: number
  readonly #stride: number

  constructor(base: readonly Node[], byName: ReadonlyMap<string, Node>, random: Random) {
    this.#base = base
    this.upCount = base.length
    this.#byName = byName
    this.#random = random
    this.#at = random.int(base.length)
    // A stride coprime to the node count visits all nodes, in an order specific to this member.
    let stride = 1 + random.int(base.length - 1)
    while (gcd(stride, base.length) !== 1) stride += 1
    this.#stride = stride
  }

  get size(): number {
    return this.#base.length + this.#added.length
  }

  tombstone(): undefined {
    return undefined
  }

  get(name: string): Node | undefined {
    const own = this.#own.get(name)
    if (own !== undefined) return own
    const shared = this.#byName.get(name)
    if (shared === undefined) return undefined
    const copy = { ...shared }
    this.#own.set(name, copy)
    return copy
  }

  all(): readonly Node[] {
    return [...this.#base.map((node) => this.#seen(node)), ...this.#added]
  }

  add(node: Node): void {
    this.#own.set(node.name, node)
    this.#added.push(node)
    if (isUp(node)) this.upCount += 1
  }

  setState(node: Node, state: Liveness, now: number): void {
    if (isUp(node)) this.upCount -= 1
    node.state = state
    node.since = now
    if (isUp(node)) this.upCount += 1
  }

  nextProbe(may: (node: Node) => boolean): Node | undefined {
    for (let tries = 0; tries < this.#base.length; tries++) {
      this.#at = (this.#at + this.#stride) % this.#base.length
      const node = this.#seen(this.#base[this.#at]!)
      if (may(node)) return node
    }
    return undefined
  }

  reap(): void {}

  remove(): void {}

  pick(count: number, fits: (node: Node) => boolean): Node[] {
    const out: Node[] = []
    for (let tries = 0; tries < 50 && out.length < count; tries++) {
      const index = this.#random.int(this.size)
      const node = index < this.#base.length ? this.#seen(this.#base[index]!) : this.#added[index - this.#base.length]!
      if (fits(node) && !out.includes(node)) out.push(node)
    }
    return out
  }

  #seen(node: Node): Node {
    return this.#own.get(node.name) ?? node
  }
}

function gcd(a: number, b: number): number {
  return b === 0 ? a : gcd(b, a % b)
}

interface Large {
  name: string
  list: Memberlist
  timers: GossipTimers
  out: TransportEffect[]
  up: boolean
  pausedUntil: number
  waiting: (() => void)[]
}

class LargePool {
  now = 0
  loss = 0
  readonly random = seededRandom(SEED)
  readonly members: Large[] = []
  readonly verdicts: { at: number; by: string; about: string }[] = []
  packets = 0
  readonly #byHost = new Map<string, Large>()
  readonly #wakes = new Deadlines<Large>()
  readonly #actions = new Deadlines<() => void>()
  readonly #base: Node[]
  readonly #byName: Map<string, Node>

  constructor(size: number) {
    this.#base = Array.from({ length: size }, (_, index) => template(index))
    this.#byName = new Map(this.#base.map((node) => [node.name, node]))
    for (const node of this.#base) this.#make(node)
    // Probing starts only after a member has met another.
    for (const member of this.members) member.list.startPeriodicTasks()
    for (const member of this.members) this.#settle(member)
  }

  /** Adds a new member that knows all others but is not yet known to them. */
  add(): Large {
    const member = this.#make(template(this.members.length))
    member.list.start()
    member.list.startPeriodicTasks()
    this.#settle(member)
    return member
  }

  /** The state of `name` as seen by `member`. */
  sees(member: Large, name: string): string | undefined {
    return member.list.nodes.get(name)?.state
  }

  /** @returns the time at which `until` became true, or -1 after `ms` */
  run(ms: number, until: () => boolean = () => false): number {
    const end = this.now + ms
    let nextCheck = this.now
    for (;;) {
      if (this.now >= nextCheck) {
        if (until()) return this.now
        nextCheck = this.now + 100
      }
      const action = this.#actions.next() ?? Number.POSITIVE_INFINITY
      const wake = this.#wakes.next() ?? Number.POSITIVE_INFINITY
      if (Math.min(action, wake) > end) {
        this.now = end
        return until() ? end : -1
      }
      this.now = Math.max(this.now, Math.min(action, wake))
      if (action <= wake) this.#actions.takeDue(this.now)?.()
      else {
        const member = this.#wakes.takeDue(this.now)
        if (member !== undefined) this.#tick(member)
      }
    }
  }

  pause(member: Large, ms: number): void {
    member.pausedUntil = this.now + ms
    this.#act(ms, () => {
      for (const run of member.waiting.splice(0)) run()
      this.#tick(member)
    })
  }

  #make(node: Node): Large {
    const timers = new GossipTimers(this.now)
    const out: TransportEffect[] = []
    const member: Large = { name: node.name, timers, out, up: true, pausedUntil: 0, waiting: [], list: null as never }
    const delegate: Delegate = {
      meta: () => new Uint8Array(0),
      user: () => {},
      broadcasts: () => [],
      localState: () => new Uint8Array(0),
      mergeState: noWork,
      joined: () => {},
      left: (about) => this.verdicts.push({ at: this.now, by: node.name, about: about.name }),
      updated: () => {},
      conflict: () => {},
      pinged() {},
      admitted() {},
      isNameFree: () => false,
      ackPayload: () => null,
      acked: () => {},
      rejectionReason: noWork,
      sameAgent: () => false,
    }
    member.list = new Memberlist(
      {
        name: node.name,
        address: node.address,
        config: { ...LAN, pushPullIntervalMs: 0 },
        codec: gossipCodec,
        random: this.random,
        encryptionOverhead: () => 0,
        metrics: NO_METRICS,
        nodes: new SharedNodes(this.#base, this.#byName, this.random),
      },
      timers,
      delegate,
      out,
    )
    this.members.push(member)
    this.#byHost.set(node.address.host, member)
    return member
  }

  #tick(member: Large): void {
    if (!member.up || this.now < member.pausedUntil) return
    member.timers.run(this.now)
    this.#settle(member)
  }

  #settle(member: Large): void {
    for (const effect of member.out.splice(0)) {
      if (effect.kind === 'send') this.#send(member, effect.to.host, effect.parts)
      else if (effect.kind === 'open-stream') this.#stream(member, effect)
    }
    const wake = member.timers.next()
    if (wake === null) this.#wakes.delete(member)
    else this.#wakes.set(member, Math.max(wake, this.now))
  }

  #send(from: Large, host: string, parts: Uint8Array[]): void {
    this.packets += 1
    if (this.random.float() < this.loss) return
    this.#act(this.#latency(), () => {
      const target = this.#byHost.get(host)
      if (target === undefined || !from.up) return
      const messages: PacketMessage[] = []
      for (const part of parts) messages.push(...decodePacket(part).messages)
      const receive = () => {
        if (!target.up) return
        target.timers.now = this.now
        target.list.receive(messages, { host: '', port: 8301 })
        this.#settle(target)
      }
      if (this.now < target.pausedUntil) target.waiting.push(receive)
      else receive()
    })
  }

  /** Of the TCP streams, only the fallback ping is simulated. It succeeds if both members are up. */
  #stream(from: Large, { id, to, message }: Extract<TransportEffect, { kind: 'open-stream' }>): void {
    if (message.type !== 'ping') return
    this.#act(4 * this.#latency(), () => {
      const target = this.#byHost.get(to.host)
      const answer = () => {
        if (!from.up || this.now < from.pausedUntil) return
        from.timers.now = this.now
        const up = target?.up === true
        from.list.reply(id, up ? { type: 'ackResp', SeqNo: message.SeqNo, Payload: null } : null, up ? '' : 'refused')
        this.#settle(from)
      }
      if (target !== undefined && this.now < target.pausedUntil) target.waiting.push(answer)
      else answer()
    })
  }

  #latency(): number {
    return 0.2 + this.random.float() * 4.8
  }

  #act(ms: number, run: () => void): void {
    this.#actions.set(() => run(), this.now + ms)
  }
}

function large(size: number): void {
  const startedAt = performance.now()
  const pool = new LargePool(size)
  const seconds = (ms: number) => `${(ms / 1000).toFixed(2)} s`
  pool.run(5000)

  const newcomer = pool.add()
  const joined = pool.now
  const old = pool.members.slice(0, size)
  const known = pool.run(60_000, () => old.every((member) => pool.sees(member, newcomer.name) === 'alive'))
  const rounds = (LAN.gossipIntervalMs * Math.log(size)) / Math.log(1 + LAN.gossipNodes)
  report(
    `${size} members: a newcomer is known to all after`,
    `${seconds(known - joined)} (rounds of gossip: ${seconds(rounds)})`,
  )

  const dead = old[7]!
  dead.up = false
  const killed = pool.now
  pool.verdicts.length = 0
  const living = old.filter((member) => member !== dead)
  pool.run(120_000, () => pool.verdicts.length > 0)
  const first = pool.verdicts[0]?.at ?? Number.NaN
  const last = pool.run(60_000, () => living.every((member) => pool.sees(member, dead.name) === 'dead'))
  const least = suspicionMinMs(LAN.suspicionMult, size, LAN.probeIntervalMs)
  report('a death: first detected after', `${seconds(first - killed)} (suspicion alone: ${seconds(least)})`)
  report('then known to all after another', seconds(last - first))
  report('false positives so far', String(pool.verdicts.filter(({ about }) => about !== dead.name).length))

  pool.verdicts.length = 0
  pool.loss = 0.2
  pool.run(15_000)
  report('a fifth of all packets lost, 15 s: false positives', String(pool.verdicts.length))

  pool.verdicts.length = 0
  pool.loss = 0.05
  const slow = new Set(Array.from({ length: SLOW }, (_, i) => old[100 + i * 3]!))
  for (let round = 0; round < 3; round++) {
    for (const member of slow) pool.pause(member, 2000 + pool.random.float() * 4000)
    pool.run(10_000)
  }
  const names = new Set([...slow].map(({ name }) => name))
  const aboutHealthy = pool.verdicts.filter(({ about }) => !names.has(about)).length
  report(
    `${SLOW} members pause for 2 to 6 s in every 10 s, 5% loss, 30 s: false positives`,
    `${aboutHealthy} about healthy members, ${pool.verdicts.length - aboutHealthy} about slow ones`,
  )
  report(
    'packets',
    `${(pool.packets / 1e6).toFixed(1)} million in ${seconds(pool.now)} of virtual time, ${seconds(performance.now() - startedAt)} of real time`,
  )
}

/**
 * SWIM without Lifeguard: no local health awareness, and a fixed suspicion timeout that confirmations do not shorten.
 */
const SWIM = { awarenessMax: 1, suspicionMaxTimeoutMult: 1 }
/**
 * The paper's pool size, and the cases: how many members are blocked at once and for how long. Their timers keep
 * running, and there is a short gap between pauses.
 */
const PAPER_SIZE = 128
const CASES = [
  { slow: 4, pauseMs: 16_384 },
  { slow: 16, pauseMs: 2048 },
  { slow: 16, pauseMs: 16_384 },
  { slow: 32, pauseMs: 16_384 },
]
const GAP_MS = 256
const TRIAL_MS = 120_000

function lifeguard(): void {
  const totals = { swim: [0, 0], lifeguard: [0, 0] }
  for (const { slow, pauseMs } of CASES) {
    const counts = (['swim', 'lifeguard'] as const).map((mode) => {
      const sim = new Simulation({
        seed: SEED,
        checksInvariants: false,
        latencyMs: [0.2, 2],
        memberlist: { ...(mode === 'swim' ? { ...SWIM, suspicionMult: 5 } : { suspicionMult: 5 }) },
      })
      const all = Array.from({ length: PAPER_SIZE }, (_, i) => sim.add(`n${i}`))
      sim.connectAll()
      const blocked = all.slice(0, slow)
      for (const end = sim.now + TRIAL_MS; sim.now < end;) {
        for (const member of blocked) sim.block(member, pauseMs)
        sim.run(pauseMs + GAP_MS)
      }
      const names = new Set(blocked.map(({ name }) => name))
      const falsePositives = all.flatMap((member: SimMember) =>
        member.events
          .filter(({ text }) => text.startsWith('failed ') && !names.has(text.slice('failed '.length)))
          .map(() => (names.has(member.name) ? 'at ill' : 'at healthy')),
      )
      const atHealthy = falsePositives.filter((where) => where === 'at healthy').length
      totals[mode][0]! += falsePositives.length
      totals[mode][1]! += atHealthy
      return `${falsePositives.length} (${atHealthy} at healthy ones)`
    })
    report(`${slow} of ${PAPER_SIZE} repeatedly blocked for ${pauseMs / 1000} s: SWIM | Lifeguard`, counts.join(' | '))
  }
  const share = (i: 0 | 1) => `${((100 * totals.lifeguard[i]!) / Math.max(1, totals.swim[i]!)).toFixed(1)} %`
  report('false positives left with Lifeguard: overall, at healthy members', `${share(0)}, ${share(1)}`)
}

const [mode, size] = process.argv.slice(2)
if (mode === 'large') large(Number(size ?? 10_000))
else if (mode === 'lifeguard') lifeguard()
else {
  console.error('usage: npm run bench -- gossip-simulated large|lifeguard')
  process.exitCode = 1
}

function* noWork(): Generator<void, undefined> {}
