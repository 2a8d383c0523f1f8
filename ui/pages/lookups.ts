/** The lookups of what refers to a config entry, a peering, a prepared query or a session, for their confirmations. */
import type { ConfigEntry, HealthCheck, PreparedQuery } from '../../src/api/index.ts'
import { isProxy } from '../../src/api/overview/failures.ts'
import { defineTexts, type Lookup } from '../components/kit/index.ts'
import { linkTo } from '../router.ts'
import { nodeLink, serviceLink } from './catalog/links.ts'
import { type EntryId, idOfEntry } from './config/kinds.ts'
import { REFERRERS, type Reference, refersTo, servedBy } from './config/references.ts'

const useTexts = defineTexts({
  en: {
    entries: 'config entries',
    proxies: 'proxies',
    proxy: 'upstream of',
    queries: 'prepared queries',
    query: 'prepared query',
    sessions: 'sessions',
    session: 'ends session',
  },
  'zh-CN': {
    entries: '配置项',
    proxies: '代理',
    proxy: '以它为上游的代理',
    queries: '预定义查询',
    query: '预定义查询',
    sessions: '会话',
    session: '将失效的会话',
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

export function usersOfPeer(datacenter: string, name: string): Lookup[] {
  const refers = ({ Service }: PreparedQuery) =>
    [Service, ...(Service.Failover?.Targets ?? [])].some(({ Peer }) => Peer === name)
  return [
    ...entriesWith(datacenter, [{ kind: 'peer', name }]),
    proxiesWith(datacenter, 'DestinationPeer', name),
    queriesWith(datacenter, refers),
  ]
}

export const usersOfQuery = (datacenter: string, name: string): Lookup[] => [
  proxiesWith(datacenter, 'DestinationName', name),
]

/** A prepared query is deleted with its session. */
export const usersOfSession = (datacenter: string, id: string): Lookup[] => [
  queriesWith(datacenter, ({ Session }) => Session === id),
]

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
