/**
 * Initializes ACLs on the primary datacenter's leader before it serves requests: the built-in policies, the anonymous
 * token and the configured initial management token. A secondary's leader records that it is one, and whether its
 * first copy of the tokens is still to come. Source: Consul's agent/consul/leader.go.
 */

import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import { uuid } from '../../../base/random.ts'
import type { WallMs } from '../../../base/text/units.ts'
import { uuidError } from '../../../base/uuid.ts'
import { BOOTSTRAP_INDEX_KEY } from '../../../core/store/acl/acl.ts'
import { tokenBySecret } from '../../../core/store/acl/acl-reads.ts'
import { exactKey, fold } from '../../../core/store/engine/tables.ts'
import type { Store } from '../../../core/store/store.ts'
import { systemMetadata } from '../../../core/store/system-metadata.ts'
import type { Host } from '../../../host/host.ts'
import { type AclToken, ANONYMOUS_TOKEN_ID, MANAGEMENT_POLICY_ID } from '../../../model/acl/acl.ts'
import { EMPTY_TOKEN } from '../../../model/acl/empty-token.ts'
import { policyHash, tokenHash } from '../../../model/acl/hash.ts'
import { BUILTIN_POLICIES, OLDER_MANAGEMENT_RULES } from '../../../model/acl/policies.ts'
import { ACL_SECONDARY, FIRST_TOKEN_COPY, SERVER_TOKEN } from '../../../model/cluster/system-metadata.ts'
import type { Command } from '../../../model/command.ts'
import { ConsulError } from '../../../model/errors.ts'
import { timeOf } from '../../../model/time.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import type { Replica } from '../../raft/replica.ts'
import type { Duty } from './leadership.ts'
import { upgradeLegacyTokens } from './legacy-tokens.ts'

export interface AclInitDeps {
  config: Pick<RuntimeConfig, 'acl' | 'datacenter' | 'primaryDatacenter'>
  host: Pick<Host, 'date' | 'random'>
  store: Store
  replica: Pick<Replica, 'propose'>
  /**
   * On an enrolled server, supplies the management token of a new cluster, so that no caller can bootstrap its ACLs.
   */
  foundCluster?: (() => Promise<string>) | undefined
  olderServer(): string | undefined
  /** Whether there are Consul servers that need the leader to create a server management token. */
  newerServer(): boolean
  /** Whether a server of the primary datacenter is a member of the WAN pool. */
  knowsPrimary(): boolean
  log: Log
}

export const INITIAL_TOKEN_DESCRIPTION = 'Initial Management Token'

const UNSTORED = { Hash: null, CreateIndex: 0, ModifyIndex: 0 }
const TOKEN_SET = { CAS: false, AllowMissingLinks: false, ProhibitUnprivileged: false, FromReplication: false }

export class AclInitDuty implements Duty {
  readonly #deps: AclInitDeps
  readonly #isAclPrimary: boolean
  #leading = false
  #hasServerChecker = false
  #queue: Promise<void> = Promise.resolve()
  #unsubscribe = () => {}

  constructor(deps: AclInitDeps) {
    const { acl, datacenter, primaryDatacenter } = deps.config
    this.#deps = deps
    this.#isAclPrimary = acl.enabled && datacenter === primaryDatacenter
  }

  /** Call whenever this server becomes leader. @throws ConsulError if a write fails */
  async prepare(): Promise<void> {
    const { config, host, store, replica, foundCluster, log } = this.#deps
    if (this.#isAclPrimary) {
      log.info('initializing acls')
      await this.#writePolicies()
      await this.#writeManagementToken(config.acl.initialManagement)
      if (foundCluster && !this.#isBootstrapped()) await this.#writeManagementToken(await foundCluster())
      await this.#writeAnonymousToken()
      await upgradeLegacyTokens({ random: host.random, store, replica, log })
    }
    if (!config.acl.enabled) return
    await this.#writeServerToken()
    await this.#markSecondary()
    await this.#markFirstTokenCopy()
  }

  /** Call when a server joins or leaves either pool: the rules to write depend on the oldest version. */
  recheck(): void {
    if (!this.#leading || !this.#deps.config.acl.enabled) return
    this.#queue = this.#queue.then(() => this.#adapt())
  }

  /** Call when a server runs external checks. */
  requireServerToken(): void {
    if (this.#hasServerChecker) return
    this.#hasServerChecker = true
    this.recheck()
  }

  start(): void {
    this.#leading = true
    this.#unsubscribe()
    if (!this.#deps.config.acl.enabled) return
    this.#unsubscribe = this.#deps.store.onChange(['peerings'], ({ changes }) => {
      if (changes.some(({ table, before }) => table === 'peerings' && before === undefined)) this.recheck()
    })
    // The primary may have joined since `prepare`.
    if (!this.#isAclPrimary) this.recheck()
  }

  stop(): void {
    this.#leading = false
    this.#unsubscribe()
  }

  async #write(command: Command, what: string): Promise<void> {
    const { result } = await this.#deps.replica.propose(command)
    if (result.kind === 'failed') throw new ConsulError('refused', `failed to create ${what}: ${result.message}`)
    this.#deps.log.info(`Created ACL ${what}`)
  }

  /**
   * Creates the built-in policies or updates their rules, keeping names and descriptions, which users may change.
   * Consul 1.8 servers need different rules for global-management.
   */
  async #writePolicies(): Promise<void> {
    const older = this.#deps.olderServer() !== undefined
    for (const builtin of BUILTIN_POLICIES) {
      const before = this.#deps.store.read((txn) => txn.get('acl-policies', fold(builtin.ID)))
      const Rules = older && builtin.ID === MANAGEMENT_POLICY_ID ? OLDER_MANAGEMENT_RULES : builtin.Rules
      if (before?.Rules === Rules) continue
      const { Name, Description } = before ?? builtin
      const policy = { ID: builtin.ID, Name, Description, Rules, Syntax: 0, Datacenters: null, ...UNSTORED }
      const Policies = [{ ...policy, Hash: policyHash(policy) }]
      await this.#write({ type: 'ACLPolicySet', body: { Policies } }, `'${Name}' policy`)
    }
  }

  #isBootstrapped(): boolean {
    return this.#deps.store.read((txn) => txn.tableIndex(BOOTSTRAP_INDEX_KEY)) !== 0
  }

