/**
 * Push/pull: two nodes exchange their full state over a stream, periodically and on join. This file picks the peer and
 * the interval and validates the remote state; claims.ts applies it. Source: docs/internals/memberlist.md.
 */
import { drain, SliceCounter, type Slices } from '../../base/slices.ts'
import type { Millis } from '../../base/text/units.ts'
import type { Claims } from './claims.ts'
import type { Delegate, ExchangeDone, MemberlistContext, Refusal } from './memberlist-context.ts'
import { NODE_ALIVE, NODE_DEAD, NODE_LEFT, NODE_SUSPECT, type NodeState, type PushPull } from './messages.ts'
import { type GossipTarget, OUR_VSN, sameAddress, targetOf, wireState } from './nodes.ts'

/** Pool size above which the interval grows with the logarithm of the size. */
const SCALE_FROM = 32
/**
 * In a pool of at least this size, the nodes that join within `SHARED_REPLY_MS` get one reply, which is encoded once.
 */
const SHARED_REPLY_NODES_MIN = 256
const SHARED_REPLY_MS: Millis = 500
/** The time between two steps of a merge, in which packets and other timers are handled. */
const MERGE_PAUSE_MS: Millis = 1
/** Unfinished merges, each of which holds a peer's state. One more is finished at once. */
const MERGES_MAX = 16
/** Adding a member takes this many times as long as comparing a known one. */
const NEW_NODE_UNITS = 8
/** About the time in which a LAN detects a failure. */
const DISPLACED_RETRY_MS: Millis = 5_000

export class PushPullExchanger {
  readonly #list: MemberlistContext
  readonly #claims: Claims
  readonly #delegate: Delegate
  /** Oldest first. */
  readonly #merges: Slices<void>[] = []
  #sharedReply: PushPull | undefined
  #isDisplaced = false
  #isRepeating = false

  constructor(list: MemberlistContext, claims: Claims, delegate: Delegate) {
    this.#list = list
    this.#claims = claims
    this.#delegate = delegate
  }

  /** Whether the last peer that this node asked had its name at another address. */
  get isDisplaced(): boolean {
    return this.#isDisplaced
  }

  start(): void {
    const { random, config } = this.#list.options
    this.#schedule(random.float() * config.pushPullIntervalMs)
  }

