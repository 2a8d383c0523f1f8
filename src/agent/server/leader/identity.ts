/** Keeps the state's record of the cluster's identity current. The decisions are in core/leader/identity.ts. */
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Millis } from '../../../base/text/units.ts'
import { olderServer } from '../../../core/gossip/older-server.ts'
import type { SerfMember } from '../../../core/gossip/serf.ts'
import { serverOf } from '../../../core/leader/autopilot.ts'
import { decideIdentity } from '../../../core/leader/identity.ts'
import { recordedIdentity } from '../../../core/store/identity.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import { every } from '../../../host/sleep.ts'
import { drawId, IDENTITY_KEY } from '../../../model/cluster/identity.ts'
import type { RaftState } from '../../raft/open.ts'
import type { Duty } from './leadership.ts'

/** Retries a failed write, and follows the Raft configuration. */
const RECHECK_MS: Millis = 10_000

export interface IdentityDeps {
  config: { datacenter: string; dev: boolean }
  host: Pick<Host, 'now' | 'wake' | 'random'>
  raft: Pick<RaftState, 'store' | 'replica' | 'identity'>
  /** The servers in the LAN pool. */
  members(): SerfMember[]
  log: Log
}

export class IdentityDuty implements Duty {
  readonly #deps: IdentityDeps
  #cancel: Cancel | undefined
  #writing: Promise<void> | undefined

  constructor(deps: IdentityDeps) {
    this.#deps = deps
  }

  /** Never rejects, since a leader whose disk is nearly full must still serve. */
  async prepare(): Promise<void> {
    while (this.#writing !== undefined) await this.#writing
    this.#writing = this.#record().catch((error: unknown) =>
      this.#deps.log.debug("failed to record the cluster's identity", { error: messageOf(error) }),
    )
    await this.#writing
    this.#writing = undefined
  }

  recheck(): void {
    if (this.#cancel !== undefined && this.#writing === undefined) void this.prepare()
  }

  start(): void {
    this.#cancel ??= every(this.#deps.host, RECHECK_MS, () => this.recheck())
    this.recheck()
  }

  stop(): void {
    this.#cancel?.()
    this.#cancel = undefined
  }

  async #record(): Promise<void> {
    const { config, host, raft } = this.#deps
    const members = this.#deps.members()
    const gossiped = new Map(members.map((member) => [serverOf(member, config.datacenter)?.id ?? '', member.tags]))
    const peers = raft.replica.status().configuration.servers.map(({ id }) => id)
    const ownId = raft.identity.clusterId
    // Consul 1.8 would skip the entry, and lack the data ID after its migration.
    if (olderServer(members) !== undefined) return
    const recorded = raft.store.read(recordedIdentity)
    const { id, record } = decideIdentity({ ownId, isDev: config.dev, recorded, peers, gossiped }, () =>
      drawId(host.random),
    )
    const Value = JSON.stringify(record)
    if (Value !== JSON.stringify(recorded)) {
      const Entry = { Key: IDENTITY_KEY, Value, CreateIndex: 0, ModifyIndex: 0 }
      await raft.replica.propose({ type: 'SystemMetadata', body: { Op: 'upsert', Entry } })
    }
    raft.identity.keep(id)
  }
}
