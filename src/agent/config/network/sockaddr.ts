/**
 * go-sockaddr address templates: `{{ GetPrivateIP }}`, `{{ GetInterfaceIP "eth0" }}`, or a pipeline over interfaces
 * (`{{ GetAllInterfaces | include "network" "10.0.0.0/8" | attr "address" }}`). The forms commonly used in
 * configurations are supported; anything else is rejected with a list of what is.
 */
import { BlockList, isIP } from 'node:net'
import { quoteGo, unquoteGo } from '../../../base/go/quote.ts'
import { lazy } from '../../../base/lazy.ts'
import { compileGoRegexp, GoRegexpError } from '../../../base/regexp/regexp.ts'
import { attribute, type Interface, TemplateError, withMath } from './sockaddr-values.ts'

export type { Interface } from './sockaddr-values.ts'

/**
 * @returns the text with all templates expanded, or an error. A template without a match expands to "" and sets
 *   `missing`, which callers can ignore if the text has other addresses.
 */
export function expandTemplate(
  text: string,
  interfaces: readonly Interface[],
): { text: string; missing: string | undefined } | { problem: string } {
  let missing: string | undefined
  const expand = (body: string) => {
    try {
      return evaluate(body, interfaces)
    } catch (error) {
      if (!(error instanceof NothingFound)) throw error
      missing ??= error.message
      return ''
    }
  }
  try {
    const expanded = withoutTrimMarkers(text).replace(TEMPLATE, (all, body: string, close: string) =>
      close === '' ? all : expand(body),
    )
    return { text: expanded, missing }
  } catch (error) {
    if (error instanceof TemplateError) return { problem: error.message }
    throw error
  }
}

/** `{{- ` and ` -}}` remove the white space next to an action. */
function withoutTrimMarkers(text: string): string {
  const opened = text.split(/\{\{-(?=\s)/).reduce((before, after) => `${before.trimEnd()}{{${after}`)
  return opened.split(/(?<=\s)-\}\}/).reduce((before, after) => `${before}}}${after.trimStart()}`)
}

class NothingFound extends TemplateError {}

