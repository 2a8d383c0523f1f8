/**
 * Normalizes responses for comparison: masks times, random values and ports, and extracts the values that only have to
 * correspond (IDs, indexes, hashes) in order of appearance.
 */
import type { Ports } from '../../support/process.ts'
import { withoutIgnoredFields } from './ignored-fields.ts'
import type { RawResponse } from './raw-http.ts'
import type { Request } from './request-table.ts'

export interface Comparable {
  text: string
  atoms: Atom[]
}

export interface Atom {
  kind: 'id' | 'index' | 'hash'
  value: string
}

/**
 * Date and framing headers are not compared. Go's server uses chunked encoding for bodies over 2 KB of unknown length,
 * and the framing has already been verified by reading the body. Consul has no fencing tokens.
 */
export const IGNORED_HEADERS = /^(Date|Content-Length|Transfer-Encoding|X-Consul-Fencing-Token): /

const ATOMS =
  /\b[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}\b|(?<="(?:Create|Modify|PrimaryModify|Last)Index": ?)[1-9]\d*|(?<=^X-Consul-Index: )\d+|(?<=^Conflicting flags: .*\bcas=)[1-9]\d*|(?<="ContentHash": ?")\w+|(?<=^X-Consul-Contenthash: )\w+/gm

export function comparable(
  request: Request,
  { status, reason, headers, body }: RawResponse,
  ports: Partial<Ports>,
): Comparable {
  const url = request.url.replace('/%76%31/', '/v1/')
  const compared = headers.filter((header) => !IGNORED_HEADERS.test(header)).sort()
  let text = `${status} ${reason}\n${compared.join('\n')}\n\n${body.toString('latin1')}`
  for (const [name, port] of Object.entries(ports))
    text = text.replaceAll(new RegExp(`\\b${port}\\b`, 'g'), `<${name}>`)
  if (text.includes('"LockDelay"')) text = sortedList(text, byAge)
  // Services and their checks both come from Go maps, in random order. The sorted text is not JSON, so the ignored fields
  // must be removed first.
  if (url.startsWith('/v1/agent/health/service/'))
    text = sortedParts(withoutIgnoredFields(`${request.method} ${url}`, text, new Set()))
  if (/^\/v1\/query(\?|$)/.test(url)) text = sortedList(text, byAge)
  if (url.startsWith('/v1/agent/members')) text = sortedList(text, byText)
  if (/^\/v1\/acl\/(policies|roles|tokens)/.test(url)) text = sortedList(text, byContent)
  if (url.startsWith('/v1/catalog/services')) text = sortedTags(text)
  if (url.startsWith('/v1/acl/')) text = maskAclValues(text)
  // Policies come from Go maps, and random IDs would affect their sort order.
  if (/^\/v1\/acl\/token\/.*expanded/.test(url)) text = sortedParts(text.replace(ATOMS, '<atom>'))
  // These are sorted by random IDs.
  if (/^\/v1\/acl\/(tokens|binding-rules|roles\?policy)/.test(url)) text = sortedList(text, byAge)
  if (/^\/v1\/(connect\/intentions|operator\/autopilot\/(health|state)|internal\/federation-state)/.test(url)) {
    text = maskTimes(text)
  }
  // A release of Consul also names its commit.
  if (url.startsWith('/v1/agent/version'))
    text = text.replace(/("BuildDate": ?")[\d-]+T[\d:]+Z/, '$1<moment>').replace(/("SHA": ?")[\da-f]+/, '$1')
  // The body repeats the index of the header.
  if (url.startsWith('/v1/operator/usage'))
    text = text.replace(new RegExp(`("Index": ?)${/^X-Consul-Index: (\d+)/m.exec(text)?.[1]}\\b`), '$1<index>')
  // These cache entries are not refreshed, so their age grows and may tick over earlier on one agent.
  if (/^\/v1\/(catalog\/datacenters|query\/)/.test(url)) text = text.replace(/^Age: \d+$/m, 'Age: <seconds>')
  const atoms: Atom[] = []
  text = text.replace(ATOMS, (value) => {
    const kind = value.length === 36 ? 'id' : /^\d+$/.test(value) && value.length < 10 ? 'index' : 'hash'
    atoms.push({ kind, value })
    return `<${kind}>`
  })
  return { text, atoms }
}

export function without(response: RawResponse, headers: RegExp): RawResponse {
  return { ...response, headers: response.headers.filter((header) => !headers.test(header)) }
}

/** Sorts the elements of a body that is a JSON list, for lists whose order in Consul is random. */
function sortedList(text: string, order: (a: string, b: string) => number): string {
  const start = text.indexOf('\n\n[') + 2
  const end = text.lastIndexOf(']')
  if (start < 2 || end < start) return text
  const elements = elementsOf(text.slice(start + 1, end))
  // Keep the whitespace before the closing bracket at the end.
  const last = /\s*$/.exec(elements.at(-1) ?? '')![0]
  const sorted = elements.map((element) => element.trimEnd()).sort(order)
  return `${text.slice(0, start + 1)}${sorted.join(',')}${last}${text.slice(end)}`
}

/** Splits the inside of a JSON list at its top-level commas. */
function elementsOf(inside: string): string[] {
  const elements: string[] = []
  let depth = 0
  let from = 0
  for (const { 0: mark, index } of inside.matchAll(/"(?:[^"\\]|\\.)*"|[[\]{},]/g)) {
    if (mark === '{' || mark === '[') depth += 1
    else if (mark === '}' || mark === ']') depth -= 1
    else if (mark === ',' && depth === 0) {
      elements.push(inside.slice(from, index))
      from = index + 1
    }
  }
  return [...elements, inside.slice(from)]
}