  #exists(secret: string): boolean {
    return this.#deps.store.read((txn) => tokenBySecret(txn, secret)) !== undefined
  }

  async #writeManagementToken(secret: string): Promise<void> {
    if (secret === '' || this.#exists(secret)) return
    if (uuidError(secret) !== undefined) this.#deps.log.warn('Configuring a non-UUID management token is deprecated')
    const Token = newToken(this.#deps.host.date(), {
      AccessorID: uuid(this.#deps.host.random),
      SecretID: secret,
      Description: INITIAL_TOKEN_DESCRIPTION,
      Policies: [{ ID: MANAGEMENT_POLICY_ID, Name: '' }],
    })
    const command: Command = this.#isBootstrapped()
      ? { type: 'ACLTokenSet', body: { ...TOKEN_SET, Tokens: [Token] } }
      : { type: 'ACLBootstrap', body: { Token, ResetIndex: 0 } }
    await this.#write(command, 'token from configuration')
  }

  async #writeAnonymousToken(): Promise<void> {
    if (this.#exists('anonymous')) return
    const anonymous = { AccessorID: ANONYMOUS_TOKEN_ID, SecretID: 'anonymous', Description: 'Anonymous Token' }
    const Tokens = [newToken(this.#deps.host.date(), anonymous)]
    await this.#write({ type: 'ACLTokenSet', body: { ...TOKEN_SET, Tokens } }, 'anonymous token')
  }

  /**
   * Writes a new server management token. Consul servers need it, and their leaders replace it at each election.
   * Proconsul's followers need it only to get their certificate for peers, and to run external checks. It is never
   * written while a server older than 1.9 is present: that would crash on the command and on the row in a snapshot.
   */
  async #writeServerToken(): Promise<void> {
    const { host, store, olderServer, newerServer } = this.#deps
    const isNeeded = newerServer() || store.count('peerings') > 0 || this.#hasServerChecker
    if (olderServer() !== undefined || !isNeeded) return
    await this.#setMetadata(SERVER_TOKEN, uuid(host.random))
  }

  /**
   * Closes the ACL bootstrap in case this datacenter becomes the primary, even if it never replicates anything. It
   * waits for the primary, so that a new cluster can still correct a mistyped `primary_datacenter`.
   */
  async #markSecondary(): Promise<void> {
    const { config, store, olderServer, knowsPrimary } = this.#deps
    if (this.#isAclPrimary || store.read((txn) => systemMetadata(txn, ACL_SECONDARY)) !== undefined) return
    if (olderServer() !== undefined || !knowsPrimary()) return
    await this.#setMetadata(ACL_SECONDARY, config.primaryDatacenter)
  }

  /**
   * Has all servers ask the primary for the tokens that they lack, until the replication removes the mark. It stores
   * them in batches and after their policies, and a local token may precede them all.
   */
  async #markFirstTokenCopy(): Promise<void> {
    const { config, store, olderServer } = this.#deps
    if (this.#isAclPrimary || !config.acl.tokenReplication || olderServer() !== undefined) return
    if (store.read((txn) => txn.tableIndex('acl-tokens')) === 0) await this.#setMetadata(FIRST_TOKEN_COPY, 'true')
  }

  async #setMetadata(Key: string, Value: string): Promise<void> {
    const { config, replica } = this.#deps
    const Entry = { Key, Value, CreateIndex: 0, ModifyIndex: 0 }
    await replica.propose({ type: 'SystemMetadata', body: { Datacenter: config.datacenter, Op: 'upsert', Entry } })
  }

  async #adapt(): Promise<void> {
    const { store, log } = this.#deps
    try {
      if (this.#isAclPrimary) await this.#writePolicies()
      const serverToken = store.read((txn) => txn.get('system-metadata', exactKey(SERVER_TOKEN)))
      if (serverToken === undefined) await this.#writeServerToken()
      await this.#markSecondary()
    } catch (error) {
      log.error('failed to update the built-in ACL policies or the ACL metadata', { error: messageOf(error) })
    }
  }
}

function newToken(date: WallMs, fields: Partial<AclToken>): AclToken {
  const unhashed = { ...EMPTY_TOKEN, ...fields, CreateTime: timeOf(date) }
  return { ...unhashed, Hash: tokenHash(unhashed) }
}