const TEMPLATE = /\{\{(.*?)(\}\}|$)/gs
/** A bare word or number, a quoted string of either kind, or the pipe between two stages. */
const TOKEN = /\s*(?:(\|)|"([^"]*)"|`([^`]*)`|([^\s|"`]+))/gy

interface Stage {
  name: string
  args: string[]
}

function evaluate(body: string, interfaces: readonly Interface[]): string {
  const [source, ...filters] = stagesOf(body.trim())
  if (source === undefined) throw new TemplateError(UNSUPPORTED)
  let found = sourceOf(source, interfaces)
  for (const stage of filters) {
    if (typeof found === 'string') throw new TemplateError(`cannot apply a filter to an address: ${stage.name}`)
    found = filtered(stage, found)
  }
  if (typeof found !== 'string')
    throw new TemplateError('the template yields a list of interfaces: use attr or join to get addresses')
  return found
}

function stagesOf(body: string): Stage[] {
  const stages: Stage[] = []
  let words: string[] = []
  TOKEN.lastIndex = 0
  while (TOKEN.lastIndex < body.length) {
    const token = TOKEN.exec(body)
    if (token === null) throw new TemplateError(UNSUPPORTED)
    const [, bar, quoted, raw, word] = token
    // A string with an escape that Go lacks, as in "^10\.", is taken as it is.
    if (quoted !== undefined) words.push(unquoteGo(`"${quoted}"`) ?? quoted)
    else if (bar === undefined) words.push((raw ?? word)!)
    else {
      stages.push(stageOf(words))
      words = []
    }
  }
  stages.push(stageOf(words))
  return stages
}

function stageOf([name, ...args]: string[]): Stage {
  if (name === undefined) throw new TemplateError(UNSUPPORTED)
  return { name, args }
}

const UNSUPPORTED =
  'unsupported template: only GetPrivateIP, GetPrivateIPs, GetPublicIP, GetPublicIPs, GetInterfaceIP "name", GetInterfaceIPs "name", and ' +
  'GetAllInterfaces, GetDefaultInterfaces, GetPrivateInterfaces and GetPublicInterfaces with include, exclude, sort, unique, limit, offset, ' +
  'math, attr and join are supported'

function sourceOf({ name, args }: Stage, interfaces: readonly Interface[]): readonly Interface[] | string {
  const forwardable = outwardFirst(interfaces.filter(isForwardable))
  const useful = forwardable.filter(isUp)
  const wanted = name.startsWith('GetInterfaceIP') ? 1 : 0
  if (args.length !== wanted) throw new TemplateError(UNSUPPORTED)
  switch (name) {
    case 'GetAllInterfaces':
      return interfaces
    case 'GetDefaultInterfaces':
      return interfaces.filter(({ defaultRoute }) => defaultRoute === true)
    case 'GetPrivateInterfaces':
      return useful.filter(isPrivate)
    case 'GetPublicInterfaces':
      return useful.filter(isPublic)
    case 'GetPrivateIP':
      return first(useful.filter(isPrivate), 'this machine has no private address')
    case 'GetPrivateIPs':
      return joined(useful.filter(isPrivate), 'address', ' ')
    case 'GetPublicIP':
      return first(useful.filter(isPublic), 'this machine has no public address')
    case 'GetPublicIPs':
      return joined(useful.filter(isPublic), 'address', ' ')
    case 'GetInterfaceIP':
      return first(named(forwardable, args[0]!), `no address on an interface ${quoteGo(args[0]!)}`)
    case 'GetInterfaceIPs':
      return joined(
        named(
          interfaces.filter((one) => !isLinkLocal(one)),
          args[0]!,
        ),
        'address',
        ' ',
      )
    default:
      throw new TemplateError(UNSUPPORTED)
  }
}

function filtered({ name, args }: Stage, list: readonly Interface[]): readonly Interface[] | string {
  const [one = '', other = ''] = args
  switch (name) {
    case 'include':
      // The order of several networks is one of preference.
      return [...new Set(alternativesOf(one, other).flatMap((value) => list.filter(selector(one, value))))]
    case 'exclude': {
      const chosen = selector(one, other)
      return list.filter((each) => !chosen(each))
    }
    case 'sort':
      return sorted(list, one)
    case 'unique':
      return withoutRepeats(list, one)
    case 'math':
      return list.map((each) => withMath(each, one, other))
    case 'limit':
      return list.slice(0, parseCount(name, one))
    case 'offset':
      return list.slice(one.startsWith('-') ? -parseCount(name, one.slice(1)) : parseCount(name, one))
    case 'attr':
      return list[0] === undefined ? '' : attribute(list[0], one)
    case 'join':
      return joined(list, one, other)
    default:
      throw new TemplateError(UNSUPPORTED)
  }
}

function alternativesOf(what: string, value: string): string[] {
  return ['network', 'rfc', 'rfcs'].includes(what.toLowerCase()) ? value.split('|') : [value]
}

function selector(what: string, value: string): (one: Interface) => boolean {
  const field = what.toLowerCase()
  switch (field) {
    case 'name':
      return nameMatcher(value)
    case 'address': {
      const pattern = expression(value)
      return (one) => pattern.test(one.address) || pattern.test(attribute(one, 'string'))
    }
    case 'network':
      return withinAny(value.split('|').map(networks))
    case 'rfc':
    case 'rfcs':
      return withinAny(value.split('|').map(networksOfRfc))
    case 'size': {
      const bits = parseCount(field, value)
      return ({ prefixLength }) => prefixLength === bits
    }
    case 'type': {
      const wanted = value.split('|').flatMap(familiesOfType)
      return ({ family }) => wanted.includes(family)
    }
    case 'flag':
    case 'flags': {
      const tests = value.split('|').map((flag) => {
        const test = FLAGS[flag.toLowerCase()]
        if (test === undefined) throw new TemplateError(`unknown flag ${quoteGo(flag)}`)
        return test
      })
      return (one) => tests.every((test) => test(one))
    }
    default:
      throw new TemplateError(`interfaces cannot be selected by ${quoteGo(what)}`)
  }
}

function withinAny(lists: readonly Networks[]): (one: Interface) => boolean {
  return (one) => lists.some((list) => list.check(one.address, familyOf(one)))
}

function networksOfRfc(rfc: string): Networks {
  const list = RFCS[rfc]
  if (list === undefined) throw new TemplateError(`unknown RFC ${rfc}: must be one of ${Object.keys(RFCS).join(', ')}`)
  return list
}

function familiesOfType(type: string): number[] {
  const families: Record<string, number[]> = { ip: [4, 6], ipv4: [4], ipv6: [6] }
  const wanted = families[type.toLowerCase()]
  if (wanted === undefined) throw new TemplateError(`unknown type ${quoteGo(type)}: must be ip, ipv4 or ipv6`)
  return wanted
}

/** Compares neighbors only, as go-sockaddr does: the list is meant to be sorted. */
function withoutRepeats(list: readonly Interface[], by: string): Interface[] {
  const field = by.toLowerCase()
  if (field !== 'address' && field !== 'name') throw new TemplateError('unique requires "address" or "name"')
  const keys = list.map((one) => attribute(one, field === 'address' ? 'string' : field))
  return list.filter((_one, at) => keys[at] !== keys[at - 1])
}

/** Tests for interface flags. */
const FLAGS: Record<string, (one: Interface) => boolean> = {
  up: isUp,
  down: (one) => !isUp(one),
  loopback: ({ internal }) => internal,
  forwardable: isForwardable,
  'global unicast': isForwardable,
  'link-local unicast': isLinkLocal,
}

function sorted(list: readonly Interface[], keys: string): Interface[] {
  const orders = keys.split(',').map((key) => {
    const name = key.trim().replace(/^[+-]/, '').toLowerCase()
    const sign = key.trim().startsWith('-') ? -1 : 1
    const order = ORDERS[name]
    if (order === undefined) {
      const known = Object.keys(ORDERS).join(', ')
      throw new TemplateError(`interfaces cannot be sorted by ${quoteGo(name)}: must be one of ${known}`)
    }
    return (a: Interface, b: Interface) => sign * order(a, b)
  })
  return [...list].sort((a, b) => orders.reduce((found, order) => found || order(a, b), 0))
}

type Order = (a: Interface, b: Interface) => number

/** `size` sorts larger networks first, so that a single-host alias address is not chosen first. */
const ORDERS: Record<string, Order> = {
  type: (a, b) => a.family - b.family,
  name: (a, b) => (a.name < b.name ? -1 : Number(a.name > b.name)),
  address: byAddress,
  default: (a, b) => Number(b.defaultRoute ?? false) - Number(a.defaultRoute ?? false),
  private: (a, b) => Number(isPublic(a)) - Number(isPublic(b)),
  size: (a, b) => (a.prefixLength ?? 0) - (b.prefixLength ?? 0),
}

function byAddress(a: Interface, b: Interface): number {
  const [one, other] = [a, b].map(({ address }) =>
    address
      .split(/[.:]/)
      .map((part) => part.padStart(4, '0'))
      .join('.'),
  )
  return a.family - b.family || (one! < other! ? -1 : Number(one! > other!))
}

function joined(list: readonly Interface[], name: string, separator: string): string {
  return list.map((one) => attribute(one, name)).join(separator)
}

function first(list: readonly Interface[], notFoundMessage: string): string {
  if (list[0] === undefined) throw new NothingFound(notFoundMessage)
  return list[0].address
}

/** `name` is a regular expression. Exact matches sort before partial ones. */
function named(list: readonly Interface[], name: string): Interface[] {
  const found = sorted(list, 'type,size').filter(nameMatcher(name))
  return found.sort((a, b) => Number(b.name === name) - Number(a.name === name))
}

/** An address with a label, such as `eth0:1`, also goes by the name of its interface. */
function nameMatcher(text: string): (one: Interface) => boolean {
  const pattern = expression(text)
  return ({ name }) => pattern.test(name) || pattern.test(name.split(':')[0]!)
}

/** Means the same to Go and JavaScript, so the start of an agent does not have to load the engine for Go's syntax. */
const PLAIN_PATTERN = /^[\w.^$|:-]*$/

/** Go's syntax, or else JavaScript's. */
function expression(text: string): Pick<RegExp, 'test'> {
  try {
    if (!PLAIN_PATTERN.test(text)) return compileGoRegexp(text)
  } catch (error) {
    if (!(error instanceof GoRegexpError)) throw error
  }
  try {
    return new RegExp(text)
  } catch {
    throw new TemplateError(`error parsing regexp: ${quoteGo(text)}`)
  }
}

function parseCount(what: string, text: string): number {
  if (!/^\d+$/.test(text)) throw new TemplateError(`${what} requires a non-negative integer`)
  return Number(text)
}

function networks(text: string): BlockList {
  const list = new BlockList()
  const [network = '', prefix] = text.split('/')
  const family = isIP(network)
  const bits = prefix ?? (family === 4 ? '32' : '128')
  if (family === 0 || !/^\d+$/.test(bits) || Number(bits) > (family === 4 ? 32 : 128)) {
    throw new TemplateError(`${quoteGo(text)} is not a valid network`)
  }
  list.addSubnet(network, Number(bits), family === 4 ? 'ipv4' : 'ipv6')
  return list
}

function familyOf({ family }: Interface): 'ipv4' | 'ipv6' {
  return family === 4 ? 'ipv4' : 'ipv6'
}

/** Running interfaces come first: Consul would advertise an idle bridge. */
function outwardFirst(list: readonly Interface[]): Interface[] {
  return sorted(list, 'default,type,size').sort((a, b) => Number(a.link !== undefined) - Number(b.link !== undefined))
}

export function isUp({ link }: Interface): boolean {
  return link !== 'down'
}

function isForwardable(one: Interface): boolean {
  return !one.internal && !isLinkLocal(one)
}

function isLinkLocal({ address }: Interface): boolean {
  return /^(fe80:|169\.254\.)/i.test(address)
}

/** Applies to IPv4 and IPv6, since a host may have either or both. */
function isPrivate(one: Interface): boolean {
  const family = familyOf(one)
  return !one.internal && SPECIAL.check(one.address, family) && !UNREACHABLE.check(one.address, family)
}

function isPublic(one: Interface): boolean {
  return !one.internal && !NOT_PUBLIC.check(one.address, familyOf(one))
}

interface Networks {
  check(address: string, family: 'ipv4' | 'ipv6'): boolean
}

function listOf(...subnets: string[]): Networks {
  const blockList = lazy(() => {
    const list = new BlockList()
    for (const subnet of subnets) {
      const [network, bits] = subnet.split('/')
      list.addSubnet(network!, Number(bits), network!.includes(':') ? 'ipv6' : 'ipv4')
    }
    return list
  })
  return { check: (address, family) => blockList().check(address, family) }
}

const RFC1918 = ['10.0.0.0/8', '172.16.0.0/12', '192.168.0.0/16'] as const
const DOCUMENTATION = ['192.0.2.0/24', '198.51.100.0/24', '203.0.113.0/24'] as const
const RFC6598 = ['100.64.0.0/10'] as const

/** Documentation and reserved networks, which are not routable. */
const RESERVED = ['192.0.0.0/24', ...DOCUMENTATION, '240.0.0.0/4'] as const
const UNREACHABLE = listOf(...RESERVED, '0.0.0.0/8', '2001:db8::/32', '2001:10::/28')

/** Special-purpose networks (RFC 6890), as listed by go-sockaddr. */
const SPECIAL = listOf(
  ...RFC1918,
  ...RFC6598,
  ...RESERVED,
  '0.0.0.0/8',
  '127.0.0.0/8',
  '169.254.0.0/16',
  '192.88.99.0/24',
  '198.18.0.0/15',
  '::/128',
  '::1/128',
  '64:ff9b::/96',
  '100::/64',
  '2001::/16',
  '2002::/16',
  'fc00::/7',
  'fe80::/10',
)

/** Networks that are not publicly reachable (RFC 6890), as listed in Consul's ipaddr/detect.go. */
export const NOT_PUBLIC = listOf(
  ...RFC1918,
  ...RFC6598,
  '127.0.0.0/8',
  '169.254.0.0/16',
  '192.0.0.0/24',
  '192.0.2.0/24',
  '::1/128',
  'fe80::/10',
  'fc00::/7',
  'fec0::/10',
  '2001:db8::/32',
)

/** As go-sockaddr lists them, except for IPv4-mapped addresses, which no interface has. */
const RFCS: Record<string, Networks> = {
  '919': listOf('255.255.255.255/32'),
  '1112': listOf('224.0.0.0/4'),
  '1122': listOf('0.0.0.0/8', '127.0.0.0/8'),
  '1918': listOf(...RFC1918),
  '2544': listOf('198.18.0.0/15'),
  '2928': listOf('2001::/16'),
  '3056': listOf('2002::/16'),
  '3068': listOf('192.88.99.0/24', '2002:c058:6301::/120'),
  '3171': listOf('224.0.0.0/4'),
  '3330': listOf(
    ...RFC1918,
    '0.0.0.0/8',
    '127.0.0.0/8',
    '169.254.0.0/16',
    '192.0.2.0/24',
    '192.88.99.0/24',
    '198.18.0.0/15',
    '224.0.0.0/3',
  ),
  '3849': listOf('2001:db8::/32'),
  '3927': listOf('169.254.0.0/16'),
  '4193': listOf('fc00::/7'),
  '4291': listOf('::/96', 'fe80::/10', 'fec0::/10', 'ff00::/8'),
  '4380': listOf('2001::/32'),
  '4773': listOf('2001::/23'),
  '4843': listOf('2001:10::/28'),
  '5180': listOf('2001:200::/48'),
  '5735': listOf(...DOCUMENTATION, '198.18.0.0/15'),
  '5737': listOf(...DOCUMENTATION),
  '6052': listOf('64:ff9b::/96'),
  '6333': listOf('192.0.0.0/29'),
  '6598': listOf(...RFC6598),
  '6666': listOf('100::/64'),
  '6890': SPECIAL,
  '7335': listOf('192.0.0.0/29'),
}
