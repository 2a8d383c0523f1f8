/** Queries a running datacenter through one of its agents to find which Consul features are in use. */

import { type AgentMember, ApiError, type Consul } from '../../api/index.ts'
import { pushAll } from '../../base/data/lists.ts'
import { messageOf } from '../../base/message-of.ts'
import { errorOfResponse } from '../../cli/response-error.ts'
import { templatedLabel, templatedPolicy } from '../../model/acl/templates.ts'
import { checkConfigEntries } from './config-entries.ts'
import { type Finding, NEEDS_MESH_WRITE, type Standing } from './finding.ts'
import { featureGates, laterAclFields, laterClientAgents, virtualIps } from './later-features.ts'
import { crossedIntentions, registeredOverrides } from './mesh.ts'
import { unusableTemplates } from './queries.ts'

/** Range of Consul versions tested in a mixed datacenter with Proconsul. */
const TESTED_VERSIONS = { from: [1, 8], to: [1, 16] } as const
/** The latest version whose additions are implemented or reported. */
const KNOWN_VERSION = [2, 1] as const

type Check = (consul: Consul) => Promise<Omit<Finding, 'subject'>[]>

const finding = (standing: Standing, says: string) => [{ standing, says }]
const plural = (count: number, one: string, many = `${one}s`) => `${count} ${count === 1 ? one : many}`
const listed = (names: readonly string[]) =>
  names.length > LISTED_MAX
    ? `${names.slice(0, LISTED_MAX).join(', ')} and ${names.length - LISTED_MAX} more`
    : names.join(', ')
const LISTED_MAX = 5

/** The checks, in output order. */
const CHECKS: Readonly<Record<string, Check>> = {
  async versions(consul) {
    const members = await allMembers(consul)
    const builds = Map.groupBy(members, buildOf)
    return [...builds].toSorted().flatMap(([build, agents]) => {
      const who = `${build} (${plural(agents.length, 'agent')})`
      const version = build.split('.').map(Number)
      if (isOlder(version, TESTED_VERSIONS.from))
        return finding('missing', `${who}: migration from versions before 1.8 is untested`)
      if (isOlder(KNOWN_VERSION, version))
        return finding(
          'unseen',
          `${who}: newer than ${KNOWN_VERSION.join('.')}, so it may use features that this check does not know`,
        )
      if (isOlder(TESTED_VERSIONS.to, version))
        return finding('differs', `${who}: newer than 1.16, so the migration follows its documentation and is untested`)
      return finding('same', who)
    })
  },

  'client agents': async (consul) => laterClientAgents(await consul.agent.members()),

  'feature gates': async (consul) => featureGates(consul, await consul.agent.members()),

  async 'virtual IPs'(consul) {
    const versions = (await consul.agent.members()).map((member) => buildOf(member).split('.').map(Number))
    if (!versions.some((version) => isOlder([1, 21], version))) return []
    const proxy = (await consul.ui.services({ stale: true })).value.find(({ Kind }) => Kind === 'connect-proxy')
    return proxy === undefined ? [] : virtualIps(consul, proxy.Name)
  },

  async 'Consul Enterprise'(consul) {
    const members = await allMembers(consul)
    const enterprise = members.filter(({ Tags }) => /\+ent/.test(Tags?.build ?? '') || Tags?.ft_ns === '1')
    const segments = new Set(members.map(({ Tags }) => Tags?.segment).filter((name) => name))
    const partitions = new Set(members.map(({ Tags }) => Tags?.ap).filter((name) => name && name !== 'default'))
    return [
      ...(enterprise.length === 0
        ? finding('same', 'not in use')
        : finding(
            'missing',
            `${plural(enterprise.length, 'agent')}: namespaces, partitions and other Enterprise features`,
          )),
      ...(segments.size === 0 ? [] : finding('missing', `network segments: ${listed([...segments] as string[])}`)),
      ...(partitions.size === 0 ? [] : finding('missing', `admin partitions: ${listed([...partitions] as string[])}`)),
    ]
  },

  async 'cluster peering'(consul) {
    const peerings = await consul.peering.list().catch(ifUnsupported<[]>([]))
    return finding('same', peerings.length === 0 ? 'not in use' : plural(peerings.length, 'peering'))
  },

  async 'service mesh'(consul) {
    const { value: services } = await consul.ui.services({ stale: true })
    // Servers always register the `consul` service, so a token that cannot see it may be missing others too.
    if (!services.some(({ Name }) => Name === 'consul')) return finding('unseen', lacks('service:read'))
    const gateways = services.filter(({ Kind }) => Kind?.endsWith('-gateway'))
    const proxies = services.filter(({ Kind }) => Kind === 'connect-proxy')
    if (gateways.length === 0 && proxies.length === 0) return finding('same', 'no proxies and no gateways')
    const inUse = `${plural(proxies.length, 'proxy service')}, ${plural(gateways.length, 'gateway')}`
    // Consul 1.16 accepts no Envoy that is too old for Proconsul, but earlier versions do.
    const versions = (await allMembers(consul)).map((member) => buildOf(member).split('.').map(Number))
    return versions.some((version) => isOlder(version, [1, 16]))
      ? finding('differs', `${inUse}: an Envoy older than 1.23 must be upgraded when its agent is replaced`)
      : finding('same', inUse)
  },

  async intentions(consul) {
    const { value } = await consul.intention.list({ stale: true })
    return [...Map.groupBy(crossedIntentions(value), ({ action }) => action)].flatMap(([action, crossed]) => {
      const pairs = crossed.map(({ source, destination }) => `${source} => ${destination}`).join(', ')
      const [policy, consuls] = action === 'deny' ? ['allow', 'refuse'] : ['deny', 'admit']
      return finding(
        'differs',
        `${pairs}: the intention "* => destination" decides, whereas under default ${policy} Consul's Envoys ` +
          `${consuls} these callers by "source => *"; add an exact intention for each pair`,
      )
    })
  },

  async 'query templates'(consul) {
    const unusable = unusableTemplates((await consul.query.list({ stale: true })).value)
    if (unusable.length === 0) return []
    return finding(
      'missing',
      `${listed(unusable)}: invalid in Consul 1.16 or over Proconsul's limits, so lookups would fail`,
    )
  },

  'config entries': checkConfigEntries,

  async 'Envoy overrides'(consul) {
    const { value: services } = await consul.ui.services({ stale: true })
    const proxies = services.filter(({ Kind }) => Kind).map(({ Name }) => Name)
    const overrides = await registeredOverrides(consul, proxies)
    if (overrides.length === 0 || (await authMethods(consul)) === undefined) return []
    return finding('differs', `${overrides.join(', ')}: ${NEEDS_MESH_WRITE}`)
  },

  async 'certificate authority'(consul) {
    const { Provider } = await consul.connect.configuration({ stale: true })
    return Provider === 'aws-pca'
      ? finding('differs', 'the provider aws-pca: tested only against mocks of AWS; each server needs AWS credentials')
      : finding('same', Provider === '' ? 'not in use' : `the provider ${Provider}`)
  },

  async 'access control'(consul) {
    const methods = await authMethods(consul)
    if (methods === undefined) return finding('same', 'off')
    const unknown = methods.value.filter(({ Type }) => !['aws-iam', 'jwt', 'kubernetes', 'oidc'].includes(Type))
    const { value: tokens } = await consul.acl.tokens.list({ stale: true })
    const { value: roles } = await consul.acl.roles.list({ stale: true })
    const templated = [...tokens, ...roles]
      .flatMap((each) => each.TemplatedPolicies ?? [])
      .filter((use) => templatedPolicy(use) === undefined)
    const rules = tokens.filter((each) => 'Legacy' in each && each.Legacy === true)
    return [
      ...finding('same', `${plural(tokens.length, 'token')}, ${plural(roles.length, 'role')}`),
      ...laterAclFields({ tokens, roles, 'auth methods': methods.value }),
      ...(unknown.length === 0
        ? []
        : finding('missing', `auth methods: ${listed(unknown.map(({ Name, Type }) => `${Name} (${Type})`))}`)),
      ...(templated.length === 0
        ? []
        : finding('missing', `templated policies: ${listed([...new Set(templated.map(templatedLabel))])}`)),
      ...(rules.length === 0
        ? []
        : finding(
            'differs',
            `${plural(rules.length, 'token')} with legacy rules from before Consul 1.4: replace them first`,
          )),
    ]
  },
}

