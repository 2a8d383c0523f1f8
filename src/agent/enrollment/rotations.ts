/**
 * Rotates the CA or the gossip key. Each request takes the rotation one step further, unless agents have yet to report
 * the current step. The step is part of the trust that every server has on disk, so any leader can continue it, and a
 * restore does not turn it back.
 */
import { X509Certificate } from 'node:crypto'
import { isAlive, isMajority, isNewer, laggingAgents, tagOf, versionOf } from '../../core/enrollment/versions.ts'
import { isServer } from '../../core/gossip/pools.ts'
import type { SerfMember } from '../../core/gossip/roster.ts'
import {
  ENROLLMENT_TAG,
  type LaggingAgent,
  type RotateRequest,
  type RotationKind,
  type RotationProgress,
  type Trust,
  type TrustWithKeys,
} from '../../model/cluster/enrollment.ts'
import { refused } from '../../model/errors.ts'
import type { CallContext } from '../../model/rpc.ts'
import type { PoolName } from '../gossip/pool.ts'
import { hashOf, randomHex } from './secrets.ts'
import type { EnrolledServer } from './server.ts'

/** An agent catches up by itself if it was off for at most this many rotations of the CA. */
const FORMER_ROOTS_MAX = 8
const LAGGING_NAMED_MAX = 100
const GOSSIP_KEY_BYTES = 32
const DELETIONS_AT_ONCE = 256

/** A `TrustWithKeys` of which only the changed fields are given. */
type Change = Partial<Omit<TrustWithKeys, 'Trust'>> & { Trust: Partial<Trust> }

const kindOf = ({ Step }: Trust) => (Step === 'idle' ? undefined : (Step.split('-')[0] as RotationKind))
const isEnrolled = ({ tags }: Pick<SerfMember, 'tags'>) => tags[ENROLLMENT_TAG] !== undefined

export class Rotations {
  readonly #server: EnrolledServer
  /** The request that is being served. Others report its result, so that two operators do not start two rotations. */
  #running: { kind: RotationKind; progress: Promise<RotationProgress> } | undefined

  constructor(server: EnrolledServer) {
    this.#server = server
  }

