/**
 * Looks up addresses and SRV records by asking the system's name servers directly, in the order and with the failover of glibc. Uses
 * sockets, and no thread. Node's own DNS client would not do: it takes one server's SERVFAIL or REFUSED as final.
 */
import { randomInt } from 'node:crypto'
import { Resolver } from 'node:dns/promises'
import { isIP } from 'node:net'
import { attempt } from '../../base/attempt.ts'
import { formatIp } from '../../base/net/ip.ts'
import { decodeHeader, decodeMessage, encodeMessage } from '../../wire/dns/dns.ts'
import type { Address } from '../host.ts'
import { exchangeMessage } from './exchange.ts'
import type { ResolverSettings } from './resolver-files.ts'

const TYPES = { A: 1, AAAA: 28, SRV: 33 }
const FLAG = { authoritative: 0x400, truncated: 0x200, recursionDesired: 0x100, recursionAvailable: 0x80 }
const RCODE = { success: 0, serverFailure: 2, nameError: 3, mask: 0xf }

type Resource = ReturnType<typeof decodeMessage>['answers'][number]
type RecordType = keyof typeof TYPES

/** No records means that the name has none. Of the failures, only a SERVFAIL lets the search go on. */
type Outcome = Resource[] | 'servfail' | 'failed'

interface Asking {
  settings: ResolverSettings
  servers: Address[]
  signal: AbortSignal
}

/** @throws ENOTFOUND or EAI_AGAIN, as `getaddrinfo` does */
export async function lookUpDirectly(
  name: string,
  settings: ResolverSettings,
  signal: AbortSignal,
  servers = serversOf(settings),
): Promise<string[]> {
  const found = await search(name, ['A', 'AAAA'], { settings, servers, signal })
  if (typeof found === 'string') throw Object.assign(new Error(`getaddrinfo ${found} ${name}`), { code: found })
  return found.flatMap((record) => (record.type === 'A' || record.type === 'AAAA' ? formatIp(record.address) : []))
}

/** @returns the targets by priority, without final dots @throws Error with Go's message */
export async function lookUpSrv(
  name: string,
  settings: ResolverSettings,
  signal: AbortSignal,
  servers = serversOf(settings),
): Promise<{ name: string; port: number }[]> {
  const found = await search(name, ['SRV'], { settings, servers, signal })
  if (found === 'ENOTFOUND') throw new Error(`lookup ${name}: no such host`)
  if (found === 'EAI_AGAIN') throw new Error(`lookup ${name}: the name servers fail or do not respond`)
  // The root as the target says that there is no such service (RFC 2782).
  return found
    .flatMap((record) => (record.type === 'SRV' && record.target !== '.' ? record : []))
    .sort((a, b) => a.priority - b.priority)
    .map(({ target, port }) => ({ name: target.replace(/\.$/, ''), port }))
}

/** @returns the records of the first name in the search order that has any, or why there are none */
async function search(name: string, types: readonly RecordType[], asking: Asking) {
  let code: 'ENOTFOUND' | 'EAI_AGAIN' = 'ENOTFOUND'
  let isSearching = true
  for (const { fqdn, isSearched } of candidatesOf(name, asking.settings)) {
    if (isSearched && !isSearching) continue
    // One after the other, as with glibc's `single-request`, so that a lookup holds only one descriptor.
    const outcomes: Outcome[] = []
    for (const type of types) if (!outcomes.includes('failed')) outcomes.push(await ask(fqdn, type, asking))
    const records = outcomes.flatMap((outcome) => (Array.isArray(outcome) ? outcome : []))
    if (records.length > 0) return records
    if (outcomes.some((outcome) => !Array.isArray(outcome))) code = 'EAI_AGAIN'
    // The name may exist in this domain, and mean another host in the next.
    if (isSearched && outcomes.includes('failed')) isSearching = false
  }
  return code
}

/** Windows has no resolv.conf. Without any configuration, the server is the local one. */
function serversOf({ servers }: ResolverSettings): Address[] {
  const hosts = servers.length > 0 ? servers : new Resolver().getServers().filter(isIP)
  return hosts.map((host) => ({ host, port: 53 }))
}

function candidatesOf(name: string, { search, ndots, skipsSingleLabel }: ResolverSettings) {
  if (name.endsWith('.')) return [{ fqdn: name, isSearched: false }]
  const asGiven = { fqdn: `${name}.`, isSearched: false }
  const searched = search.map((domain) => ({
    fqdn: domain === '' ? asGiven.fqdn : `${name}.${domain}.`,
    isSearched: true,
  }))
  const dots = name.split('.').length - 1
  if (dots >= ndots) return [asGiven, ...searched]
  const skipsName = search.includes('') || (skipsSingleLabel && dots === 0 && search.length > 0)
  return skipsName ? searched : [...searched, asGiven]
}

/** Asks one server after another, until one knows whether the name exists. */
async function ask(name: string, wanted: RecordType, asking: Asking): Promise<Outcome> {
  const type = TYPES[wanted]
  const sections = { questions: [{ name, type, class: 1 }], answers: [], authority: [], additional: [] }
  const query = attempt(() => encodeMessage({ id: randomInt(0x10000), flags: FLAG.recursionDesired, ...sections }))
  // The name is too long, or has an empty label.
  if (query === undefined) return []
  let failure: Outcome = 'failed'
  for (let round = 0; round < asking.settings.attempts; round++) {
    for (const server of asking.servers) {
      const response = await exchange(server, query, asking).catch(() => undefined)
      const question = response?.questions[0]
      if (response === undefined || question?.type !== type || question.name.toLowerCase() !== name.toLowerCase())
        continue
      const { flags, answers, additional } = response
      const rcode = flags & RCODE.mask
      const isReferral =
        answers.length + additional.length === 0 && !(flags & (FLAG.authoritative | FLAG.recursionAvailable))
      if (rcode === RCODE.nameError) return []
      if (rcode === RCODE.success && !isReferral) return answers.filter((record) => record.type === wanted)
      failure = rcode === RCODE.serverFailure ? 'servfail' : 'failed'
    }
  }
  return failure
}

async function exchange(server: Address, query: Uint8Array, { settings, signal }: Asking) {
  const over = (network: 'udp' | 'tcp') => exchangeMessage(network, server, query, settings.timeoutMs, signal)
  const response = await over(settings.usesTcp ? 'tcp' : 'udp')
  return decodeMessage((decodeHeader(response)?.flags ?? 0) & FLAG.truncated ? await over('tcp') : response)
}