  exchange(to: GossipTarget, join: boolean, done: ExchangeDone): void {
    const { refutations } = this.#claims
    const { timers, meters } = this.#list
    const startedAt = timers.now
    this.#list.openStream(to, this.#localState(join), this.#list.options.config.tcpTimeoutMs, (reply, error) => {
      meters.pushPull.add(timers.now - startedAt)
      if (reply === null) done(error)
      else if (reply.type === 'err') done(`remote error: ${reply.Error}`)
      else if (reply.type !== 'pushPull') done(`received invalid message: ${reply.type}`)
      else {
        const onMerged: ExchangeDone = (mergeError, refusal) => {
          // If the merge made this node refute its own death, the peer considers it dead and has ignored the alive
          // state just sent. The refutation goes by gossip, which the peer may miss, so exchange once more. HashiCorp's
          // memberlist has no second exchange: only the next node that it joins gets the refutation directly.
          if (join && mergeError === '' && this.#claims.refutations > refutations && !this.#list.leaving) {
            this.exchange(to, false, () => {})
          }
          if (mergeError === '') this.#repeatIfDisplaced(to, reply)
          done(mergeError, refusal)
        }
        this.merge({ ...reply, Join: join }, onMerged, to)
      }
    })
  }

  /** A peer that has this node's name at another address accepts the new one only after the old one has failed. */
  #repeatIfDisplaced(to: GossipTarget, reply: PushPull): void {
    const { name, address } = this.#list.options
    const wasDisplaced = this.#isDisplaced
    const own = reply.nodes.find(({ Name }) => Name === name)
    this.#isDisplaced =
      own !== undefined && own.State !== NODE_LEFT && !sameAddress(address, { host: own.Addr, port: own.Port })
    if (wasDisplaced && !this.#isDisplaced) this.#delegate.admitted()
    if (!this.#isDisplaced || this.#isRepeating) return
    this.#isRepeating = true
    this.#list.timers.after(DISPLACED_RETRY_MS, () => {
      this.#isRepeating = false
      if (!this.#list.leaving) this.exchange(to, false, () => {})
    })
  }

  /** Replies to a peer's state, and merges it. */
  serve(remote: PushPull, respond: (reply: PushPull) => void, done: ExchangeDone): void {
    const reply = (isForeign: boolean) => {
      respond(isForeign ? this.#introduction(remote) : this.#replyTo(remote))
      this.merge(remote, done)
    }
    const other = this.#refusalAsClient(remote)
    if (other === undefined || !remote.Join || !this.#isAcceptable(remote)) reply(other !== undefined)
    else this.#delegate.boundary?.onIncomingJoin(other, () => reply(this.#refusalAsClient(remote) !== undefined))
  }

  #refusalAsClient({ nodes }: PushPull): Refusal | undefined {
    const { boundary } = this.#delegate
    return boundary?.replyToForeign && drain(boundary.refusal(nodes))
  }

  /** Whether only its cluster ID speaks against a peer's state. */
  #isAcceptable({ nodes }: PushPull): boolean {
    return this.#verifyVersions(nodes) === '' && drain(this.#delegate.rejectionReason(nodes, true)) === undefined
  }

  #introduction({ Join }: PushPull): PushPull {
    return { type: 'pushPull', Join, nodes: this.#delegate.boundary?.replyToForeign ?? [], userState: new Uint8Array() }
  }

  #replyTo({ Join, nodes }: PushPull): PushPull {
    if (!Join || this.#list.nodes.size < SHARED_REPLY_NODES_MIN) {
      const state = this.#localState(Join)
      return { ...state, nodes: state.nodes.concat(this.#challenges(nodes)) }
    }
    if (this.#sharedReply === undefined) {
      this.#sharedReply = this.#localState(true)
      this.#list.timers.after(SHARED_REPLY_MS, () => {
        this.#sharedReply = undefined
      })
    }
    return this.#sharedReply
  }

  /**
   * Suspicions of the nodes that the peer lists as alive, and that left at that incarnation or later. They reach a
   * returning node that gets no UDP packets.
   */
  #challenges(remote: readonly NodeState[]): NodeState[] {
    const challenges: NodeState[] = []
    for (const state of remote) {
      const left = state.State === NODE_ALIVE ? this.#list.nodes.tombstone(state.Name) : undefined
      if (left !== undefined && state.Incarnation <= left.incarnation)
        challenges.push({ ...state, State: NODE_SUSPECT, Incarnation: left.incarnation })
    }
    return challenges
  }

  /**
   * Merges a small state at once, and a large one in steps.
   * @param peer its sender, if this node has asked for it
   */
  merge(remote: PushPull, done: ExchangeDone, peer?: GossipTarget): void {
    const steps = this.#checkAndMerge(remote, done, peer)
    if (steps.next().done === true) return
    if (this.#merges.length >= MERGES_MAX) drain(steps)
    else if (this.#merges.push(steps) === 1) this.#continueMerges()
  }

  #continueMerges(): void {
    this.#list.timers.after(MERGE_PAUSE_MS, () => {
      if (this.#merges[0]!.next().done === true) this.#merges.shift()
      if (this.#merges.length > 0) this.#continueMerges()
    })
  }

  #localState(join: boolean): PushPull {
    const nodes = this.#list.nodes.all().map(wireState)
    return { type: 'pushPull', Join: join, nodes, userState: this.#delegate.localState(join) }
  }

  *#checkAndMerge(remote: PushPull, done: ExchangeDone, peer: GossipTarget | undefined): Slices<void> {
    const { boundary } = this.#delegate
    const versionError = this.#verifyVersions(remote.nodes)
    if (versionError !== '') return done(versionError)
    const rejection = remote.Join ? yield* this.#delegate.rejectionReason(remote.nodes, true) : undefined
    if (rejection !== undefined) return done(rejection)
    const refusal = boundary && (yield* boundary.refusal(remote.nodes, peer))
    if (refusal !== undefined) return done(refusal.message, refusal)
    const clusterId = boundary?.clusterId
    for (const _step of this.#merge(remote)) {
      yield
      if (clusterId && boundary.clusterId !== clusterId) return done('this agent has moved to another cluster')
    }
    done('')
  }

  *#merge(remote: PushPull): Slices<void> {
    const slice = new SliceCounter()
    const refused = new Set<string>()
    for (const node of remote.nodes) {
      const { Name: Node, Incarnation } = node
      if (slice.full(this.#list.nodes.get(Node) === undefined ? NEW_NODE_UNITS : 1)) yield
      if (node.State === NODE_ALIVE) this.#claims.alive({ type: 'alive', ...node, Node }, false)
      else if (node.State === NODE_LEFT) this.#claims.dead({ type: 'dead', Incarnation, Node, From: Node })
      else if (node.State === NODE_DEAD) this.#claims.deadAtPeer({ Incarnation, Node })
      else this.#claims.suspect({ type: 'suspect', Incarnation, Node, From: this.#list.options.name })
      if (node.State === NODE_ALIVE && this.#list.nodes.get(Node) === undefined) refused.add(Node)
    }
    if (remote.userState.length > 0) yield* this.#delegate.mergeState(remote.userState, remote.Join, refused)
  }

  #schedule(firstMs?: number): void {
    const { pushPullIntervalMs } = this.#list.options.config
    if (pushPullIntervalMs <= 0) return
    const nodes = this.#list.nodes.upCount
    const scale = nodes <= SCALE_FROM ? 1 : Math.ceil(Math.log2(nodes) - Math.log2(SCALE_FROM)) + 1
    this.#list.timers.after(firstMs ?? pushPullIntervalMs * scale, () => {
      const [node] = this.#list.nodes.pick(
        1,
        ({ name, state }) => name !== this.#list.options.name && state === 'alive',
      )
      if (node !== undefined && !this.#list.leaving) {
        this.exchange(targetOf(node), false, (error) => {
          if (error !== '') this.#list.log('error', `memberlist: Push/Pull with ${node.name} failed`, { error })
        })
      }
      this.#schedule()
    })
  }

  #verifyVersions(remote: readonly NodeState[]): string {
    const all = [
      ...remote
        .filter(({ State }) => State === NODE_ALIVE)
        .map(({ Name, Vsn }) => ({ name: Name, vsn: Vsn ?? OUR_VSN })),
      ...this.#list.nodes.all().filter(({ state }) => state === 'alive'),
    ]
    let [pmin, pmax, dmin, dmax] = [0, 255, 0, 255]
    for (const { vsn } of all) {
      pmin = Math.max(pmin, vsn[0] ?? 0)
      pmax = Math.min(pmax, vsn[1] ?? 255)
      dmin = Math.max(dmin, vsn[3] ?? 0)
      dmax = Math.min(dmax, vsn[4] ?? 255)
    }
    for (const { name, vsn } of all) {
      const [p, d] = [vsn[2] ?? 0, vsn[5] ?? 0]
      if (p < pmin || p > pmax) return `Node '${name}' protocol version (${p}) is incompatible: [${pmin}, ${pmax}]`
      if (d < dmin || d > dmax)
        return `Node '${name}' delegate protocol version (${d}) is incompatible: [${dmin}, ${dmax}]`
    }
    return ''
  }
}
