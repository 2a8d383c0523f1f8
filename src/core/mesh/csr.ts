/** Authorizes the names in a CSR. Source: Consul's agent/consul/leader_connect_ca.go (AuthorizeAndSignCertificate). */
import { refused } from '../../model/errors.ts'
import type { Authorizer } from '../acl/authorizer.ts'
import { requirePermission } from '../acl/denied.ts'
import { type MeshId, meshIdText, parseMeshId } from './ids.ts'

/** A subject alternative name. */
export interface Name {
  type: 'dns' | 'ip' | 'url' | 'email'
  value: string
}

export type LeafId = Exclude<MeshId, { kind: 'authority' }>

/**
 * Returns the SPIFFE ID of a CSR. @throws ConsulError if the names are invalid or the token is not authorized for them
 */
export function authorizeCsr(names: readonly Name[], authorizer: Authorizer, datacenter: string): LeafId {
  const ids = names.filter(({ type }) => type === 'url')
  if (ids.length !== 1) throw refused(`CSR SAN contains an invalid number of URIs: ${ids.length}`, 'invalid-identity')
  if (names.some(({ type }) => type === 'email'))
    throw refused('CSR SAN does not allow specifying email addresses', 'invalid-identity')
  // Envoy also matches intentions against DNS names.
  if (names.some(({ type, value }) => type === 'dns' && value.startsWith('spiffe://'))) {
    throw refused('CSR SAN does not allow a SPIFFE ID as a DNS name', 'invalid-identity')
  }
  const id = parseMeshId(ids[0]!.value)
  switch (id.kind) {
    case 'service':
      requirePermission(authorizer, 'service', 'write', id.service)
      break
    case 'agent':
      requirePermission(authorizer, 'node', 'write', id.agent)
      return id
    case 'mesh-gateway':
      requirePermission(authorizer, 'mesh', 'write', '')
      break
    case 'server':
      requirePermission(authorizer, 'acl', 'write', '')
      break
    case 'authority':
      throw refused('SPIFFE ID in CSR must be a service, mesh-gateway, or agent ID', 'invalid-identity')
  }
  if (id.datacenter === datacenter) return id
  throw refused(
    `SPIFFE ID in CSR from a different datacenter: ${id.datacenter}, we are ${datacenter}`,
    'invalid-identity',
  )
}

/**
 * Returns the SANs for the certificate. Agents request their first certificate before they know the trust domain, so it
 * is filled in for them. The SPIFFE ID gets its canonical spelling, because Envoy matches intentions against its text.
 * @throws ConsulError for a foreign trust domain, or a name that is reserved for servers
 */
export function grantedNames(names: readonly Name[], id: LeafId, trustDomain: string): Name[] {
  if (id.kind !== 'agent' && id.host.toLowerCase() !== trustDomain) {
    throw refused(
      `SPIFFE ID in CSR from a different trust domain: ${id.host}, we are ${trustDomain}`,
      'invalid-identity',
    )
  }
  // Dialers send their secrets to any server with a certificate of this CA for the servers' peering name.
  const isForPeers = ({ type, value }: Name) =>
    type === 'dns' && value.toLowerCase().replace(/\.$/, '').endsWith(`.peering.${trustDomain}`)
  if (id.kind !== 'server' && names.some(isForPeers)) {
    throw refused(`CSR SAN allows a DNS name below peering.${trustDomain} only for a server`, 'invalid-identity')
  }
  const value = meshIdText({ ...id, host: trustDomain, ...(id.kind === 'service' && { partition: 'default' }) })
  return names.map((name) => (name.type === 'url' ? { type: 'url', value } : name))
}
