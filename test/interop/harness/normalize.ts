/**
 * Answers in words that may be compared: what is of the moment, of chance or of a port is taken out, and what only
 * corresponds (ids, indexes, hashes) is set apart, in the order of its appearance.
 */
import type { Ports } from '../../support/process.ts'
import type { RawAnswer } from './raw-http.ts'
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
 * Headers of the moment and of the framing say nothing: Go's server sends a body of over 2 KB in chunks when it does not
 * know its length. Those that frame a body were obeyed in reading it, so they are right.
 */
export const PASSED_OVER = /^(Date|Content-Length|Transfer-Encoding): /

const ATOMS =
  /\b[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}\b|(?<="(?:Create|Modify|Last)Index": ?)[1-9]\d*|(?<=^X-Consul-Index: )\d+|(?<=^Conflicting flags: .*\bcas=)[1-9]\d*|(?<="ContentHash": ?")\w+|(?<=^X-Consul-Contenthash: )\w+/gm

export function comparable(
  request: Request,
  { status, reason, headers, body }: RawAnswer,
  ports: Partial<Ports>,
): Comparable {
  const url = request.url.replace('/%76%31/', '/v1/')
  const shown = headers.filter((header) => !PASSED_OVER.test(header)).sort()
  let text = `${status} ${reason}\n${shown.join('\n')}\n\n${body.toString('latin1')}`
  for (const [name, port] of Object.entries(ports))
    text = text.replaceAll(new RegExp(`\\b${port}\\b`, 'g'), `<${name}>`)
  if (text.includes('"LockDelay"')) text = sortedList(text, byAge)
  // Services and their checks, both from maps of Go.
  if (url.startsWith('/v1/agent/health/service/')) text = sortedParts(text)
  if (/^\/v1\/query(\?|$)/.test(url)) text = sortedList(text, byAge)
  if (url.startsWith('/v1/agent/members')) text = sortedList(text, byText)
  if (/^\/v1\/acl\/(policies|roles|tokens)/.test(url)) text = sortedList(text, byContent)
  if (url.startsWith('/v1/catalog/services')) text = sortedTags(text)
  if (url.startsWith('/v1/acl/')) text = withoutMade(text)
  // Policies come from maps of Go, and ids would sort them by chance.
  if (/^\/v1\/acl\/token\/.*expanded/.test(url)) text = sortedParts(text.replace(ATOMS, '<atom>'))
  // In the order of ids, which are random.
  if (/^\/v1\/acl\/(tokens|binding-rules|roles\?policy)/.test(url)) text = sortedList(text, byAge)
  if (/^\/v1\/(connect\/intentions|operator\/autopilot\/health)/.test(url)) text = withoutMoments(text)
  // These are not kept fresh: their age grows, and one agent may say its next second a moment before the other.
  if (/^\/v1\/(catalog\/datacenters|query\/)/.test(url)) text = text.replace(/^Age: \d+$/m, 'Age: <seconds>')
  const atoms: Atom[] = []
  text = text.replace(ATOMS, (value) => {
    const kind = value.length === 36 ? 'id' : /^\d+$/.test(value) && value.length < 10 ? 'index' : 'hash'
    atoms.push({ kind, value })
    return `<${kind}>`
  })
  return { text, atoms }
}

export function without(answer: RawAnswer, headers: RegExp): RawAnswer {
  return { ...answer, headers: answer.headers.filter((header) => !headers.test(header)) }
}

/** The elements of the list that is the body, in an order of our own, where the real one's comes from chance. */
function sortedList(text: string, order: (a: string, b: string) => number): string {
  const start = text.indexOf('\n\n[') + 2
  const end = text.lastIndexOf(']')
  if (start < 2 || end < start) return text
  const elements = elementsOf(text.slice(start + 1, end))
  // The last one has what stands before the bracket that closes the list behind it.
  const last = /\s*$/.exec(elements.at(-1) ?? '')![0]
  const sorted = elements.map((element) => element.trimEnd()).sort(order)
  return `${text.slice(0, start + 1)}${sorted.join(',')}${last}${text.slice(end)}`
}

/** What stands between the commas of a list in JSON, those of what is inside its elements apart. */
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

/** Of sessions and queries: lists come in the order of their ids, which are random. */
function byAge(a: string, b: string): number {
  const age = (session: string) => Number(/"CreateIndex": ?(\d+)/.exec(session)?.[1] ?? 0)
  return age(a) - age(b)
}

/** What is in the text, in whichever order. */
function sortedParts(text: string): string {
  const parts = text.split(/[\n,[\]{}]+/).map((part) => part.trim())
  return parts.sort().join('\n')
}

/** Of what comes in the order of ids that are random. */
function byContent(a: string, b: string): number {
  const content = (text: string) =>
    text.replace(/"(ID|AccessorID|SecretID|Hash|CreateTime)": ?"[^"]*"|Index": ?\d+/g, '')
  return byText(content(a), content(b))
}

/** Of what comes from a map of Go. */
function byText(a: string, b: string): number {
  return a < b ? -1 : 1
}

/** When intentions were made and servers stood firm, and hashes over their ids, which are random. */
function withoutMoments(text: string): string {
  return text.replace(/"(CreatedAt|UpdatedAt|Hash|StableSince|LastContact)":( ?)"[^"]+"/g, '"$1":$2"<moment>"')
}

/** When tokens were made and end, the hashes of what has random ids, and where the cluster stood when it got its first token. */
function withoutMade(text: string): string {
  return text
    .replace(/"(CreateTime|ExpirationTime|Hash)":( ?)"[^"]+"/g, '"$1":$2"<made>"')
    .replace(/(?<=reset index: )\d+|(?<=in the future \(was )[\dhms.]+/, '<made>')
}

/** The tags of all instances of a service are gathered in a map of Go, which has no order. */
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
 * An entry that spoils the chains of several services is refused for the sake of one of them, which the real one takes
 * from a map of Go. A refusal changes nothing, so that it may be asked for again.
 */
export function refusedByChance({ url }: Request, ours: RawAnswer, theirs: RawAnswer): boolean {
  return url.startsWith('/v1/config') && ours.status === 500 && theirs.status === 500
}

/** Without a place to be near to, what a prepared query finds is shuffled anew each time, in both. */
export function shuffledByChance({ url }: Request, ours: RawAnswer, theirs: RawAnswer): boolean {
  const instances = ({ body }: RawAnswer) => body.toString().split(/"Node": ?\{/).length - 1
  return /^\/v1\/query\/.*\/execute/.test(url) && instances(ours) > 1 && instances(ours) === instances(theirs)
}
