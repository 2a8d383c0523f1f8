/**
 * Explains a result that ACLs have shortened. The agent flags it only for requests with a token. For the others, it is
 * asked what they may read.
 */
import { type AclAccess, ApiError, type Consul, type RequestOptions } from '../api/index.ts'
import { quoteGo } from '../base/go/quote.ts'

/** A read whose result is, or may be, incomplete. */
export interface SuspectRead {
  url: string
  /** Whether the agent has flagged it. Otherwise it had no token, under default deny. */
  isFlagged: boolean
  hasToken: boolean
}

/** The lists that commands read, by path below /v1/, and the resources that ACLs filter them by. */
const LISTS: readonly [path: RegExp, resources: readonly ('node' | 'service' | 'event' | 'session')[]][] = [
  [/^(agent\/members|catalog\/nodes|coordinate\/nodes?)\b/, ['node']],
  [/^(agent\/services|catalog\/services|config\/[^/]+|connect\/intentions)$/, ['service']],
  [/^(agent\/checks|catalog\/(node|node-services|service)\/|health\/|internal\/ui\/services$)/, ['node', 'service']],
  [/^(drains|catalog\/monitors)$/, ['node', 'service']],
  [/^event\/list$/, ['event']],
  [/^session\//, ['session']],
]
const KV_LIST = /(?:^|&)(?:recurse|keys|deleted)=/
const ONE_SERVICE = /^(?:catalog\/service|health\/(?:service|checks|connect))\/(.+)/

/** The command has done its work, so it does not wait long for an explanation. */
const AUTHORIZE_MS = 2000

/** Whether the read has its own selection, which may be what left the result empty although it is flagged. */
const SELECTS = /[?&](?:filter|node-meta|tag|passing|node|service)=/

/**
 * For a command whose result is empty.
 * @returns an error message if the token may not read what was asked for, so that "none" would be a guess
 */
export async function hiddenError(
  consul: Consul,
  read: SuspectRead,
  onlyService?: string,
): Promise<string | undefined> {
  if (read.hasToken && SELECTS.test(read.url)) return undefined
  const warning = await filteredWarning(consul, read, onlyService)
  return warning?.replace(/^Warning:/, 'Error: nothing is visible:')
}

/**
 * @param onlyService the one service that the command shows of the list, whose flag also covers the others
 * @returns a warning, or undefined if nothing is missing
 */
export async function filteredWarning(
  consul: Consul,
  read: SuspectRead,
  onlyService?: string,
): Promise<string | undefined> {
  const needed = accessFor(read.url, onlyService)
  const lacking = needed.length === 0 ? [] : await lacks(consul, needed)
  const isCertain = read.isFlagged && onlyService === undefined
  if (!isCertain && lacking.length === 0) return undefined
  const what = read.isFlagged ? 'ACLs removed some results' : 'results may be missing, since ACLs deny by default'
  const rules = lacking.map(ruleText).join(' and ')
  if (!read.hasToken) {
    const needs = rules === '' ? '' : ` The token needs ${rules}.`
    return `Warning: ${what} and no token was given. Set CONSUL_HTTP_TOKEN or CONSUL_HTTP_TOKEN_FILE.${needs}`
  }
  return `Warning: ${what}. ${rules === '' ? '"consul acl explain" shows what the token may read' : `To see all, the token needs ${rules}`}.`
}

/**
 * For an empty result, which is all that an agent returns to a token that may not read the service.
 * @throws if that is the reason: an ApiError, so that it is not retried
 */
export async function requireServiceRead(consul: Consul, name: string): Promise<void> {
  const [lacking] = await lacks(consul, [{ Resource: 'service', Segment: name, Access: 'read' }])
  if (lacking !== undefined) throw denial(lacking)
}

/**
 * For an empty result, like `requireServiceRead`. A token may have rules for some nodes that have not joined yet, so it
 * is refused only if the service is registered and the token sees no node at all.
 */
export async function requireNodeRead(consul: Consul, service: string, options: RequestOptions): Promise<void> {
  const [lacking] = await lacks(consul, [{ Resource: 'node', Segment: '', Access: 'read' }])
  if (lacking === undefined) return
  const isRegistered = Object.hasOwn((await consul.catalog.services(options)).value, service)
  if (isRegistered && (await consul.catalog.nodes(options)).value.length === 0) throw denial(lacking)
}

function denial(lacking: AclAccess): ApiError {
  const message = `Permission denied: the token needs ${ruleText(lacking)}`
  return Object.assign(new ApiError(403, message), { message })
}

/** What a token needs for the complete result. Empty if the URL is not that of a known list. */
function accessFor(url: string, onlyService: string | undefined): AclAccess[] {
  const [, path = '', query = ''] = /\/v1\/([^?]*)\??(.*)/.exec(url) ?? []
  if (path.startsWith('kv/')) {
    return KV_LIST.test(query)
      ? [{ Resource: 'key', Segment: unescaped(path.slice('kv/'.length)), Access: 'read' }]
      : []
  }
  const service = onlyService ?? unescaped(ONE_SERVICE.exec(path)?.[1] ?? '')
  const resources = LISTS.find(([pattern]) => pattern.test(path))?.[1] ?? []
  return resources.map((Resource) => ({ Resource, Segment: Resource === 'service' ? service : '', Access: 'read' }))
}

/** Unlike `decodeURIComponent`, accepts bytes that are not valid UTF-8. */
const unescaped = (path: string) => process.getBuiltinModule('node:querystring').unescape(path)

async function lacks({ acl }: Consul, needed: readonly AclAccess[]): Promise<AclAccess[]> {
  try {
    const decisions = await acl.authorize(needed, { signal: AbortSignal.timeout(AUTHORIZE_MS) })
    return decisions.filter(({ Allow }) => !Allow)
  } catch {
    return []
  }
}

function ruleText({ Resource, Segment = '' }: AclAccess): string {
  const isExact = Resource === 'service' && Segment !== ''
  return `${Resource}${isExact ? '' : '_prefix'} ${quoteGo(Segment)} { policy = "read" }`
}
