/** Reads a cluster's objects. What ACLs hide would look absent, so they may hide nothing that a set names. */

import type { AclToken } from '../../api/endpoints/acl-types.ts'
import { ApiError, type Consul } from '../../api/index.ts'
import type { KVPair } from '../../api/kv/kv.ts'
import type { Transport } from '../../api/transport/client.ts'
import { withDeadline } from '../../api/transport/timeouts.ts'
import { pushAll } from '../../base/data/lists.ts'
import { messageOf } from '../../base/message-of.ts'
import { mapRequests } from '../../base/requests.ts'
import type { Millis } from '../../base/text/units.ts'
import { agentClient } from '../../cli/client.ts'
import type { Io } from '../../cli/command.ts'
import type { HttpFlagValues } from '../../cli/http-flags.ts'
import { makeObserver } from '../../cli/observer.ts'
import { errorOfResponse } from '../../cli/response-error.ts'
import { type AgentSelf, Throttle, throttled } from '../../cli/throttle.ts'
import { ANONYMOUS_TOKEN_ID } from '../../model/acl/acl.ts'
import { CONFIG_KINDS } from '../../model/config-entries/config-entry.ts'
import { INVENTORY_PREFIX, setPrefix } from '../../model/kv/inventory.ts'
import { storedDefinition } from './core/definitions.ts'
import type { Desired } from './core/desired.ts'
import { decodeInventories, NO_INVENTORY, secretPrefixesOf } from './core/inventory.ts'
import {
  ACL_KINDS,
  type DeclarationKind,
  type Definition,
  type DefinitionKind,
  type Item,
  idOf,
  isDeclarationKind,
  type Key,
  type Kind,
  kindOfId,
} from './core/items.ts'
import type { Live } from './core/plan.ts'
import { Refusal } from './core/problems.ts'
import { missingToSee, otherPrimary, readDeclaration, readSites, type Sites } from './declarations.ts'

export interface Cluster {
  /** For reads. It stays below the agent's limits, and throws `HiddenPart` for a list that ACLs have filtered. */
  consul: Consul
  /** The same, but it returns such a list. */
  lenient: Consul
  /** Opens a connection for each request, so that no write fails because the agent is just closing an idle one. */
  unpooled: Consul
  /** Without `agent:read` there are none, and the defaults are assumed. */
  settings: AgentSelf
  /** The caller's; undefined if ACLs are disabled or there is none. */
  token: AclToken | undefined
  hasAcls: boolean
  /** The one that the command names; "" for the agent's own. */
  datacenter: string
  /** Of ACLs. */
  defaultPolicy(): 'allow' | 'deny'
}

const CONSISTENT = { consistent: true }
const PRIMARY_MS = 5000

export class HiddenPart extends Refusal {}

/** @throws Refusal, or the error of the first request */
export async function openCluster(
  io: Io,
  flags: HttpFlagValues,
  timeoutMs: Millis,
  warn: (text: string) => void,
): Promise<Cluster> {
  let deniesByDefault = false
  const observer = makeObserver(io)
  const observed = (transport: Transport): Transport => {
    const send = observer.intercept(transport)
    return async (request) => {
      const { host } = new URL(request.url)
      const response = await withDeadline((signal) => send({ ...request, signal }), timeoutMs, host, undefined)
      deniesByDefault ||= response.header('X-Consul-Default-ACL-Policy') === 'deny'
      return response
    }
  }
  const intercept = (transport: Transport) => refusingFiltered(observed(transport))
  const throttle = new Throttle()
  const reader = (wrap: typeof intercept) =>
    agentClient(flags, io, { keepAlive: true, intercept: (each) => throttled(throttle, wrap(each)) })
  const consul = reader(intercept)
  const settings = await consul.agent.self().catch((error: unknown) => {
    if (!(error instanceof ApiError)) throw error
    return {}
  })
  throttle.respect(settings)
  const defaultPolicy: Cluster['defaultPolicy'] = () => (deniesByDefault ? 'deny' : 'allow')
  const unpooled = agentClient(flags, { ...io, err: () => {} }, { intercept })
  const clients = {
    consul,
    lenient: reader(observed),
    unpooled,
    settings,
    defaultPolicy,
    datacenter: flags.datacenter ?? '',
  }
  let token: AclToken | undefined
  try {
    token = await consul.acl.tokens.self()
  } catch (error) {
    if (error instanceof ApiError && error.status === 401) return { ...clients, token, hasAcls: false }
    // Consul responds to an anonymous caller as to an unknown token. Only the latter fails on any other read too.
    if (!isMissing(error)) throw error
    await consul.kv.keys(INVENTORY_PREFIX).catch((cause) => {
      if (errorOfResponse(cause)?.code === 'acl-not-found')
        throw new Refusal('this cluster does not have the token (ACL not found). Check the token and the address')
      if (!deniesByDefault) throw cause
    })
  }
  if (token !== undefined && token.AccessorID !== ANONYMOUS_TOKEN_ID) return { ...clients, token, hasAcls: true }
  const reason = 'without a token, the agent does not tell whether ACLs have hidden anything'
  if (deniesByDefault) throw new Refusal(`${reason}. Set CONSUL_HTTP_TOKEN or CONSUL_HTTP_TOKEN_FILE`)
  warn(reason)
  return { ...clients, token: undefined, hasAcls: true }
}

