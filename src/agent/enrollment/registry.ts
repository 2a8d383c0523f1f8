/**
 * The replicated part of enrollment: join tokens, node records and the nodes' ACL tokens. The first two are rows of the
 * system metadata, which no API exposes, and which Consul's servers keep without reading them.
 */

import { uuid } from '../../base/random.ts'
import { SliceCounter, type Slices } from '../../base/slices.ts'
import type { NodeRecord, StoredJoinToken } from '../../core/enrollment/admission.ts'
import { olderServer } from '../../core/gossip/older-server.ts'
import { tokenByAccessor } from '../../core/store/acl/acl.ts'
import { policyByName } from '../../core/store/acl/acl-reads.ts'
import type { Change, ReadTxn } from '../../core/store/engine/rows.ts'
import { systemMetadata } from '../../core/store/system-metadata.ts'
import { Admission } from '../../host/admission.ts'
import type { Host } from '../../host/host.ts'
import type { AclToken } from '../../model/acl/acl.ts'
import { EMPTY_TOKEN } from '../../model/acl/empty-token.ts'
import { policyHash, tokenHash } from '../../model/acl/hash.ts'
import type { NodeClaim } from '../../model/cluster/enrollment.ts'
import {
  ENROLLED_NODE_PREFIX,
  JOIN_TOKEN_PREFIX,
  NODE_TOKEN_KINDS,
  type NodeTokenKind,
  nodeTokenAccessor,
} from '../../model/cluster/enrollment-rows.ts'
import type { SystemMetadata } from '../../model/cluster/system-metadata.ts'
import type { Command } from '../../model/command.ts'
import { ConsulError, refused } from '../../model/errors.ts'
import type { CallContext } from '../../model/rpc.ts'
import { timeOf } from '../../model/time.ts'
import type { Pools } from '../gossip/pools.ts'
import type { RaftState } from '../raft/open.ts'
import { nodeTokenSecret } from './secrets.ts'

/** An ordinary policy instead of the template `builtin/dns`, which Consul 1.16.4 lacks. */
const DNS_POLICY = {
  Name: 'enrolled-agent-dns',
  Description: 'Lets enrolled agents answer DNS queries for nodes, services and prepared queries.',
  Rules: ['node', 'service', 'query'].map((kind) => `${kind}_prefix "" {\n  policy = "read"\n}\n`).join(''),
}
const TOKEN_SET = { CAS: false, AllowMissingLinks: false, ProhibitUnprivileged: false, FromReplication: false }
const UNSTORED = { Hash: null, CreateIndex: 0, ModifyIndex: 0 }

export interface RegistryDeps {
  datacenter: string
  host: Host
  raft: Pick<RaftState, 'store' | 'replica'>
  pools: Pick<Pools, 'lanServers'>
  /** Whether this server leads, and has applied all earlier entries. */
  isLeading(): boolean
}

/** @returns the node record that a change has written, if any */
export function recordIn({ table, after }: Change): NodeRecord | undefined {
  const row = table === 'system-metadata' ? (after as SystemMetadata | undefined) : undefined
  return row?.Key.startsWith(ENROLLED_NODE_PREFIX) ? (JSON.parse(row.Value) as NodeRecord) : undefined
}

/** The work of parsing one record, in the units of a time slice. */
const RECORD_UNITS = 4

