/**
 * The leader's list of the servers that autopilot has removed and nothing has replaced. It is stored in the system
 * metadata, which Consul's servers apply and keep without reading it. core/leader/missing-servers.ts has the rules.
 */
import { maxOf } from '../../../base/data/lists.ts'
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Instant, Millis } from '../../../base/text/units.ts'
import { recentOlderServer } from '../../../core/gossip/older-server.ts'
import type { SerfMember } from '../../../core/gossip/serf.ts'
import { type Peer, serverOf } from '../../../core/leader/autopilot.ts'
import {
  afterCensus,
  afterFailures,
  initialRecord,
  type MissingRecord,
  parseRecord,
  recordText,
} from '../../../core/leader/missing-servers.ts'
import { nodeById } from '../../../core/store/catalog/catalog.ts'
import type { Store } from '../../../core/store/store.ts'
import { systemMetadata } from '../../../core/store/system-metadata.ts'
import type { Host } from '../../../host/host.ts'
import type { MissingServer, ServerHealth } from '../../../model/cluster/operator.ts'
import { MISSING_SERVERS } from '../../../model/cluster/system-metadata.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { Replica } from '../../raft/replica.ts'

/** After this long, further servers are an enlargement of the cluster, and no longer replacements. */
const SETTLED_MS: Millis = 3_600_000

export interface MissingServersDeps {
  config: { datacenter: string }
  host: Pick<Host, 'now' | 'date' | 'metrics'>
  store: Pick<Store, 'read'>
  replica: Pick<Replica, 'status' | 'propose'>
  members(): SerfMember[]
}

export class MissingServers {
  readonly #deps: MissingServersDeps
  readonly #log: Log
  /** Undefined unless this server leads. It is ahead of the store while a write is pending or impossible. */
  #record: MissingRecord | undefined
  /**
   * By ID. Gossip does not know a server that has been down since the others started, and the catalog soon forgets it.
   */
  #catalogNames = new Map<string, string | undefined>()
  /** The number of present and missing servers, and when it last changed. */
  #total: { count: number; since: Instant } = { count: 0, since: 0 }

  constructor(deps: MissingServersDeps, log: Log) {
    this.#deps = deps
    this.#log = log
    deps.host.metrics.gauge('autopilot.missing_servers', () => (this.#record ? this.list().length : Number.NaN))
  }

  start(): void {
    const nameOf = (id: string) => this.#deps.store.read((txn) => nodeById(txn, id))?.Node
    this.#record = parseRecord(this.#stored()) ?? initialRecord(this.#expect())
    this.#catalogNames = new Map(this.#peers().map(({ id }) => [id, nameOf(id)]))
    this.#total = { count: 0, since: 0 }
  }

  stop(): void {
    this.#record = undefined
  }

  /** Leaves out those that are recorded, but not yet removed. */
  list(): MissingServer[] {
    return this.#record?.Missing.filter(({ ID }) => !this.#peers().some(({ id }) => id === ID)) ?? []
  }

  /**
   * Call it before the removal, which a change of the leader could otherwise leave unrecorded. It never rejects: the
   * removal matters more.
   * @param ids failed servers; those that are no Raft peers are ignored
   * @param health the last health check
   */
  async recordFailures(ids: readonly string[], health: readonly ServerHealth[]): Promise<void> {
    const failed = this.#peers().filter(({ id }) => ids.includes(id))
    if (this.#record === undefined || failed.length === 0) return
    const RemovedAt = new Date(this.#deps.host.date()).toISOString().replace(/\.\d+Z$/, 'Z')
    const entries = failed.map(({ id: ID, address: Address }): MissingServer => {
      const { Name: checkedName, Problem } = health.find((each) => each.ID === ID) ?? {}
      const Name = this.#member(ID)?.name || checkedName || this.#catalogNames.get(ID) || ID
      return { ID, Name, Address, RemovedAt, ...(Problem?.Kind === 'certificate' && { Problem }) }
    })
    const present = this.#present().filter(({ id }) => !ids.includes(id))
    await this.#update(afterFailures(this.#record, entries, present.length))
  }

  /** Follows the Raft configuration. It never rejects, and repeats a write that has failed. */
  async recheck(): Promise<void> {
    if (this.#record === undefined) return
    const now = this.#deps.host.now()
    const present = this.#present()
    const count = present.length + this.#record.Missing.length
    if (count !== this.#total.count) this.#total = { count, since: now }
    const live = present.map(({ id }) => ({ id, ...this.#member(id) })).filter(({ status }) => status === 'alive')
    const isBack = ({ ID, Name }: MissingServer) => live.some(({ id, name }) => id === ID || name === Name)
    const isSettled = now - this.#total.since >= SETTLED_MS
    await this.#update(afterCensus(this.#record, { present: present.length, isBack, isSettled }))
  }

  /** @returns false if no missing server has that name or ID */
  async dismiss(name: string): Promise<boolean> {
    const before = this.#record
    if (before === undefined) throw new ConsulError('no-leader')
    const dismissed = this.list().filter(({ ID, Name }) => Name === name || ID === name)
    if (dismissed.length === 0) return false
    const after = { ...before, Missing: before.Missing.filter((each) => !dismissed.includes(each)) }
    this.#record = after
    try {
      await this.#save(after)
    } catch (error) {
      if (this.#record === after) this.#record = before
      throw error
    }
    this.#log.info('dismissed a missing server', { server: name })
    return true
  }

  async #update(record: MissingRecord): Promise<void> {
    const before = this.#record?.Missing ?? []
    const without = (all: MissingServer[], others: MissingServer[]) =>
      all.filter(({ ID }) => !others.some((other) => other.ID === ID))
    for (const { Name: server } of without(record.Missing, before))
      this.#log.warn('server is missing: restart or replace it, or run "consul operator autopilot dismiss"', { server })
    for (const { Name: server } of without(before, record.Missing))
      this.#log.info('missing server is back or replaced', { server })
    this.#record = record
    await this.#save(record).catch((error: unknown) =>
      this.#log.debug('failed to store the missing servers, will retry', { error: messageOf(error) }),
    )
  }

  async #save(record: MissingRecord): Promise<void> {
    const { config, replica, members } = this.#deps
    const text = recordText(record, this.#expect())
    // An older Consul might crash on the command. The list then lives only in the leader's memory.
    if (text === this.#stored() || recentOlderServer(members()) !== undefined) return
    const Entry = { Key: MISSING_SERVERS, Value: text ?? '', CreateIndex: 0, ModifyIndex: 0 }
    const Op = text === undefined ? 'delete' : 'upsert'
    await replica.propose({ type: 'SystemMetadata', body: { Datacenter: config.datacenter, Op, Entry } })
  }

  /** The peers, without those that are about to be removed. */
  #present(): Peer[] {
    return this.#peers().filter(({ id }) => {
      const status = this.#member(id)?.status
      return status === 'alive' || (status !== 'left' && !this.#record?.Missing.some(({ ID }) => ID === id))
    })
  }

  #member(id: string): SerfMember | undefined {
    return this.#deps.members().find((member) => serverOf(member, this.#deps.config.datacenter)?.id === id)
  }

  #expect(): number {
    const { config, members } = this.#deps
    const expected = members().map((member) => serverOf(member, config.datacenter)?.expect || 0)
    return maxOf(expected, 0)
  }

  #peers(): readonly Peer[] {
    return this.#deps.replica.status().configuration.servers
  }

  #stored(): string | undefined {
    return this.#deps.store.read((txn) => systemMetadata(txn, MISSING_SERVERS))
  }
}
