/**
 * Join tokens and node records. They are rows of the system metadata, which no API exposes, and which Consul's servers
 * keep without reading them. Where the server's ledger knows better, as after a restore, that counts.
 */

import type { StoredJoinToken } from '../../core/enrollment/admission.ts'
import { endOf, isRemoved, laterRecord } from '../../core/enrollment/ledger.ts'
import { olderServer } from '../../core/gossip/older-server.ts'
import { systemMetadata } from '../../core/store/system-metadata.ts'
import { Admission } from '../../host/admission.ts'
import type { Host } from '../../host/host.ts'
import type { NodeRecord } from '../../model/cluster/enrollment.ts'
import { ENROLLED_NODE_PREFIX, JOIN_TOKEN_PREFIX, REMOTE_SERVER_PREFIX } from '../../model/cluster/enrollment-rows.ts'
import type { Command } from '../../model/command.ts'
import { ConsulError, refused } from '../../model/errors.ts'
import type { CallContext } from '../../model/rpc.ts'
import type { Pools } from '../network/gossip/pools.ts'
import type { RaftState } from '../raft/open.ts'
import type { OwnState } from './own-state.ts'
import { scanRecords, scanState } from './rows.ts'

const WRITES_AT_ONCE = 256

export async function inBatches<T>(items: readonly T[], write: (item: T) => Promise<unknown>): Promise<void> {
  for (let at = 0; at < items.length; at += WRITES_AT_ONCE)
    await Promise.all(items.slice(at, at + WRITES_AT_ONCE).map(write))
}

export interface RegistryDeps {
  datacenter: string
  host: Host
  raft: Pick<RaftState, 'store' | 'replica'>
  pools: Pick<Pools, 'lanServers'>
  own: Pick<OwnState, 'ledger'>
  /** Whether this server leads, and has applied all earlier entries. */
  isLeading(): boolean
}

export class Registry {
  readonly #deps: RegistryDeps
  readonly #turns: Admission
  /** The Raft term in which the current change began. */
  #term = 0

  constructor(deps: RegistryDeps) {
    this.#deps = deps
    this.#turns = new Admission(deps.host, { slots: 1 })
  }

  token(id: string): StoredJoinToken | undefined {
    const stored = this.get<StoredJoinToken>(JOIN_TOKEN_PREFIX + id)
    return stored && this.#corrected(stored)
  }

  tokens(): StoredJoinToken[] {
    return this.storedTokens().flatMap((token) => this.#corrected(token) ?? [])
  }

  /** As the state has them, whatever the ledger knows. */
  storedTokens(): StoredJoinToken[] {
    return this.#deps.raft.store.read((txn) =>
      Array.from(txn.prefix('system-metadata', JOIN_TOKEN_PREFIX), ({ Value }): StoredJoinToken => JSON.parse(Value)),
    )
  }

  /** @returns undefined if it was revoked, or would give the CA's key to somebody who had the one that leaked */
  #corrected(token: StoredJoinToken): StoredJoinToken | undefined {
    const end = endOf(this.#deps.own.ledger, token)
    const predatesLeak = token.Role === 'server' && (token.TrustVersion ?? 0) < (this.#deps.own.ledger.SafeVersion ?? 0)
    if (end === 'revoked' || predatesLeak) return undefined
    return end === undefined ? token : { ...token, Uses: token.UsesMax }
  }

  /** The record in this datacenter's state, which the node's ACL tokens accompany. */
  storedNode(name: string): NodeRecord | undefined {
    return this.get(ENROLLED_NODE_PREFIX + name.toLowerCase())
  }

  /** Of another datacenter, only the servers are known. */
  node(name: string, datacenter = this.#deps.datacenter): NodeRecord | undefined {
    const lowerName = name.toLowerCase()
    const saved = this.#deps.own.ledger.ServerRecords.find(
      ({ Datacenter, Node }) => Datacenter === datacenter && Node.toLowerCase() === lowerName,
    )
    return datacenter === this.#deps.datacenter ? laterRecord(this.storedNode(name), saved) : saved
  }