export function* scanRecords(txn: ReadTxn, isWanted: (record: NodeRecord) => boolean): Slices<NodeRecord[]> {
  const records: NodeRecord[] = []
  const slice = new SliceCounter()
  for (const { Value } of txn.prefix('system-metadata', ENROLLED_NODE_PREFIX)) {
    const record = JSON.parse(Value) as NodeRecord
    if (isWanted(record)) records.push(record)
    if (slice.full(RECORD_UNITS)) yield
  }
  return records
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
    return this.#get(JOIN_TOKEN_PREFIX + id)
  }

  tokens(): StoredJoinToken[] {
    return this.#list(JOIN_TOKEN_PREFIX)
  }

  node(name: string): NodeRecord | undefined {
    return this.#get(ENROLLED_NODE_PREFIX + name.toLowerCase())
  }

  nodes(): NodeRecord[] {
    return this.#list(ENROLLED_NODE_PREFIX)
  }

  hasAclToken(kind: NodeTokenKind, node: string): boolean {
    return this.#deps.raft.store.read((txn) => tokenByAccessor(txn, nodeTokenAccessor(kind, node))) !== undefined
  }

  /**
   * Runs one change at a time on the leader, so that what it has read still holds when it writes. The methods below are
   * only for use inside it, and fail if another leader may have written meanwhile.
   */
  change<T>({ signal }: CallContext, work: () => Promise<T>): Promise<T> {
    return this.#turns.run({ signal }, () => {
      if (!this.#deps.isLeading()) throw new ConsulError('no-leader')
      this.#term = this.#deps.raft.replica.role().term
      return work()
    })
  }

  /** For the first leader of a cluster, which calls it before it serves requests. */
  async registerFounder(claim: NodeClaim, record: NodeRecord): Promise<void> {
    this.#term = this.#deps.raft.replica.role().term
    await this.createAclTokens(claim)
    await this.putNode(record)
  }

  putToken(token: StoredJoinToken): Promise<void> {
    return this.#set(JOIN_TOKEN_PREFIX + token.ID, token)
  }

  deleteToken(id: string): Promise<void> {
    return this.#set(JOIN_TOKEN_PREFIX + id, undefined)
  }

  putNode(record: NodeRecord): Promise<void> {
    return this.#set(ENROLLED_NODE_PREFIX + record.Node.toLowerCase(), record)
  }

  deleteNode(name: string): Promise<void> {
    return this.#set(ENROLLED_NODE_PREFIX + name.toLowerCase(), undefined)
  }

  /** Replaces the ACL tokens of the node's name with those that its credential yields. */
  async createAclTokens(claim: NodeClaim): Promise<void> {
    const { datacenter: Datacenter, host } = this.#deps
    const grants: Record<NodeTokenKind, Partial<AclToken>> = {
      agent: { NodeIdentities: [{ NodeName: claim.Node, Datacenter }] },
      dns: { Policies: [{ ID: await this.#dnsPolicyId(), Name: '' }] },
    }
    await this.deleteAclTokens(claim.Node)
    const Tokens = NODE_TOKEN_KINDS.map((kind) => {
      const token = {
        ...EMPTY_TOKEN,
        ...grants[kind],
        AccessorID: nodeTokenAccessor(kind, claim.Node),
        SecretID: nodeTokenSecret(kind, claim),
        Description: `${kind === 'dns' ? 'DNS' : 'Agent'} token of the enrolled node ${claim.Node}`,
        Local: true,
        CreateTime: timeOf(host.date()),
      }
      return { ...token, Hash: tokenHash(token) }
    })
    await this.#propose({ type: 'ACLTokenSet', body: { ...TOKEN_SET, Tokens } })
  }

  async deleteAclTokens(node: string): Promise<void> {
    const kinds = NODE_TOKEN_KINDS.filter((kind) => this.hasAclToken(kind, node))
    const TokenIDs = kinds.map((kind) => nodeTokenAccessor(kind, node))
    if (TokenIDs.length > 0) await this.#propose({ type: 'ACLTokenDelete', body: { TokenIDs } })
  }

  /** An existing policy is left as it is, so that an operator can narrow it. */
  async #dnsPolicyId(): Promise<string> {
    const { raft, host } = this.#deps
    const existing = raft.store.read((txn) => policyByName(txn, DNS_POLICY.Name))
    if (existing !== undefined) return existing.ID
    const policy = { ...DNS_POLICY, ID: uuid(host.random), Syntax: 0, Datacenters: null, ...UNSTORED }
    await this.#propose({ type: 'ACLPolicySet', body: { Policies: [{ ...policy, Hash: policyHash(policy) }] } })
    return policy.ID
  }

  #get<T>(key: string): T | undefined {
    const text = this.#deps.raft.store.read((txn) => systemMetadata(txn, key))
    return text === undefined ? undefined : (JSON.parse(text) as T)
  }

  #list<T>(prefix: string): T[] {
    return this.#deps.raft.store.read((txn) =>
      Array.from(txn.prefix('system-metadata', prefix), ({ Value }) => JSON.parse(Value) as T),
    )
  }

  async #set(Key: string, value: object | undefined): Promise<void> {
    const older = olderServer(this.#deps.pools.lanServers())
    if (older !== undefined) throw refused(`the server ${older} is older than Consul 1.9: replace it first`)
    const Entry = { Key, Value: value === undefined ? '' : JSON.stringify(value), CreateIndex: 0, ModifyIndex: 0 }
    const Op = value === undefined ? 'delete' : 'upsert'
    await this.#propose({ type: 'SystemMetadata', body: { Datacenter: this.#deps.datacenter, Op, Entry } })
  }

  async #propose(command: Command): Promise<void> {
    const { replica } = this.#deps.raft
    if (replica.role().term !== this.#term) throw new ConsulError('leadership-lost')
    const { result } = await replica.propose(command)
    if (result.kind === 'failed') throw refused(result.message)
  }
}