function refusingFiltered(transport: Transport): Transport {
  return async (request) => {
    const response = await transport(request)
    if (response.header('X-Consul-Results-Filtered-By-ACLs') !== 'true') return response
    const { pathname } = new URL(request.url)
    throw new HiddenPart(
      `ACLs hide a part of ${pathname}, which would look absent. The token needs ${rulesFor(pathname)}`,
    )
  }
}

function rulesFor(path: string): string {
  if (path.startsWith('/v1/acl/')) return 'acl = "read"'
  if (path.startsWith('/v1/kv/')) return 'to read every key under that prefix'
  if (path === '/v1/query') return 'query_prefix "" { policy = "read" }'
  return 'mesh = "read" and service_prefix "" { policy = "read" intentions = "read" }'
}

function isMissing(error: unknown): boolean {
  if (!(error instanceof ApiError)) return false
  return error.status === 404 || (error.status === 403 && /not found|does not exist/.test(error.body))
}

function unlessMissing(error: unknown): undefined {
  if (!isMissing(error)) throw error
}

const isDenied = (error: unknown) => error instanceof HiddenPart || (error instanceof ApiError && error.status === 403)

/** Reads the inventories that the token may read, as a team may only its own. They must include that of `set`. */
export async function readInventories({ consul, lenient }: Cluster, set: string): Promise<Omit<Live, 'items'>> {
  try {
    return { inventories: decodeInventories(await readKeys(consul, INVENTORY_PREFIX), set) }
  } catch (error) {
    if (!isDenied(error)) throw error
  }
  const own = await readKeys(consul, setPrefix(set))
  const readable = await readKeys(lenient, INVENTORY_PREFIX).catch((error: unknown) => {
    // With `acl.enable_key_list_policy`, the list itself is refused.
    if (isDenied(error)) return own
    throw error
  })
  return { inventories: decodeInventories(readable, set), hidesSets: true }
}

/**
 * A copy brings its marks into this datacenter's inventories, so these add only what was marked since it last followed.
 * A secondary must also work while its primary is lost.
 */
export async function readPrimarySecrets(
  cluster: Cluster,
  kinds: readonly Kind[],
): Promise<{ secrets: string[]; failure?: string }> {
  if (!kinds.includes('key')) return { secrets: [] }
  try {
    const datacenter = await otherPrimary(cluster)
    if (datacenter === undefined) return { secrets: [] }
    const { value } = await cluster.lenient.kv.list(INVENTORY_PREFIX, { datacenter, timeoutMs: PRIMARY_MS })
    const secrets = secretPrefixesOf(decodeInventories(value.map(keyOf), ''))
    // The primary takes such a token for the anonymous one, and does not say what it has left out.
    return { secrets, ...(cluster.token?.Local && { failure: 'the token is local' }) }
  } catch (error) {
    return { secrets: [], failure: messageOf(error) }
  }
}

