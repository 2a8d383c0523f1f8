/** Who may see which token has made a change, and from where. The history and the list of drains must agree on it. */
import { ANONYMOUS_TOKEN_ID } from '../../model/acl/acl.ts'
import type { Authorizer } from './authorizer.ts'

export function maySeeCallers(authorizer: Authorizer): boolean {
  return authorizer.allowed('acl', 'read', '') || authorizer.allowed('operator', 'read', '')
}

/**
 * Whether a token may see who has logged in to change a key, service or node. That is personal data, so reading the
 * subject does not suffice, nor does a default policy that allows everything to anybody.
 */
export function maySeeIdentity(authorizer: Authorizer, resource: 'key' | 'service' | 'node', name: string): boolean {
  if (authorizer.accessor === ANONYMOUS_TOKEN_ID) return authorizer.allowed('acl', 'read', '')
  return authorizer.allowed(resource, 'write', name) || maySeeCallers(authorizer)
}

/** The same for an event or a drain, which is about a service if it names one. */
export function maySeeCatalogIdentity(authorizer: Authorizer, about: { Node: string; ServiceName: string }): boolean {
  return maySeeIdentity(authorizer, about.ServiceName === '' ? 'node' : 'service', about.ServiceName || about.Node)
}
