/** Reads what the order of a plan's writes depends on, if it can matter. */
import { randomUUID } from 'node:crypto'
import { type Cluster, readItems } from './cluster.ts'
import type { AclFacts } from './core/acl-guards.ts'
import type { Token } from './core/holders.ts'
import { ACL_KINDS, type Change, type Definition, type Fields, type Item, subjectOf } from './core/items.ts'
import { type IntentionDefault, intentionChanges, intentionsId } from './core/mesh-guards.ts'
import type { AccessFacts } from './core/order.ts'

export async function readAccessFacts(
  cluster: Cluster,
  changes: readonly Change[],
  stored: readonly Item[],
  tokens: readonly Token[],
): Promise<AccessFacts> {
  const concernsAcls = changes.length > 1 && changes.some((change) => ACL_KINDS.includes(subjectOf(change).kind))
  return {
    acl: concernsAcls ? await readAclFacts(cluster, stored, tokens) : undefined,
    intentionDefault: await readIntentionDefault(cluster, changes, stored),
  }
}

/** @param known lacks the rules of the policies outside the set */
async function readAclFacts(cluster: Cluster, known: readonly Item[], tokens: readonly Token[]): Promise<AclFacts> {
  const complete = known.filter((item) => (item.kind === 'policy' ? item.fields.Rules : ACL_KINDS.includes(item.kind)))
  const ids = new Set(complete.map(({ id }) => id))
  const policies = await readItems(cluster.consul, ['policy'], [], (id) => !ids.has(id))
  const stored = [...complete, ...policies.filter(({ id }) => !ids.has(id))]
  return {
    stored,
    tokens,
    caller: cluster.token?.AccessorID,
    defaultPolicy: cluster.defaultPolicy(),
    datacenters: await cluster.consul.catalog.datacenters(),
  }
}

/** No endpoint shows `default_intention_policy`, but the verdict for two services without intentions does. */
async function readIntentionDefault(
  cluster: Cluster,
  changes: readonly Change[],
  stored: readonly Item[],
): Promise<IntentionDefault> {
  const inferred = { allows: !cluster.hasAcls || cluster.defaultPolicy() === 'allow', isCertain: false }
  const wildcardId = intentionsId('*')
  const wildcard = stored.find(({ id }) => id === wildcardId)
  const sources = ((wildcard as Definition | undefined)?.fields.Sources ?? []) as Fields[]
  if (intentionChanges(changes).length === 0 || sources.some(({ Name, Peer }) => Name === '*' && !Peer)) return inferred
  return cluster.consul.intention.check(randomUUID(), randomUUID()).then(
    (allows) => ({ allows, isCertain: true }),
    () => inferred,
  )
}
