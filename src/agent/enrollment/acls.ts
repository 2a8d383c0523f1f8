/**
 * The ACL objects that enrollment owns: each node's two tokens, their DNS policy, and a federation's two global tokens.
 * A repair creates only what is missing. The methods that write are for use inside `Registry.change`.
 */

import type { Log } from '../../base/logging/log.ts'
import { uuid } from '../../base/random.ts'
import { tokenByAccessor } from '../../core/store/acl/acl.ts'
import { policyByName } from '../../core/store/acl/acl-reads.ts'
import type { ReadTxn } from '../../core/store/engine/rows.ts'
import { collectRows } from '../../core/store/engine/slices.ts'
import { fold } from '../../core/store/engine/tables.ts'
import { type AclLink, type AclPolicy, type AclToken, MANAGEMENT_POLICY_ID } from '../../model/acl/acl.ts'
import { EMPTY_TOKEN } from '../../model/acl/empty-token.ts'
import { policyHash, tokenHash } from '../../model/acl/hash.ts'
import type { NodeClaim, TrustWithKeys } from '../../model/cluster/enrollment.ts'
import {
  DNS_POLICY_NAME,
  isNodeDnsToken,
  LAST_DNS_POLICY_KEY,
  NODE_TOKEN_KINDS,
  type NodeTokenKind,
  nodeTokenAccessor,
  nodeTokenDescription,
  REPLICATION_TOKEN_DESCRIPTION,
  replicationAccessor,
  SHARED_DNS_ACCESSOR,
} from '../../model/cluster/enrollment-rows.ts'
import { ConsulError, ERRORS } from '../../model/errors.ts'
import { timeOf } from '../../model/time.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import { inBatches, type Registry, type RegistryDeps } from './registry.ts'
import { scanState } from './rows.ts'
import { fingerprintOf, nodeTokenSecret, replicationSecret } from './secrets.ts'

/** An ordinary policy instead of the template `builtin/dns`, which Consul 1.16.4 lacks. */
const DNS_POLICY = {
  Name: DNS_POLICY_NAME,
  Description: 'Lets enrolled agents answer DNS queries for nodes, services and prepared queries.',
  Rules: ['node', 'service', 'query'].map((kind) => `${kind}_prefix "" {\n  policy = "read"\n}\n`).join(''),
  Datacenters: null,
}
const TOKEN_SET = { CAS: false, AllowMissingLinks: false, ProhibitUnprivileged: false, FromReplication: false }
const UNSTORED = { Syntax: 0, Hash: null, CreateIndex: 0, ModifyIndex: 0 }

type LastPolicy = Pick<AclPolicy, 'ID' | 'Description' | 'Rules' | 'Datacenters'>

interface Deps extends Pick<RegistryDeps, 'host' | 'raft'> {
  config: Pick<RuntimeConfig, 'datacenter' | 'primaryDatacenter'>
  registry: Registry
  log: Log
}

const linkTo = (ID: string): AclLink[] => [{ ID, Name: '' }]

export class OwnedAcls {
  readonly isPrimary: boolean
  readonly #deps: Deps

  constructor(deps: Deps) {
    this.#deps = deps
    this.isPrimary = deps.config.datacenter === deps.config.primaryDatacenter
  }

  token(accessor: string): AclToken | undefined {
    return this.#deps.raft.store.read((txn) => tokenByAccessor(txn, accessor))
  }

