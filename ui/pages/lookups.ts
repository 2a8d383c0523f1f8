/** The lookups of what refers to a config entry, a peering, a prepared query or a session, for their confirmations. */
import {
  type ConfigEntry,
  type Consul,
  type HealthCheck,
  type PreparedQuery,
  UnsupportedFeatureError,
} from '../../src/api/index.ts'
import { isProxy } from '../../src/api/overview/failures.ts'
import { type Affected, defineTexts, type Lookup, readFirst, unread } from '../components/kit/index.ts'
import { linkTo } from '../router.ts'
import { nodeLink, serviceLink } from './catalog/links.ts'
import { type EntryId, idOfEntry } from './config/kinds.ts'
import { contentsOf, REFERRERS, type Reference, refersTo, servedBy } from './config/references.ts'
import { linkToEntry } from './kv-links.ts'
import { losesQuery } from './queries/resolve.ts'

/** No index leads from a session to its keys, so they are searched for, in this much of the store. */
const SCAN_KEYS_MAX = 10_000
const SCAN_PAGE_KEYS = 1000
const SCAN_BYTES_MAX = 16 * 2 ** 20

const useTexts = defineTexts({
  en: {
    entries: 'config entries',
    proxies: 'proxies',
    proxy: 'upstream of',
    queries: 'prepared queries',
    query: 'prepared query',
    sessions: 'sessions',
    session: 'ends session',
    keys: 'keys',
    key: 'locked key',
    contents: { intention: 'removes intention', linked: 'unlinks service', exported: 'ends export of' },
  },
  'zh-CN': {
    entries: '配置项',
    proxies: '代理',
    proxy: '以它为上游的代理',
    queries: '预定义查询',
    query: '预定义查询',
    sessions: '会话',
    session: '将失效的会话',
    keys: '键',
    key: '被锁定的键',
    contents: { intention: '将删除的意图', linked: '将取消关联的服务', exported: '将停止导出的服务' },
  },
})

/** @param except the entry that is being deleted */
function entriesWith(datacenter: string, references: readonly Reference[], except?: EntryId): Lookup[] {
  return [...new Set(references.flatMap(({ kind }) => REFERRERS[kind] ?? []))].map((kind) => ({
    what: useTexts.current().entries,
    datacenter,
    async find({ config }, options) {
      const refers = (entry: ConfigEntry) => references.some((each) => refersTo(entry, each))
      return (await config.list(kind, options)).value
        .filter(refers)
        .map(idOfEntry)
        .filter(({ name }) => kind !== except?.kind || name.toLowerCase() !== except.name.toLowerCase())
        .map(({ name }) => ({ kind, name, href: linkTo(datacenter, ['config', kind, name]) }))
    },
  }))
}

