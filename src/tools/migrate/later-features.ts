/** Finds what a datacenter uses of Consul 1.17 and later, apart from config entries. */
import { type AgentMember, ApiError, type Consul } from '../../api/index.ts'
import { aclAuthMethod, aclRole, aclToken } from '../../model/acl/acl.ts'
import { gateProblem } from '../../model/cluster/feature-gates.ts'
import { filtersHealthAtServers, HEALTH_FILTER_ADVICE } from '../../model/cluster/later-clients.ts'
import type { Finding, Standing } from './finding.ts'

type Found = Omit<Finding, 'subject'>[]

const finding = (standing: Standing, says: string): Found => [{ standing, says }]

/** Every agent is named, since each must be replaced. */
export function laterClientAgents(members: readonly AgentMember[]): Found {
  const names = members.filter(({ Tags }) => filtersHealthAtServers(Tags ?? {})).map(({ Name }) => Name)
  return names.length === 0 ? [] : finding('differs', `${names.sort().join(', ')}: ${HEALTH_FILTER_ADVICE}`)
}

export async function featureGates(consul: Consul, members: readonly AgentMember[]): Promise<Found> {
  if (!members.some(({ Tags }) => Tags?.role === 'consul' && Number.parseInt(Tags.build ?? '', 10) >= 2)) return []
  const reply = await consul.operator.featureGates({ stale: true }).catch((error: unknown) => {
    if (error instanceof ApiError && error.status === 404) return undefined
    throw error
  })
  if (reply === undefined) return []
  const enabled = reply.value.filter(({ DesiredEnabled }) => DesiredEnabled)
  return [
    ...finding('differs', "Consul's leader may stall a Proconsul server when it stores them: migrate by a snapshot"),
    ...enabled.flatMap(({ Name }) =>
      gateProblem(Name, true) === undefined
        ? finding('differs', `${Name} is not migrated: enable it again with "consul operator feature set"`)
        : finding('missing', `${Name} is enabled`),
    ),
  ]
}

/** Fields of responses that are not stored, or that other findings cover. */
const NOT_STORED = new Set(['Legacy', 'Namespace', 'Partition', 'AuthMethodNamespace'])

type AclRows = Record<'tokens' | 'roles' | 'auth methods', readonly object[]>
const ACL_FIELDS = { tokens: aclToken.fields, roles: aclRole.fields, 'auth methods': aclAuthMethod.fields }
const LATER_ACL_FIELDS = {
  tokens: ['Name', 'TemplatedPolicies'],
  roles: ['TemplatedPolicies'],
  'auth methods': ['TokenNameFormat'],
}

export function laterAclFields(rows: AclRows): Found {
  return (Object.keys(rows) as (keyof AclRows)[]).flatMap((kind) => {
    const set = new Set(
      rows[kind].flatMap((row) => Object.entries(row).flatMap(([name, value]) => (value ? name : []))),
    )
    const unknown = [...set].filter((name) => !Object.hasOwn(ACL_FIELDS[kind], name) && !NOT_STORED.has(name))
    const later = LATER_ACL_FIELDS[kind].filter((name) => set.has(name))
    return [
      ...(later.length === 0 ? [] : finding('same', `later fields of ${kind}: ${later.join(', ')}`)),
      ...(unknown.length === 0 ? [] : finding('missing', `fields of ${kind}: ${unknown.join(', ')}`)),
    ]
  })
}

/** All virtual IPs come from one network, so one proxy shows it. */
export async function virtualIps(consul: Consul, proxy: string): Promise<Found> {
  const { value } = await consul.catalog.service(proxy, { stale: true })
  const address = value[0]?.ServiceTaggedAddresses?.['consul-virtual']?.Address ?? ''
  if (address === '' || /^2[45]\d\./.test(address)) return []
  const key = `connect.virtual_ip_cidr_v${address.includes(':') ? 6 : 4}`
  return finding('differs', `addresses such as ${address}: set ${key} on every server to keep them`)
}