  async advance(request: RotateRequest, context: CallContext): Promise<RotationProgress> {
    const { Kind } = request
    if (Kind !== 'ca' && Kind !== 'gossip') throw refused('the kind of a rotation must be "ca" or "gossip"')
    const unfinished = this.#running?.kind ?? kindOf(this.#trust) ?? Kind
    if (unfinished !== Kind) throw refused(`another rotation is unfinished: run consul cluster rotate -${unfinished}`)
    this.#running ??= {
      kind: Kind,
      progress: this.#step(request, context).finally(() => {
        this.#running = undefined
      }),
    }
    return this.#running.progress
  }

  get #trust(): Trust {
    return this.#server.enrollment.own.current.Trust
  }

  async #step({ Kind, After, Force }: RotateRequest, context: CallContext): Promise<RotationProgress> {
    const { pools, enrollment, log } = this.#server
    const before = this.#trust
    // A version below `After` shows that a leader has failed with the only copy of the first step.
    if (before.Step === 'idle' && After > 0 && before.Version >= After) return this.#progress(this.#laggingServers())
    if (before.Step === 'idle' && Kind === 'ca') this.#refuseIfFederated()
    const isForced = Force && After === before.Version
    const lagging = before.Step === 'idle' ? [] : await this.#lagging(Kind)
    if (lagging.length > 0 && !isForced) return this.#progress(lagging)
    this.#requireCurrentMajority()
    const change = Kind === 'ca' ? await this.#nextCaStep(context) : this.#nextGossipStep()
    const next = {
      CAKeys: enrollment.own.current.CAKeys,
      LANKeys: pools.lan.keyTexts(),
      WANKeys: pools.wan?.keyTexts() ?? [],
      ...change,
      Trust: { ...before, ...change.Trust, Version: before.Version + 1, Nonce: randomHex(this.#server.host.random, 4) },
    }
    await enrollment.own.adopt(next, pools, ({ Trust }) => Trust === before)
    log.info('a rotation has reached its next step', { step: this.#trust.Step, skipped_agents: lagging.length })
    const waitingFor = this.#trust.Step === 'idle' ? this.#laggingServers() : this.#laggingMembers(() => undefined)
    return this.#progress(waitingFor)
  }

  #progress(lagging: readonly LaggingAgent[]): RotationProgress {
    const { Version, Step } = this.#trust
    const alive = this.#server.pools.lanMembers().filter(isAlive)
    const removed = alive.filter((member) => this.#isRemoved(member))
    const running = alive.filter((member) => !removed.includes(member))
    const Removed = removed.slice(0, LAGGING_NAMED_MAX).map(({ name }) => name)
    const Unenrolled = running.filter((member) => !isEnrolled(member)).length
    const Lagging = lagging.slice(0, LAGGING_NAMED_MAX)
    return { Version, Step, Agents: running.length, LaggingCount: lagging.length, Lagging, Unenrolled, Removed }
  }

  /** The agents that a rotation concerns. It is meant to shut out those that were removed. */
  #members(): SerfMember[] {
    return this.#server.pools.lanMembers().filter((member) => !this.#isRemoved(member))
  }

  /** One that reports the current version holds nothing up, which saves the lookup for most members. */
  #isRemoved({ name, tags }: SerfMember): boolean {
    return tags[ENROLLMENT_TAG] !== tagOf(this.#trust) && this.#server.registry.node(name)?.RemovedAt !== undefined
  }

  #otherDatacenters(): SerfMember[] {
    const { config, pools } = this.#server
    return (
      pools.wan?.serf.members().filter(({ tags, status }) => tags.dc !== config.datacenter && status !== 'left') ?? []
    )
  }

  #laggingMembers(unenrolledProblem: Parameters<typeof laggingAgents>[2]): LaggingAgent[] {
    return laggingAgents(this.#members(), this.#trust, unenrolledProblem)
  }

  /** At the end only the servers count: one that missed the last step would resume instead of starting a rotation. */
  #laggingServers(): LaggingAgent[] {
    const servers = this.#members().filter((member) => isServer(member.tags) && isEnrolled(member))
    return laggingAgents(servers, this.#trust, () => undefined)
  }

  async #lagging(kind: RotationKind): Promise<LaggingAgent[]> {
    if (kind === 'ca') return this.#laggingMembers(() => 'it has not enrolled, so its ca_file must be changed by hand')
    const unenrolled = this.#members().filter((member) => isAlive(member) && !isEnrolled(member))
    const remote = this.#otherDatacenters()
    const [lan, wan] = await Promise.all([
      unenrolled.length > 0 ? this.#queryKeyring('lan') : undefined,
      remote.length > 0 || unenrolled.some(({ tags }) => isServer(tags)) ? this.#queryKeyring('wan') : undefined,
    ])
    const local = this.#laggingMembers(({ tags }) => lan ?? (isServer(tags) ? wan : undefined))
    return [...local, ...laggingAgents(remote, this.#trust, () => wan)]
  }

  /**
   * Takes agents that have not enrolled through the current step, with the queries of `consul keyring`.
   * @returns why that failed, if it did
   */
  async #queryKeyring(pool: PoolName): Promise<string | undefined> {
    const { pools } = this.#server
    const key = this.#newGossipKey()
    if (key === undefined || (pool === 'wan' && pools.wan === undefined)) return undefined
    const query = (operation: 'install' | 'use' | 'remove' | 'list', of: string) =>
      pools.keys(pool, { operation, key: of, relayFactor: 0 })
    const { Step } = this.#trust
    const first = await (Step === 'gossip-retire'
      ? query('list', '')
      : query(Step === 'gossip-add' ? 'install' : 'use', key))
    let { error } = first
    for (const old of Object.keys(first.keys).filter((each) => each !== key))
      error ||= (await query('remove', old)).error
    return error === '' ? undefined : `it has not enrolled, and the keyring query failed: ${error}`
  }

  /** A leader that has missed a rotation must not build on its old keys, and a minority must not hold the only copy. */
  #requireCurrentMajority(): void {
    const { pools, voters } = this.#server
    const trust = this.#trust
    const servers = pools.lanServers()
    const isCurrent = (member: Pick<SerfMember, 'tags' | 'status'>) =>
      isAlive(member) && (member.tags[ENROLLMENT_TAG] ?? tagOf(trust)) === tagOf(trust)
    const isBehind = servers.some((member) => isAlive(member) && isNewer(versionOf(member), trust))
    if (!isBehind && isMajority(servers, voters(), isCurrent)) return
    throw refused('the leader and a majority of the servers do not have the same keys yet: try again')
  }

  #refuseIfFederated(): void {
    const [remote] = this.#otherDatacenters()
    if (remote === undefined) return
    throw refused(`the CA cannot be rotated while datacenters share it: ${remote.name} would be shut out`)
  }

  async #nextCaStep(context: CallContext): Promise<Change> {
    const { host, signer, enrollment } = this.#server
    const { Trust, CAKeys } = enrollment.own.current
    const { Roots, Chain, FormerRoots } = Trust
    // An adopted cluster may trust further CAs, whose keys it does not have.
    const keys = Roots.map((_, at) => CAKeys[at] ?? '')
    switch (Trust.Step) {
      case 'ca-add': {
        const authority = { certificate: Roots[0]!, privateKey: keys[0]! }
        const crossSigned = await signer.run('crossSignAgentCa', { successor: Roots.at(-1)!, authority })
        const lastFirst = (list: string[]) => [list.at(-1)!, ...list.slice(0, -1)]
        const chain = [crossSigned, ...Chain].slice(0, FORMER_ROOTS_MAX)
        return { Trust: { Step: 'ca-use', Roots: lastFirst(Roots), Chain: chain }, CAKeys: lastFirst(keys) }
      }
      case 'ca-use': {
        const former = [Roots[1]!, ...FormerRoots].slice(0, FORMER_ROOTS_MAX)
        return { Trust: { Step: 'ca-retire', Roots: [Roots[0]!], FormerRoots: former }, CAKeys: [keys[0]!] }
      }
      case 'ca-retire':
        await this.#forgetRemovedNodes(context)
        return { Trust: { Step: 'idle' } }
      default: {
        const { certificate, privateKey } = await signer.run('makeAgentCa', { now: host.date() })
        return { Trust: { Step: 'ca-add', Roots: [...Roots, certificate] }, CAKeys: [...keys, privateKey] }
      }
    }
  }

  /** A node that was removed before the current CA existed has no valid voucher, so its record has no use any more. */
  async #forgetRemovedNodes(context: CallContext): Promise<void> {
    const { registry } = this.#server
    const caSince = Date.parse(new X509Certificate(this.#trust.Roots[0]!).validFrom)
    await registry.change(context, async () => {
      const old = registry.nodes().filter(({ RemovedAt = caSince }) => RemovedAt < caSince)
      for (let at = 0; at < old.length; at += DELETIONS_AT_ONCE) {
        await Promise.all(old.slice(at, at + DELETIONS_AT_ONCE).map(({ Node }) => registry.deleteNode(Node)))
      }
    })
  }

  #newGossipKey(): string | undefined {
    return this.#server.pools.lan.keyTexts().find((key) => hashOf(key) === this.#trust.GossipKeyHash)
  }

  #nextGossipStep(): Change {
    const { host, pools } = this.#server
    const inBothPools = (change: (keys: string[]) => string[]) => ({
      LANKeys: change(pools.lan.keyTexts()),
      WANKeys: pools.wan === undefined ? [] : change(pools.wan.keyTexts()),
    })
    const key = this.#newGossipKey()
    // This also starts over if the new key has been removed by hand.
    if (key === undefined) {
      const added = Buffer.from(host.random.bytes(GOSSIP_KEY_BYTES)).toString('base64')
      return { Trust: { Step: 'gossip-add', GossipKeyHash: hashOf(added) }, ...inBothPools((keys) => [...keys, added]) }
    }
    switch (this.#trust.Step) {
      case 'gossip-add':
        return { Trust: { Step: 'gossip-use' }, ...inBothPools((keys) => [...new Set([key, ...keys])]) }
      case 'gossip-use':
        return { Trust: { Step: 'gossip-retire' }, ...inBothPools(() => [key]) }
      default:
        return { Trust: { Step: 'idle', GossipKeyHash: '' } }
    }
  }
}
