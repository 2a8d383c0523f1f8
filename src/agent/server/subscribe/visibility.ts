/** Which instances of a subject a token may read. */
import type { Authorizer } from '../../../core/acl/authorizer.ts'
import { readScope, readsSame } from '../../../core/acl/read-scope.ts'
import { importedAuthorizer } from '../../../core/methods/catalog/imported.ts'
import type { HealthSubject } from '../../../core/store/catalog/health-updates.ts'

export interface Visibility {
  /** Undefined if every instance is visible. */
  allows?: (node: string, service: string) => boolean
  /** If set, no instance of another node is visible. */
  nodes?: readonly string[]
}

const EVERYTHING: Visibility = {}
const NOTHING: Visibility = { allows: () => false, nodes: [] }

export function visibilityOf(authorizer: Authorizer, { peer }: HealthSubject): Visibility {
  if (peer) return mayReadImported(authorizer) ? EVERYTHING : NOTHING
  const nodes = readScope(authorizer, 'node')
  if (nodes.kind === 'all' && readScope(authorizer, 'service').kind === 'all') return EVERYTHING
  const allows = (node: string, service: string) =>
    authorizer.allowed('node', 'read', node) && authorizer.allowed('service', 'read', service)
  return nodes.kind === 'listed' ? { allows, nodes: nodes.names } : { allows }
}

/** The instances that exactly one of the two shows. */
export function differenceOf(one: Visibility, other: Visibility): Visibility {
  const allows = (node: string, service: string) =>
    (one.allows?.(node, service) ?? true) !== (other.allows?.(node, service) ?? true)
  return one.nodes && other.nodes ? { allows, nodes: [...new Set([...one.nodes, ...other.nodes])] } : { allows }
}

/** True only if the two see the same instances, now and later. */
export function seesSame(one: Authorizer, other: Authorizer, { peer }: HealthSubject): boolean {
  if (peer) return mayReadImported(one) === mayReadImported(other)
  return readsSame(one, other, 'node') && readsSame(one, other, 'service')
}

/** Whether every instance is visible under any default policy, which a restart may have changed. */
export function seesAllByRules(authorizer: Authorizer): boolean {
  return [readScope(authorizer, 'node'), readScope(authorizer, 'service')].every(
    (scope) => scope.kind === 'all' && scope.byRules,
  )
}

/** Imported instances are visible all or none. */
function mayReadImported(authorizer: Authorizer): boolean {
  const imported = importedAuthorizer(authorizer)
  return imported.allowed('node', 'read', '') && imported.allowed('service', 'read', '')
}