  /** An operator may have narrowed, renamed or replaced it. */
  dnsPolicy(): AclPolicy | undefined {
    return this.#deps.raft.store.read(
      (txn) => policyByName(txn, DNS_POLICY_NAME) ?? txn.get('acl-policies', fold(this.lastDnsPolicy()?.ID ?? '')),
    )
  }

  lastDnsPolicy(): LastPolicy | undefined {
    return this.#deps.registry.get(LAST_DNS_POLICY_KEY)
  }

  async rememberDnsPolicy({ ID, Description, Rules, Datacenters }: AclPolicy): Promise<void> {
    const last = { ID, Description, Rules, Datacenters }
    if (JSON.stringify(last) !== JSON.stringify(this.lastDnsPolicy()))
      await this.#deps.registry.set(LAST_DNS_POLICY_KEY, last)
  }

  /** A deleted policy returns with its last ID and rules. @returns its ID */
  async ensureDnsPolicy(): Promise<string> {
    const { host, raft, registry } = this.#deps
    const existing = this.dnsPolicy()
    // From its first token on, a secondary no longer resolves unknown tokens in the primary.
    const hasReplicated = existing !== undefined && raft.store.count('acl-tokens') > 0
    if (!this.isPrimary && !hasReplicated)
      throw new ConsulError('no-leader', `${ERRORS['no-leader'].text} has replicated the primary datacenter's ACLs yet`)
    if (existing !== undefined) return existing.ID
    const policy = { ...DNS_POLICY, ID: uuid(host.random), ...this.lastDnsPolicy(), ...UNSTORED }
    await registry.propose({ type: 'ACLPolicySet', body: { Policies: [{ ...policy, Hash: policyHash(policy) }] } })
    return policy.ID
  }

  /** Links the policy to the DNS tokens whose own has been deleted. A token from which it was taken stays as it is. */
  async relinkDnsTokens({ ID, Name }: AclPolicy): Promise<void> {
    const { host, raft, registry, log } = this.#deps
    const lastId = this.lastDnsPolicy()?.ID
    const isLost = (txn: ReadTxn, link: AclLink) =>
      (link.Name === DNS_POLICY_NAME || link.ID === lastId) && txn.get('acl-policies', fold(link.ID)) === undefined
    const isOwned = (token: AclToken) =>
      isNodeDnsToken(token) || (this.isPrimary && token.AccessorID === SHARED_DNS_ACCESSOR)
    const broken = await scanState(host, raft.store, (txn) =>
      collectRows(
        txn.prefix('acl-tokens', ''),
        (token) => (token.Policies ?? []).some((link) => isLost(txn, link)) && isOwned(token),
      ),
    )
    await inBatches(broken, (token) => {
      const others = raft.store.read((txn) => token.Policies!.filter((link) => link.ID !== ID && !isLost(txn, link)))
      const repaired = { ...token, Policies: [...others, { ID, Name }] }
      const Tokens = [{ ...repaired, Hash: tokenHash(repaired) }]
      return registry.propose({
        type: 'ACLTokenSet',
        body: { ...TOKEN_SET, CAS: true, AllowMissingLinks: true, Tokens },
      })
    })
    if (broken.length > 0) log.info('linked the DNS tokens to their new policy', { tokens: broken.length })
  }

  /** Replaces the ACL tokens of the node's name with those that its credential yields. */
  async createNodeTokens(claim: NodeClaim): Promise<void> {
    const grants: Record<NodeTokenKind, Partial<AclToken>> = {
      agent: { NodeIdentities: [{ NodeName: claim.Node, Datacenter: this.#deps.config.datacenter }] },
      dns: { Policies: linkTo(await this.ensureDnsPolicy()) },
    }
    await this.deleteNodeTokens(claim.Node)
    await this.#createMissing(
      NODE_TOKEN_KINDS.map((kind) => ({
        ...grants[kind],
        AccessorID: nodeTokenAccessor(kind, claim.Node),
        SecretID: nodeTokenSecret(kind, claim),
        Description: nodeTokenDescription(kind, claim.Node),
        Local: true,
      })),
    )
  }

  deleteNodeTokens(node: string): Promise<void> {
    return this.#delete(NODE_TOKEN_KINDS.map((kind) => nodeTokenAccessor(kind, node)))
  }

  /** See core/enrollment/shared-dns.ts. */
  ensureSharedDnsToken(policyId: string): Promise<void> {
    const Description = 'DNS token of enrolled nodes in other datacenters'
    const SecretID = uuid(this.#deps.host.random)
    return this.#createMissing([{ AccessorID: SHARED_DNS_ACCESSOR, SecretID, Description, Policies: linkTo(policyId) }])
  }

  /** There is one for each CA's key, so a rotation of the CA replaces it. Replication needs `acl:write` anyway. */
  ensureReplicationTokens({ Trust, CAKeys }: Pick<TrustWithKeys, 'Trust' | 'CAKeys'>): Promise<void> {
    const tokenOf = (key: string, root: string) => ({
      AccessorID: replicationAccessor(fingerprintOf(root)),
      SecretID: replicationSecret(key),
      Description: REPLICATION_TOKEN_DESCRIPTION,
      Policies: linkTo(MANAGEMENT_POLICY_ID),
    })
    return this.#createMissing(CAKeys.flatMap((key, at) => (key === '' ? [] : tokenOf(key, Trust.Roots[at]!))))
  }

  deleteReplicationTokens(roots: readonly string[]): Promise<void> {
    return this.#delete(roots.map((root) => replicationAccessor(fingerprintOf(root))))
  }

  async #createMissing(wanted: readonly (Partial<AclToken> & { AccessorID: string })[]): Promise<void> {
    const { host, registry } = this.#deps
    const Tokens = wanted
      .filter(({ AccessorID }) => this.token(AccessorID) === undefined)
      .map((fields) => ({ ...EMPTY_TOKEN, ...fields, CreateTime: timeOf(host.date()) }))
      .map((token) => ({ ...token, Hash: tokenHash(token) }))
    if (Tokens.length > 0) await registry.propose({ type: 'ACLTokenSet', body: { ...TOKEN_SET, Tokens } })
  }

  async #delete(accessors: readonly string[]): Promise<void> {
    const TokenIDs = accessors.filter((accessor) => this.token(accessor) !== undefined)
    if (TokenIDs.length > 0) await this.#deps.registry.propose({ type: 'ACLTokenDelete', body: { TokenIDs } })
  }
}