  /** The stored records of this datacenter's nodes. */
  nodes(isWanted: (record: NodeRecord) => boolean = () => true): Promise<NodeRecord[]> {
    const { host, raft } = this.#deps
    return scanState(host, raft.store, (txn) => scanRecords(txn, (each) => !each.Datacenter && isWanted(each)))
  }

  /** Those that have not been removed. @param datacenter by default, all */
  servers(datacenter?: string): NodeRecord[] {
    const { ServerRecords } = this.#deps.own.ledger
    return ServerRecords.filter((each) => !isRemoved(each) && (datacenter ?? each.Datacenter) === each.Datacenter)
  }

  /** The other datacenters that have an enrolled server. */
  otherDatacenters(): string[] {
    const all = new Set(this.servers().map(({ Datacenter }) => Datacenter!))
    return [...all].filter((name) => name !== this.#deps.datacenter)
  }

  get<T>(key: string): T | undefined {
    const text = this.#deps.raft.store.read((txn) => systemMetadata(txn, key))
    return text === undefined ? undefined : (JSON.parse(text) as T)
  }

  /**
   * Runs one change at a time on the leader, so that what it has read still holds when it writes. The methods below are
   * only for use inside it, and fail if another leader may have written meanwhile.
   */
  change<T>({ signal }: CallContext, work: () => Promise<T>): Promise<T> {
    return this.#turns.run({ signal }, () => {
      if (!this.#deps.isLeading()) throw new ConsulError('no-leader')
      return this.changeBeforeServing(work)
    })
  }

  /** For a new leader that does not serve requests yet. */
  changeBeforeServing<T>(work: () => Promise<T>): Promise<T> {
    this.#term = this.#deps.raft.replica.role().term
    return work()
  }

  putToken(token: StoredJoinToken): Promise<void> {
    return this.set(JOIN_TOKEN_PREFIX + token.ID, token)
  }

  async deleteToken(id: string): Promise<void> {
    if (this.get(JOIN_TOKEN_PREFIX + id) !== undefined) await this.set(JOIN_TOKEN_PREFIX + id, undefined)
  }

  putNode(record: NodeRecord): Promise<void> {
    const { Datacenter = this.#deps.datacenter, ...local } = record
    const name = record.Node.toLowerCase()
    if (Datacenter === this.#deps.datacenter) return this.set(ENROLLED_NODE_PREFIX + name, local)
    return this.set(`${REMOTE_SERVER_PREFIX}${Datacenter}/${name}`, record)
  }

  /** Changes a record without registering a server that has yet to get its ACL tokens. */
  updateNode(record: NodeRecord): Promise<void> {
    const { Datacenter = this.#deps.datacenter, Node, CredentialHash } = record
    if (this.storedNode(Node)?.CredentialHash === CredentialHash) return this.putNode(record)
    return this.set(`${REMOTE_SERVER_PREFIX}${Datacenter}/${Node.toLowerCase()}`, record)
  }

  deleteNode(name: string): Promise<void> {
    return this.set(ENROLLED_NODE_PREFIX + name.toLowerCase(), undefined)
  }

  async set(Key: string, value: object | undefined): Promise<void> {
    const older = olderServer(this.#deps.pools.lanServers())
    if (older !== undefined) throw refused(`the server ${older} is older than Consul 1.9: replace it first`)
    const Entry = { Key, Value: value === undefined ? '' : JSON.stringify(value), CreateIndex: 0, ModifyIndex: 0 }
    const Op = value === undefined ? 'delete' : 'upsert'
    await this.propose({ type: 'SystemMetadata', body: { Datacenter: this.#deps.datacenter, Op, Entry } })
  }

  async propose(command: Command): Promise<void> {
    const { replica } = this.#deps.raft
    if (replica.role().term !== this.#term) throw new ConsulError('leadership-lost')
    const { result } = await replica.propose(command)
    if (result.kind === 'failed') throw refused(result.message)
  }
}