/** Reads the inventories, and then everything that the set's files or its inventory name. */
export async function readLive(
  cluster: Cluster,
  { manifest, items }: Desired,
): Promise<Live & Pick<Sites, 'unsupported'>> {
  const recorded = await readInventories(cluster, manifest.name)
  const own = recorded.inventories.get(manifest.name) ?? NO_INVENTORY
  const ids = new Set([...items.keys(), ...own.members, ...own.claims.keys()])
  const used = new Set([...ids].map(kindOfId))
  // ACL objects refer to each other.
  const kinds = new Set([...used].flatMap((kind) => (ACL_KINDS.includes(kind) ? ACL_KINDS : kind)))
  const prefixes = [...manifest.prefixes, ...own.prefixes]
  const stored = await readItems(cluster.consul, [...kinds.difference(OWNED_BY_NAME)], prefixes, (id) => ids.has(id))
  for (const kind of OWNED_BY_NAME.intersection(kinds)) pushAll(stored, await readVisible(cluster, kind, ids))
  const { declarations, ...sites } = await readSites(cluster, [...kinds])
  const found = new Map([...stored, ...declarations].map((item) => [item.id, item]))
  await mapRequests(
    [...ids].filter((id) => isDeclarationKind(kindOfId(id)) && !found.has(id)),
    async (id) => {
      const kind = kindOfId(id) as DeclarationKind
      if (!cluster.hasAcls || sites.unsupported.has(kind)) return
      const name = items.get(id)?.name ?? id.slice(idOf(kind, '').length)
      const needed = await missingToSee(cluster.consul, kind, name)
      if (needed) throw new Refusal(`ACLs may hide ${kind} ${name}, which would look absent. The token needs ${needed}`)
    },
  )
  const { secrets } = await readPrimarySecrets(cluster, [...kinds])
  return { ...recorded, ...sites, items: found, primarySecrets: secrets }
}

/** The kinds of which teams have some objects each. */
const OWNED_BY_NAME = new Set(['config', 'query'] as const)

/** @throws Refusal if ACLs may hide one of `ids` */
async function readVisible({ consul, lenient }: Cluster, kind: 'config' | 'query', ids: ReadonlySet<string>) {
  try {
    return await readDefinitions(consul, kind, () => true)
  } catch (hidden) {
    if (!(hidden instanceof HiddenPart)) throw hidden
    const visible = await readDefinitions(lenient, kind, () => true)
    const unseen = [...ids.difference(new Set(visible.map(({ id }) => id)))].filter((id) => kindOfId(id) === kind)
    const readable = await mapRequests(unseen, (id) => mayRead(consul, kind, id.slice(idOf(kind, '').length)))
    if (readable.includes(false)) throw hidden
    return visible
  }
}

/** Each kind of config entry has its own rule, which a read of the entry applies even if it is absent. */
async function mayRead({ acl, config }: Consul, kind: 'config' | 'query', name: string): Promise<boolean> {
  if (kind === 'query') return (await acl.authorize([{ Resource: kind, Access: 'read', Segment: name }]))[0]!.Allow
  const at = name.indexOf('/')
  return config.get(name.slice(0, at), name.slice(at + 1), CONSISTENT).then(
    () => true,
    (error: unknown) => (isDenied(error) ? false : (unlessMissing(error) ?? true)),
  )
}

/**
 * Leaves the declarations to `readSites`.
 * @param isWanted the rules of a policy take a request of their own, and are left out for the other policies
 */
export async function readItems(
  consul: Consul,
  kinds: readonly Kind[],
  prefixes: readonly string[],
  isWanted: (id: string) => boolean,
): Promise<Item[]> {
  const items: Item[] = []
  for (const kind of kinds) {
    if (kind !== 'key' && !isDeclarationKind(kind)) pushAll(items, await readDefinitions(consul, kind, isWanted))
  }
  const isInside = (prefix: string) => prefixes.some((other) => other !== prefix && prefix.startsWith(other))
  const trees = kinds.includes('key') ? [...new Set(prefixes)].filter((prefix) => !isInside(prefix)) : []
  const keys = (await mapRequests(trees, (prefix) => readKeys(consul, prefix))).flat()
  return items.concat(keys.filter(({ name }) => !name.startsWith(INVENTORY_PREFIX)))
}

async function readKeys(consul: Consul, prefix: string): Promise<Key[]> {
  const keys = (await consul.kv.list(prefix, CONSISTENT)).value.map(keyOf)
  // JSON has replacement characters for bytes that are not UTF-8, so the listed name may not be the key's.
  const doubtful = keys.filter(({ name }) => name.includes('\ufffd'))
  await mapRequests(doubtful, async ({ name, stored }) => {
    const { value } = await consul.kv.get(name, CONSISTENT)
    if (value?.ModifyIndex !== stored!.index) stored!.protection = 'has a name that is not valid UTF-8'
  })
  return keys
}

