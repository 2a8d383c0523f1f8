/** Finds through the HTTP API what Consul would lose in place of a running agent. */
import { ApiError, type Consul } from '../../../api/index.ts'
import { messageOf } from '../../../base/message-of.ts'
import { errorOfResponse } from '../../../cli/response-error.ts'
import { MANAGEMENT_POLICY_ID } from '../../../model/acl/acl.ts'
import { READ_ONLY_POLICY_ID } from '../../../model/acl/policies.ts'
import { CONFIG_KINDS, type ConfigEntry } from '../../../model/config-entries/config-entry.ts'
import { errorFromText } from '../../../model/errors.ts'
import { type Finding, TESTED_CONSUL, unseen } from './finding.ts'
import { scanSnapshot } from './state.ts'
import { Uses } from './uses.ts'

export const STORED_DATA = "the cluster's data"
export const PROXY_ENTRIES = "the config entries of this agent's proxies"
const REGISTRATIONS = "this agent's services"
const NEEDS_MANAGEMENT = 'pass a management token'

export function reasonOf(error: unknown): string {
  const text = error instanceof ApiError ? error.body.trim() : messageOf(error)
  return errorFromText(text).code === 'permission-denied' ? `${text}: ${NEEDS_MANAGEMENT}` : messageOf(error)
}

/** @returns also whether the agent is a client agent, which does not have the cluster's data */
export async function checkAgent(
  consul: Consul,
  signal: AbortSignal,
): Promise<{ findings: Finding[]; isClient: boolean; isServer?: boolean }> {
  const uses = new Uses(TESTED_CONSUL)
  const failures: Finding[] = []
  const check = <T>(subject: string, result: Promise<T>) =>
    result.catch((error: unknown) => void failures.push(unseen(subject, reasonOf(error))))
  const role = await check(`${REGISTRATIONS} and ${STORED_DATA}`, roleOf(consul, signal))
  if (role === undefined) return { findings: failures, isClient: false }
  const isClient = role === 'client'
  const hasProxies = await check(REGISTRATIONS, addServices(consul, uses, isClient, signal))
  await check("this agent's DNS token", addDnsToken(consul, uses, signal))
  if (!isClient) {
    // A stale read needs no leader, and is not forwarded to a Consul server, which has dropped what it lacks.
    const saved = consul.snapshot.save({ stale: true, signal })
    await check(
      STORED_DATA,
      saved.then(({ archive }) => scanSnapshot(archive, uses, signal)),
    )
  } else if (hasProxies) await check(PROXY_ENTRIES, addProxyEntries(consul, uses, signal))
  return { findings: [...uses.findings(), ...failures], isClient, isServer: !isClient }
}

async function roleOf(consul: Consul, signal: AbortSignal): Promise<'server' | 'client'> {
  const { Config, Stats } = await consul.agent.self({ signal })
  if ((Stats?.build as { proconsul?: string } | undefined)?.proconsul === undefined)
    throw new Error('the agent runs Consul: pass the address of one that runs Proconsul')
  return Config?.Server ? 'server' : 'client'
}

/** @returns whether one of the services is a proxy or a gateway */
async function addServices(consul: Consul, uses: Uses, withPorts: boolean, signal: AbortSignal): Promise<boolean> {
  const services = Object.values(await consul.agent.services({ signal }))
  for (const { ID, Ports } of services) if (withPorts && Ports?.length) uses.addFeature('service-ports', ID)
  for (const { ServiceID, Tag } of await consul.agent.conditionalTags({ signal }))
    uses.addConditionalTag(ServiceID, Tag)
  await requireAllVisible(consul, signal)
  return services.some(({ Kind }) => Kind)
}

async function addDnsToken(consul: Consul, uses: Uses, signal: AbortSignal): Promise<void> {
  // This name needs no server.
  const { Agent } = await consul.agent.explainDns('7f000001.addr', { relative: true, signal })
  if (Agent.Token === 'dns') uses.addDnsToken()
}

/** For a client agent that configures proxies. */
export async function addProxyEntries(consul: Consul, uses: Uses, signal: AbortSignal): Promise<void> {
  for (const kind of CONFIG_KINDS) {
    const listed = await consul.config.list(kind, { stale: true, signal }).catch((error: unknown) => {
      if (errorOfResponse(error)?.kind === 'unknown-config-kind') return undefined
      throw error
    })
    for (const entry of listed?.value ?? []) uses.addEntry({ ...entry, Kind: kind } as unknown as ConfigEntry, false)
  }
  await requireAllVisible(consul, signal)
}

const READ_ALL_POLICIES = [MANAGEMENT_POLICY_ID, READ_ONLY_POLICY_ID]

/** Lists omit what the token may not read, and without a token they do not say so. */
async function requireAllVisible(consul: Consul, signal: AbortSignal): Promise<void> {
  const seesAll = await readsAll(consul, signal).catch((error: unknown) => {
    if (errorOfResponse(error)?.code === 'acl-disabled') return true
    if (error instanceof ApiError && error.status === 403) return false
    throw error
  })
  if (!seesAll) throw new Error(`ACLs may hide some of them: ${NEEDS_MANAGEMENT}`)
}

async function readsAll({ acl }: Consul, signal: AbortSignal): Promise<boolean> {
  const options = { stale: true, signal }
  const isReadAll = ({ ID = '' }: { ID?: string }) => READ_ALL_POLICIES.includes(ID)
  const { AccessorID, Policies, Roles } = await acl.tokens.self(options)
  if (Policies?.some(isReadAll)) return true
  if (!Roles?.length) return false
  return (await acl.tokens.readExpanded(AccessorID, options)).ExpandedPolicies?.some(isReadAll) ?? false
}
