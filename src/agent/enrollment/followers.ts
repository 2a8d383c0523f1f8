/** Finds the agents of this datacenter that have not followed a rotation's step, and takes unenrolled ones through it. */
import { X509Certificate } from 'node:crypto'
import { fullName, isRemoved } from '../../core/enrollment/ledger.ts'
import { isAlive, laggingAgents, tagOf } from '../../core/enrollment/versions.ts'
import { isServer } from '../../core/gossip/pools.ts'
import type { SerfMember } from '../../core/gossip/roster.ts'
import type { KeyOutcome } from '../../core/gossip/serf.ts'
import {
  CA_BACKDATING_MS,
  CONFIRM_REMEDY,
  ENROLLMENT_TAG,
  type LaggingAgent,
  type RotationProgress,
  type Trust,
} from '../../model/cluster/enrollment.ts'
import type { PoolName } from '../network/gossip/pool.ts'
import type { Grants } from './grants.ts'
import { hashOf } from './secrets.ts'
import type { EnrolledServer } from './server.ts'

export const NAMED_MAX = 100

export type KeyringQuery = (
  operation: 'install' | 'use' | 'remove' | 'list',
  key: string,
) => Promise<Pick<KeyOutcome, 'error' | 'keys'>>

const isEnrolled = ({ tags }: Pick<SerfMember, 'tags'>) => tags[ENROLLMENT_TAG] !== undefined

export class Followers {
  readonly #server: EnrolledServer
  readonly #grants: Pick<Grants, 'refusedFrom'>

  constructor(server: EnrolledServer, grants: Pick<Grants, 'refusedFrom'>) {
    this.#server = server
    this.#grants = grants
  }

  get #trust(): Trust {
    return this.#server.enrollment.own.current.Trust
  }

  async progress(): Promise<Required<RotationProgress>> {
    const { pools, registry } = this.#server
    const { Version, Step } = this.#trust
    const lagging = await this.lagging()
    const alive = pools.lanMembers().filter(isAlive)
    const running = this.#members().filter(isAlive)
    const isOff = (name: string) => pools.lan.serf.member(name)?.status !== 'alive'
    const isOver = Step === 'idle' && lagging.length === 0
    const absent = isOver
      ? await registry.nodes((each) => !isRemoved(each) && !each.ExpireAfterMillis && isOff(each.Node))
      : []
    return {
      Version,
      Step,
      Agents: running.length,
      LaggingCount: lagging.length,
      Lagging: lagging.slice(0, NAMED_MAX).map((agent) => this.#explained(agent)),
      LaggingDatacenters: [],
      Unenrolled: running.filter((member) => !isEnrolled(member)).length,
      Removed: alive.flatMap((member) => (this.#isRemoved(member) ? member.name : [])).slice(0, NAMED_MAX),
      AbsentCount: absent.length,
      Absent: absent.slice(0, NAMED_MAX).map(({ Node }) => Node),
      RemovedWithCAKey: this.#removedWithCaKey().slice(0, NAMED_MAX),
    }
  }

  #removedWithCaKey(): string[] {
    const { Roots, FormerRoots } = this.#trust
    // A certificate's time is rounded down to the second. The first CA may have been adopted, with any date.
    const createdBy = Date.parse(new X509Certificate(Roots[0]!).validFrom) + CA_BACKDATING_MS + 1000
    const since = FormerRoots.length === 0 ? 0 : createdBy
    return this.#server.enrollment.own.ledger.ServerRecords.filter(({ RemovedAt = 0 }) => RemovedAt > since).map(
      fullName,
    )
  }

  async lagging(): Promise<LaggingAgent[]> {
    const trust = this.#trust
    const members = this.#members()
    // At the end only the servers count: one that missed the last step would resume instead of starting a rotation.
    if (trust.Step === 'idle')
      return laggingAgents(
        members.filter((each) => isServer(each.tags) && isEnrolled(each)),
        trust,
        () => undefined,
      )
    if (trust.Step.startsWith('ca-'))
      return laggingAgents(members, trust, () => 'it has not enrolled, so its ca_file must be changed by hand')
    const unenrolled = members.filter((member) => isAlive(member) && !isEnrolled(member))
    const [lan, wan] = await Promise.all([
      unenrolled.length > 0 ? this.queryPool('lan') : undefined,
      unenrolled.some(({ tags }) => isServer(tags)) ? this.queryPool('wan') : undefined,
    ])
    return laggingAgents(this.#members(), trust, ({ tags }) => lan ?? (isServer(tags) ? wan : undefined))
  }

  newGossipKey(): string | undefined {
    return this.#server.pools.lan.keyTexts().find((key) => hashOf(key) === this.#trust.GossipKeyHash)
  }

  async queryPool(pool: PoolName): Promise<string | undefined> {
    const { pools } = this.#server
    if (pools[pool] === undefined) return undefined
    return this.queryKeyring((operation, key) => pools.keys(pool, { operation, key, relayFactor: 0 }))
  }

  /**
   * Takes agents that have not enrolled through the current step, with the queries of `consul keyring`.
   * @returns why that failed, if it did
   */
  async queryKeyring(query: KeyringQuery): Promise<string | undefined> {
    const key = this.newGossipKey()
    if (key === undefined) return undefined
    const { Step } = this.#trust
    const first = await (Step === 'gossip-retire'
      ? query('list', '')
      : query(Step === 'gossip-add' ? 'install' : 'use', key))
    let { error } = first
    for (const old of Object.keys(first.keys).filter((each) => each !== key))
      error ||= (await query('remove', old)).error
    return error === '' ? undefined : `it has not enrolled, and the keyring query failed: ${error}`
  }

  #explained(agent: LaggingAgent): LaggingAgent {
    const record = this.#server.registry.node(agent.Node)
    const from = record && this.#grants.refusedFrom(record)
    if (from === undefined) return agent
    return { ...agent, Reason: `its node key was refused, from ${from}; ${CONFIRM_REMEDY}` }
  }

  /** The agents that a rotation concerns. It is meant to shut out those that were removed. */
  #members(): SerfMember[] {
    return this.#server.pools.lanMembers().filter((member) => !this.#isRemoved(member))
  }

  /** One that reports the current version holds nothing up, which saves the lookup for most members. */
  #isRemoved({ name, tags }: SerfMember): boolean {
    return tags[ENROLLMENT_TAG] !== tagOf(this.#trust) && this.#server.registry.node(name)?.RemovedAt !== undefined
  }
}
