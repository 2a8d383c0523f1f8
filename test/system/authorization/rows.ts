/** The rows of a world as the management token sees them, each with the permission that writing it needs. */
import { fold } from '../../../src/core/store/engine/tables.ts'
import type { NodeService } from '../../../src/model/catalog/catalog.ts'
import { type HealthCheck, NO_DEFINITION } from '../../../src/model/catalog/health.ts'
import { LOCAL, SHARED } from '../../e2e/authorization/inputs.ts'
import type { World } from './fixture.ts'
import type { Rules } from './rules.ts'

export interface Row {
  text: string
  writable: boolean
  /** Documented cascades: deleting the row with this key may change or delete this one. */
  parent?: string
  /** Documented cascade: the token may write the node, and so deregister this row. */
  removable?: boolean
  /** Documented: the token may write the node, and so change what this text of an agent's check leaves out. */
  withoutResult?: string
}
export type Rows = Map<string, Row>

export const json = (value: unknown) =>
  JSON.stringify(value ?? null, (_, each: unknown) => (typeof each === 'bigint' ? Number(each) : each))

/**
 * The leader removes a node that was registered like a former server. If that happens between two of the reads, its
 * sessions would seem to have ended without it, so the reads are repeated.
 */
export async function rowsOf(world: World, rules: Pick<Rules, 'may'>): Promise<Rows> {
  const nodes = async () => json((await world.call('Catalog.ListNodes', {})).Nodes)
  for (;;) {
    const before = await nodes()
    const rows = await readRows(world, rules)
    if ((await nodes()) === before) return rows
  }
}

async function readRows(world: World, rules: Pick<Rules, 'may'>): Promise<Rows> {
  const rows: Rows = new Map()
  const add = (key: string, value: unknown, writable: boolean, extra?: Partial<Row>) =>
    rows.set(key, { text: json(value), writable, ...extra })
  const may = (resource: Parameters<Rules['may']>[0], name = '') => rules.may(resource, 'write', name)

  function addInstances(scope: string, node: string, services: NodeService[], checks: HealthCheck[]): void {
    // Only in the catalog may a node's token remove services. The agent's catalog rows mirror its local ones.
    const removable = node !== LOCAL && may('node', node)
    for (const service of services) {
      // Documented cascade: a terminating gateway's config entry sets the virtual IPs among its tagged addresses.
      const own =
        service.Kind === 'terminating-gateway' ? { ...service, TaggedAddresses: null, ModifyIndex: 0 } : service
      add(`${scope} service ${service.ID}`, own, may('service', service.Service), { removable })
    }
    for (const check of checks) {
      const service = services.find(({ ID }) => fold(ID) === fold(check.ServiceID))
      const owned = service === undefined ? may('node', node) : may('service', service.Service)
      const reserved = ['serfhealth', '_node_maintenance'].includes(fold(check.CheckID)) && !may('node', node)
      add(`${scope} check ${check.CheckID}`, check, owned && !reserved, {
        removable,
        ...(removable &&
          json(check.Definition) === json(NO_DEFINITION) && {
            withoutResult: json({ ...check, Status: '', Output: '', ModifyIndex: 0 }),
          }),
        ...(service && { parent: `${scope} service ${service.ID}` }),
      })
    }
  }

  const nodeNames = new Map<string, string>()
  for (const { Services, Checks, ...node } of (await world.call('Internal.NodeDump', {})).Dump ?? []) {
    nodeNames.set(fold(node.Node), node.Node)
    // The cluster creates the shared node, without an address, for any service's registration.
    const isAutomatic = world.isShared && node.Node === SHARED && node.Address === ''
    // The agent may write its own node at any time.
    if (node.Node !== LOCAL) add(`node ${fold(node.Node)}`, node, isAutomatic || may('node', node.Node))
    addInstances(`catalog ${fold(node.Node)}`, node.Node, Services ?? [], Checks ?? [])
  }
  const stored = (node: string) => nodeNames.get(fold(node)) ?? node
  const local = async <T>(path: string) => Object.values(await world.http<Record<string, T>>('GET', path))
  if (!world.isShared) addInstances('agent', LOCAL, await local('/v1/agent/services'), await local('/v1/agent/checks'))

  for (const row of (await world.call('Coordinate.ListNodes', {})).Coordinates ?? []) {
    if (row.Node !== LOCAL) add(`coordinate ${fold(row.Node)}`, row, may('node', stored(row.Node)))
  }
  for (const row of (await world.call('Session.List', {})).Sessions ?? []) {
    add(`session ${row.ID}`, row, may('session', stored(row.Node)), { parent: `node ${fold(row.Node)}` })
  }
  for (const row of (await world.call('KVS.List', { Key: '' })).Entries ?? []) {
    add(`key ${row.Key}`, row, may('key', row.Key), { parent: `session ${row.Session}` })
  }
  for (const row of (await world.call('PreparedQuery.List', {})).Queries ?? []) {
    add(`query ${row.ID}`, row, may('query', row.Name), { parent: `session ${row.Session}` })
  }
  for (const row of (await world.call('Intention.List', { Legacy: false })).Intentions ?? []) {
    add(`intention ${row.ID} ${row.SourceName} ${row.DestinationName}`, row, may('intention', row.DestinationName))
  }
  const Kinds = ['service-defaults', 'service-resolver', 'service-intentions', 'terminating-gateway']
  for (const row of (await world.call('ConfigEntry.ListAll', { Kinds })).Entries ?? []) {
    const resource =
      row.Kind === 'service-intentions' ? 'intention' : row.Kind.startsWith('service-') ? 'service' : 'mesh'
    add(`entry ${row.Kind} ${row.Name}`, row, may(resource, row.Name))
  }
  for (const row of await world.http<{ ID: string; Name: string }[]>('GET', '/v1/event/list')) {
    add(`event ${row.ID}`, row, may('event', row.Name))
  }

  add('tokens', (await world.call('ACL.TokenList', { IncludeGlobal: true, IncludeLocal: true })).Tokens, false)
  add('policies', (await world.call('ACL.PolicyList', {})).Policies, false)
  add('roles', (await world.call('ACL.RoleList', {})).Roles, false)
  add('auth methods', (await world.call('ACL.AuthMethodList', {})).AuthMethods, false)
  add('binding rules', (await world.call('ACL.BindingRuleList', {})).BindingRules, false)
  add('autopilot', await world.call('Operator.AutopilotGetConfiguration', {}), false)
  add('CA', await world.call('ConnectCA.ConfigurationGet', {}), false)
  const { States } = await world.call('FederationState.List', {})
  add('federation', States?.filter(({ Datacenter }) => Datacenter !== 'dc1') ?? [], false)
  return rows
}

export interface Change {
  key: string
  before: Row | undefined
  after: Row | undefined
}

export function changesOf(before: Rows, after: Rows): Change[] {
  return [...new Set([...before.keys(), ...after.keys()])]
    .map((key) => ({ key, before: before.get(key), after: after.get(key) }))
    .filter((change) => change.before?.text !== change.after?.text)
}

/** @param changes all changes of the same request; a deleted parent is checked as its own change */
export function isAuthorized({ before, after }: Change, changes: readonly Change[]): boolean {
  if (before?.writable !== false && after?.writable !== false) return true
  if (after === undefined && before?.removable) return true
  if (before?.withoutResult !== undefined && before.withoutResult === after?.withoutResult) return true
  return changes.some((other) => other.key === before?.parent && other.after === undefined)
}