/** Runs all checks. One that fails is reported as `unseen` (could not be checked), with the reason. */
export async function checkDatacenter(consul: Consul): Promise<Finding[]> {
  const findings: Finding[] = []
  for (const [subject, check] of Object.entries(CHECKS)) {
    const found = await check(consul).catch((error: unknown) =>
      errorOfResponse(error)?.kind === 'mesh-disabled'
        ? finding('same', 'not in use')
        : finding('unseen', reasonOf(error)),
    )
    pushAll(
      findings,
      found.map((each) => ({ subject, ...each })),
    )
  }
  return findings
}

/**
 * The member list is ACL-filtered and always includes the queried agent, so an empty list means that the token lacks
 * permission.
 */
async function allMembers(consul: Consul): Promise<AgentMember[]> {
  const members = await consul.agent.members()
  if (members.length === 0) throw new Error(lacks('node:read'))
  return members
}

/** Undefined if ACLs are disabled. */
function authMethods(consul: Consul) {
  return consul.acl.authMethods.list().catch((error: unknown) => {
    if (errorOfResponse(error)?.code === 'acl-disabled') return undefined
    // A secondary datacenter without token replication can have none.
    if (errorOfResponse(error)?.kind === 'no-local-tokens') return { value: [] }
    throw error
  })
}

const lacks = (permission: string) => `the token lacks ${permission}: use a management token`

/** Versions before 1.11 do not name the missing permission. */
function reasonOf(error: unknown): string {
  if (!(error instanceof ApiError && error.status === 403 && errorOfResponse(error)?.code === 'permission-denied'))
    return messageOf(error)
  return lacks(/lacks permission '([^']+)'/.exec(error.body)?.[1] ?? 'the required permission')
}

/** "1.16.4+ent:1a2b3c" is version 1.16.4. */
function buildOf({ Tags }: AgentMember): string {
  return /^[\d.]+/.exec(Tags?.build ?? '')?.[0] ?? 'unknown'
}

function isOlder(
  [major = 0, minor = 0]: readonly number[],
  [otherMajor = 0, otherMinor = 0]: readonly number[],
): boolean {
  return major < otherMajor || (major === otherMajor && minor < otherMinor)
}

/** Treats an endpoint that is disabled, or missing as on older versions, as an empty result. */
function ifUnsupported<T>(none: T): (error: unknown) => T {
  return (error) => {
    const lacksRoute = error instanceof ApiError && error.status === 404
    if (lacksRoute || errorOfResponse(error)?.kind === 'peering-disabled') return none
    throw error
  }
}
