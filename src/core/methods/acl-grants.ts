/** What tokens and roles are given: links to policies and roles, and identities. Source: Consul's agent/consul/auth/token_writer.go. */
import { quoteGo } from '../../base/go-quote.ts'
import type { AclLink, AclNodeIdentity, AclServiceIdentity } from '../../model/acl.ts'
import { IDENTITY_NAME } from '../acl/names.ts'
import { policyNamed, roleNamed } from '../store/acl/acl-reads.ts'
import type { ReadTxn } from '../store/engine/rows.ts'
import { fold } from '../store/engine/tables.ts'
import { refused } from './refuse.ts'

const NAME_RULE = "Only lowercase alphanumeric characters, '-' and '_' are allowed"

const KINDS = {
  policy: { table: 'acl-policies', named: policyNamed },
  role: { table: 'acl-roles', named: roleNamed },
} as const

/**
 * Links by id alone, since names may change, and each once.
 * @throws ConsulError refused, when one leads nowhere
 */
export function settledLinks(
  txn: ReadTxn,
  kind: 'policy' | 'role',
  links: AclLink[] | null,
  owner: 'token' | 'role',
): AclLink[] | null {
  const { table, named } = KINDS[kind]
  const found = new Map<string, AclLink>()
  for (const { ID: id, Name } of links ?? []) {
    const row = id === '' ? named(txn, Name) : txn.get(table, fold(id))
    if (row === undefined && id === '') throw refused(`No such ACL ${kind} with name ${quoteGo(Name)}`)
    // Whether the ids of a role lead somewhere is checked when the role is stored.
    if (row === undefined && owner === 'token') throw refused(`No such ACL ${kind} with ID ${quoteGo(id)}`)
    const ID = row?.ID ?? id
    found.set(ID, { ID, Name: '' })
  }
  return found.size === 0 ? null : [...found.values()]
}

/** @param owner in messages; @param local a local token counts in its own datacenter alone */
export function settledServices(
  identities: AclServiceIdentity[] | null,
  owner: 'token' | 'role',
  local = false,
): AclServiceIdentity[] | null {
  const found = new Map<string, AclServiceIdentity>()
  for (const { ServiceName, Datacenters } of identities ?? []) {
    if (ServiceName === '') throw refused(`Service identity is missing the service name field on this ${owner}`)
    if (local && Datacenters !== null && Datacenters.length > 0) {
      throw refused(`Service identity ${quoteGo(ServiceName)} cannot specify a list of datacenters on a local token`)
    }
    if (!IDENTITY_NAME.test(ServiceName)) {
      throw refused(`Service identity ${quoteGo(ServiceName)} has an invalid name. ${NAME_RULE}`)
    }
    const places = [...(found.get(ServiceName)?.Datacenters ?? []), ...(Datacenters ?? [])]
    found.set(ServiceName, { ServiceName, Datacenters: places.length === 0 ? null : [...new Set(places)].sort() })
  }
  return found.size === 0 ? null : [...found.values()]
}

export function settledNodes(identities: AclNodeIdentity[] | null, owner: 'token' | 'role'): AclNodeIdentity[] | null {
  const found = new Map<string, AclNodeIdentity>()
  for (const identity of identities ?? []) {
    const { NodeName, Datacenter } = identity
    if (NodeName === '') throw refused(`Node identity is missing the node name field on this ${owner}`)
    if (Datacenter === '') throw refused(`Node identity is missing the datacenter field on this ${owner}`)
    if (!IDENTITY_NAME.test(NodeName)) throw refused(`Node identity has an invalid name. ${NAME_RULE}`)
    found.set(`${Datacenter}\0${NodeName}`, { NodeName, Datacenter })
  }
  return found.size === 0 ? null : [...found.values()]
}