/** The proxies whose registration has an upstream with this value. */
function proxiesWith(datacenter: string, field: 'DestinationName' | 'DestinationPeer', value: string): Lookup {
  const texts = useTexts.current()
  const filter = `Service.Proxy.Upstreams.${field} == ${/["\\]/.test(value) ? `\`${value}\`` : `"${value}"`}`
  return {
    what: texts.proxies,
    datacenter,
    find: async ({ ui }, options) =>
      (await ui.services({ ...options, filter })).value
        .filter(isProxy)
        .map(({ Name }) => ({ kind: texts.proxy, name: Name, href: serviceLink(datacenter, Name) })),
  }
}

export function queriesWith(datacenter: string, refers: (query: PreparedQuery) => boolean): Lookup {
  const texts = useTexts.current()
  return {
    what: texts.queries,
    datacenter,
    find: async ({ query }, options) =>
      (await query.list(options)).value
        .filter(refers)
        .map(({ ID, Name }) => ({ kind: texts.query, name: Name || ID!, href: linkTo(datacenter, ['queries', ID!]) })),
  }
}

export function usersOfEntry(datacenter: string, id: EntryId): Lookup[] {
  const references = servedBy(id)
  const isOfService = references.some(({ kind }) => kind === 'service')
  return [
    ...entriesWith(datacenter, references, id),
    ...(isOfService ? [proxiesWith(datacenter, 'DestinationName', id.name)] : []),
  ]
}

/** What the entry itself sets up for other services. */
export function lostWithEntry(datacenter: string, entry: ConfigEntry | null | undefined): Lookup[] {
  const texts = useTexts.current()
  const lost = (entry ? contentsOf(entry) : []).map(({ kind, name }) => ({ kind: texts.contents[kind], name }))
  return lost.length === 0 ? [] : [{ what: texts.entries, datacenter, find: async () => lost }]
}

export function usersOfPeer(datacenter: string, name: string): Lookup[] {
  const refers = ({ Service }: PreparedQuery) =>
    [Service, ...(Service.Failover?.Targets ?? [])].some(({ Peer }) => Peer === name)
  return [
    ...entriesWith(datacenter, [{ kind: 'peer', name }]),
    proxiesWith(datacenter, 'DestinationPeer', name),
    queriesWith(datacenter, refers),
  ]
}

/** The proxies with an upstream that leads to the query now, and not after its rename or, without one, its deletion. */
export function usersOfQuery(datacenter: string, stored: PreparedQuery, newName?: string): Lookup[] {
  const texts = useTexts.current()
  // A filter cannot tie a type and a name to the same upstream, so it only selects the proxies to read.
  const prefix = (stored.Name ?? '').replace(/[^\w-].*/s, '')
  const field = 'Service.Proxy.Upstreams.Destination'
  const filter = `${field}Type == "prepared_query" and ${field}Name matches "(?i)^(${stored.ID}|${prefix})"`
  const find: Lookup['find'] = async ({ ui, catalog, query }, options) => {
    const [proxies, queries] = await Promise.all([ui.services({ ...options, filter }), query.list(options)])
    const loses = losesQuery(queries.value, stored, newName)
    const { results, isCut } = await readFirst(proxies.value.filter(isProxy), async ({ Name }) => {
      const upstreams = (await catalog.service(Name, options)).value.flatMap(
        (each) => each.ServiceProxy?.Upstreams ?? [],
      )
      const isUser = upstreams.some((each) => each.DestinationType === 'prepared_query' && loses(each.DestinationName))
      return isUser ? [{ kind: texts.proxy, name: Name, href: serviceLink(datacenter, Name) }] : []
    })
    return [...results.flat(), ...(isCut ? [unread(texts.proxies, datacenter)] : [])]
  }
  return [{ what: texts.proxies, datacenter, find }]
}

/** Consul's servers send all keys in one response, which is asked of them only if there are few. */
async function* allKeys({ kv }: Consul, options: { signal: AbortSignal }) {
  try {
    yield* kv.scan('', { ...options, pageSize: SCAN_PAGE_KEYS })
  } catch (error) {
    if (!(error instanceof UnsupportedFeatureError) || (await kv.keys('', options)).value.length > SCAN_PAGE_KEYS)
      throw error
    yield* kv.scan('', options)
  }
}

/** A prepared query is deleted with its session, and its keys are deleted or released. */
export function usersOfSession(datacenter: string, id: string): Lookup[] {
  const texts = useTexts.current()
  const find: Lookup['find'] = async (consul, options) => {
    const locked: Affected[] = []
    let [keys, bytes] = [0, 0]
    for await (const { Key, Value, Session } of allKeys(consul, options)) {
      if (Session === id) locked.push({ kind: texts.key, name: Key, href: linkToEntry(datacenter, Key) })
      bytes += Value.length
      if (++keys > SCAN_KEYS_MAX || bytes > SCAN_BYTES_MAX) return [...locked, unread(texts.keys, datacenter)]
    }
    return locked
  }
  return [{ what: texts.keys, datacenter, find }, queriesWith(datacenter, ({ Session }) => Session === id)]
}

/** A session ends when one of its checks is deregistered. */
export function usersOfChecks(datacenter: string, node: string, checks: readonly HealthCheck[]): Lookup[] {
  const texts = useTexts.current()
  const ids = new Set(checks.map(({ CheckID }) => CheckID))
  const href = nodeLink(datacenter, node, undefined, 'lock-sessions')
  const find: Lookup['find'] = async ({ session }, options) =>
    (await session.node(node, options)).value
      .filter(({ Checks, NodeChecks, ServiceChecks }) =>
        [Checks ?? [], NodeChecks ?? [], ServiceChecks?.map(({ ID }) => ID) ?? []].flat().some((id) => ids.has(id)),
      )
      .map(({ ID, Name }) => ({ kind: texts.session, name: Name || ID, href }))
  return ids.size === 0 ? [] : [{ what: texts.sessions, datacenter, find }]
}
