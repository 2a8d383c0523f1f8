/** Keeps what enrollment owns in the state complete, and repeats the revocations that a restore has undone. */
import type { Instant, Millis } from '../../base/text/units.ts'
import { endOf, isRemoved, wasRemoved } from '../../core/enrollment/ledger.ts'
import type { Change } from '../../core/store/engine/rows.ts'
import type { AclPolicy } from '../../model/acl/acl.ts'
import { DNS_POLICY_NAME } from '../../model/cluster/enrollment-rows.ts'
import { inBatches } from './registry.ts'
import type { EnrolledServer } from './server.ts'

/** Tools replace a policy by deleting it and creating another, which would fail if the first were back already. */
const REPLACEMENT_MS: Millis = 30_000

/** One for each time that this server leads. */
export class Repairs {
  readonly #server: EnrolledServer
  /** Whether something has happened that may need a repair. */
  isDue = true
  #hasRepeatedRevocations = false
  /** The policy that all DNS tokens are known to link. */
  #linkedPolicyId: string | undefined
  #policyMissingSince: Instant | undefined
  /** It may have been narrowed just before its deletion. */
  #deletedPolicy: AclPolicy | undefined

  constructor(server: EnrolledServer) {
    this.#server = server
  }

  onChange({ table, before, after }: Change): void {
    if (table === 'acl-policies' || (table === 'acl-tokens' && after === undefined)) this.isDue = true
    const deleted = table === 'acl-policies' && after === undefined ? (before as AclPolicy) : undefined
    if (deleted?.Name === DNS_POLICY_NAME) this.#deletedPolicy = deleted
  }

  async run(): Promise<void> {
    if (!this.isDue) return
    this.isDue = false
    try {
      await this.#server.registry.change({}, async () => {
        await repairGlobalTokens(this.#server)
        if (!this.#hasRepeatedRevocations) await this.#repeatRevocations()
        await this.#followRemovals()
        await this.#repairDnsPolicy()
      })
    } catch (error) {
      this.isDue = true
      throw error
    }
  }

  async #repeatRevocations(): Promise<void> {
    const { host, enrollment, registry, acls, clientKeys } = this.#server
    const { ledger } = enrollment.own
    await inBatches(
      registry.storedTokens().filter((token) => endOf(ledger, token) === 'revoked'),
      ({ ID }) => registry.deleteToken(ID),
    )
    const revived = await registry.nodes((each) => !isRemoved(each) && wasRemoved(ledger, each.CredentialHash))
    await inBatches(revived, async (record) => {
      await acls.deleteNodeTokens(record.Node)
      await registry.putNode({ ...record, RemovedAt: host.date() })
    })
    const outdated = await registry.nodes((each) => clientKeys.newest(each) !== each)
    await inBatches(outdated, (record) => registry.putNode(clientKeys.newest(record)))
    this.#hasRepeatedRevocations = true
  }

  /** Another datacenter may have removed a server of this one. */
  async #followRemovals(): Promise<void> {
    const { enrollment, registry, acls } = this.#server
    for (const record of enrollment.own.ledger.ServerRecords.filter(isRemoved)) {
      const stored = registry.storedNode(record.Node)
      if (stored?.CredentialHash !== record.CredentialHash || isRemoved(stored)) continue
      await acls.deleteNodeTokens(record.Node)
      await registry.putNode(record)
    }
  }

  async #repairDnsPolicy(): Promise<void> {
    const { host, acls, log } = this.#server
    const policy = acls.dnsPolicy()
    if (policy !== undefined) {
      this.#policyMissingSince = this.#deletedPolicy = undefined
      if (policy.ID !== this.#linkedPolicyId) await acls.relinkDnsTokens(policy)
      this.#linkedPolicyId = policy.ID
      return acls.rememberDnsPolicy(policy)
    }
    if (this.#deletedPolicy !== undefined) await acls.rememberDnsPolicy(this.#deletedPolicy)
    // Without its last rules, the default ones might be wider.
    if (!acls.isPrimary || acls.lastDnsPolicy() === undefined) return
    this.#policyMissingSince ??= host.now()
    this.isDue = true
    if (host.now() - this.#policyMissingSince < REPLACEMENT_MS) return
    await acls.ensureDnsPolicy()
    log.warn('created the deleted DNS policy again, with its last rules', { policy: DNS_POLICY_NAME })
  }
}

/** A single datacenter has none. For use inside `Registry.change`. */
export async function repairGlobalTokens({ config, pools, enrollment, registry, acls }: EnrolledServer): Promise<void> {
  if (!acls.isPrimary) return
  const hasEnrolledSecondary = registry.otherDatacenters().length > 0
  const isFederated =
    hasEnrolledSecondary || pools.wan?.serf.members().some(({ tags }) => tags.dc !== config.datacenter)
  await acls.deleteReplicationTokens(enrollment.own.current.Trust.FormerRoots)
  if (hasEnrolledSecondary) await acls.ensureReplicationTokens(enrollment.own.current)
  const policy = acls.dnsPolicy()
  if (isFederated && policy !== undefined) await acls.ensureSharedDnsToken(policy.ID)
}