/** Orders by `CreateIndex`, for lists that are sorted by random IDs. */
function byAge(a: string, b: string): number {
  const age = (session: string) => Number(/"CreateIndex": ?(\d+)/.exec(session)?.[1] ?? 0)
  return age(a) - age(b)
}

/** Reduces the text to its sorted tokens, so that order is ignored. */
function sortedParts(text: string): string {
  const parts = text.split(/[\n,[\]{}]+/).map((part) => part.trim())
  return parts.sort().join('\n')
}

/** Orders by content without generated fields, for lists that are sorted by random IDs. */
function byContent(a: string, b: string): number {
  const content = (text: string) =>
    text.replace(/"(ID|AccessorID|SecretID|Hash|CreateTime)": ?"[^"]*"|Index": ?\d+/g, '')
  return byText(content(a), content(b))
}

/** Orders by text, for lists that come from Go maps. */
function byText(a: string, b: string): number {
  return a < b ? -1 : 1
}

/** Masks the timestamps of intentions and servers, and hashes that depend on random IDs. */
function maskTimes(text: string): string {
  return text.replace(/"(CreatedAt|UpdatedAt|Hash|StableSince|LastContact)":( ?)"[^"]+"/g, '"$1":$2"<moment>"')
}

/**
 * Masks the creation and expiration times of tokens, hashes that depend on random IDs, and the bootstrap reset index.
 */
function maskAclValues(text: string): string {
  return text
    .replace(/"(CreateTime|ExpirationTime|Hash)":( ?)"[^"]+"/g, '"$1":$2"<made>"')
    .replace(/(?<=reset index: )\d+|(?<=in the future \(was )[\dhms.]+/, '<made>')
}

/** Sorts a service's tags, which Consul collects in a Go map. */
function sortedTags(text: string): string {
  return text
    .replace(/(?:^ {8}".*\n)+(?= {4}\])/gm, (tags) => {
      const sorted = tags.trimEnd().replaceAll(/,$/gm, '').split('\n').sort()
      return `${sorted.join(',\n')}\n`
    })
    .replace(/(?<=":\[)"[^\]\n]*(?=\])/g, (tags) => elementsOf(tags).sort().join(','))
}

export function sameText([one, other]: [Comparable, Comparable]): boolean {
  return one.text === other.text
}

/**
 * A config entry that breaks the chains of several services is rejected with an error that names one of them, which
 * Consul picks from a Go map. A rejected write changes nothing, so it can be retried.
 */
export function isRandomError({ url }: Request, ours: RawResponse, theirs: RawResponse): boolean {
  return url.startsWith('/v1/config') && ours.status === 500 && theirs.status === 500
}

/** Without `near`, both implementations shuffle the results of a prepared query. */
export function isShuffled({ url }: Request, ours: RawResponse, theirs: RawResponse): boolean {
  const instances = ({ body }: RawResponse) => body.toString().split(/"Node": ?\{/).length - 1
  return /^\/v1\/query\/.*\/execute/.test(url) && instances(ours) > 1 && instances(ours) === instances(theirs)
}