function keyOf({ Key: name, Value: value, Flags: flags, ModifyIndex, CreateIndex, Session, ExpiresAt }: KVPair): Key {
  const protection = Session ? 'is locked by a session' : ExpiresAt && 'expires'
  const stored = { index: ModifyIndex, createIndex: CreateIndex, uuid: '', protection }
  return { kind: 'key', id: idOf('key', name), name, value, flags, stored }
}

type ListedKind = Exclude<DefinitionKind, DeclarationKind>

async function readDefinitions(consul: Consul, kind: ListedKind, isWanted: (id: string) => boolean) {
  const definitions = new Map<string, Definition>()
  for (const response of await listOf(consul, kind, isWanted)) {
    if (response === undefined) continue
    const definition = storedDefinition(kind, response)
    // Deleting or narrowing one of two equal rules would leave the other to grant the same.
    if (kind === 'binding-rule' && definitions.has(definition.id)) definition.stored!.protection = 'exists twice'
    definitions.set(definition.id, definition)
  }
  return [...definitions.values()]
}

/** @returns undefined in place of an object that was deleted after it was listed */
async function listOf(consul: Consul, kind: ListedKind, isWanted: (id: string) => boolean) {
  const { acl, config, query } = consul
  switch (kind) {
    case 'policy':
      return mapRequests((await acl.policies.list(CONSISTENT)).value, async (listed) =>
        isWanted(idOf(kind, listed.Name)) ? acl.policies.read(listed.ID, CONSISTENT).catch(unlessMissing) : listed,
      )
    case 'role':
      return (await acl.roles.list(CONSISTENT)).value
    case 'auth-method':
      return mapRequests((await acl.authMethods.list(CONSISTENT)).value, ({ Name }) =>
        acl.authMethods.read(Name, CONSISTENT).catch(unlessMissing),
      )
    case 'binding-rule':
      return (await acl.bindingRules.list(CONSISTENT)).value
    case 'query':
      // Only its session and ID identify a query without a name, unless it is the template that matches every name.
      return (await query.list(CONSISTENT)).value.filter(({ Name, Template }) => Name || Template?.Type)
    case 'config': {
      const kinds = CONFIG_KINDS.filter((each) => each !== 'bound-api-gateway')
      const lists = await mapRequests(kinds, async (Kind) => {
        const listed = await config.list(Kind, CONSISTENT).catch((error) => {
          if (errorOfResponse(error)?.kind !== 'unknown-config-kind') throw error
        })
        return (listed?.value ?? []).map((entry) => ({ ...entry, Kind }))
      })
      return lists.flat()
    }
  }
}

/** Reads the current version of one definition. */
export async function readDefinition(consul: Consul, item: Definition): Promise<Definition | undefined> {
  const { kind, name, fields, stored } = item
  const found = (response: object) => storedDefinition(kind, response)
  switch (kind) {
    case 'policy':
      return consul.acl.policies.readByName(name, CONSISTENT).then(found, unlessMissing)
    case 'role':
      return consul.acl.roles.readByName(name, CONSISTENT).then(found, unlessMissing)
    case 'auth-method':
      return consul.acl.authMethods.read(name, CONSISTENT).then(found, unlessMissing)
    case 'config': {
      const reply = await consul.config.get(String(fields.Kind), entryName(item), CONSISTENT).catch(unlessMissing)
      return reply && found({ ...reply.value, Kind: fields.Kind })
    }
    case 'failover':
    case 'replicated-prefix':
      return readDeclaration(consul, item)
    case 'query':
      // The servers refuse to create a second query of one name.
      return stored && consul.query.get(stored.uuid, CONSISTENT).then((query) => (query ? found(query) : undefined))
    case 'binding-rule': {
      if (stored) return consul.acl.bindingRules.read(stored.uuid, CONSISTENT).then(found, unlessMissing)
      const { value } = await consul.acl.bindingRules.list({ ...CONSISTENT, authMethod: String(fields.AuthMethod) })
      const similar = value.filter(({ BindName }) => BindName === fields.BindName)
      return similar.map(found).find(({ id }) => id === item.id)
    }
  }
}

export const entryName = ({ name }: Definition) => name.slice(name.indexOf('/') + 1)
