/** Derives the cases of an operation from its shape: each place of a request, grown in length, count or depth. */
import { type Random, shuffle } from '../../src/base/random.ts'
import type { Shape } from '../../src/wire/schema.ts'
import { type Content, LETTERS, NEARLY_VALID, REPETITIVE } from './contents.ts'
import type { TokenName } from './data.ts'
import type { Operation } from './operation.ts'
import { type Fields, isFields, Nesting, type Path, Series, type Value, valueAt, withValueAt } from './value.ts'

export type Dimension = 'length' | 'count' | 'depth'

interface Growth {
  name: string
  dimension: Dimension
  /** `syntax` is costly at small sizes, and `run` only if a parser is not linear. */
  content?: 'syntax' | 'run'
  /** @param sample the example's value at this place */
  make(size: number, sample: Value | undefined, salt: string): Value
}

export interface Case extends Omit<Growth, 'make'> {
  /** The operation, the place, the growth, the example and the token. */
  id: string
  operation: Operation
  path: Path
  token: TokenName
  /** Whether an agent that accepts the request may store the part that grows. */
  stores: boolean
  /** Where it stops growing, even if the request is within its limit. */
  sizeMax: number
  request(size: number): Value
}

/** A key of every map. */
const KEY = 'k'
const NEVER_STORED = /^(headers|query$|query\.(token|pretty|dc)|Token$|Datacenter$)/
/** An agent syncs a file for each check that it registers or removes, so thousands of them take minutes of waiting. */
const LOCAL_CHECKS = { place: /^PUT \/v1\/agent\/service\/register .*\.Checks count$/, countMax: 1000 }
/**
 * Writes that the narrow token may not make, and that only store rows. Those that make an agent connect to an address
 * of the request, or change the cluster, must never get a token that is accepted.
 */
const OPERATOR_WRITES = [
  /^(PUT \/v1\/config|rpc ConfigEntry\.(Apply|Delete)) (?!service-)/,
  /^(PUT|POST|DELETE) \/v1\/acl\/(policy|role|token|auth-method|binding-rule|templated-policy)/,
  /^(PUT|DELETE) \/v1\/(kv-retention|internal\/service-virtual-ip|connect\/ca\/configuration)/,
  /^rpc ACL\.((Policy|Role|Token|AuthMethod|BindingRule)(Set|Delete)|TokenClone|CheckAndSet)$/,
  /^rpc (KVS\.RetentionApply|Internal\.AssignManualServiceVIPs|ConnectCA\.ConfigurationSet)$/,
]
/** A login ignores a token, or is refused for it. */
const LOGINS = /login$/i
let salts = 0

/** Hands out the repetitive contents in turn to the fields with one name, so that together they get all of them. */
export class ContentDealer {
  readonly #random: Random
  readonly #perField: number
  readonly #decks = new Map<string, Content[]>()

  constructor(random: Random, perField: number) {
    this.#random = random
    this.#perField = Math.min(perField, REPETITIVE.length)
  }

  deal(field: string): Content[] {
    const deck = this.#decks.get(field) ?? []
    this.#decks.set(field, deck)
    if (deck.length < this.#perField) deck.push(...shuffle([...REPETITIVE], this.#random))
    return deck.splice(0, this.#perField)
  }
}

export function casesOf(operation: Operation, dealer: ContentDealer): Case[] {
  const roots: [Path, Shape][] = [[[], operation.shape], ...(operation.morePlaces ?? [])]
  const places = roots.flatMap(([path, shape]) => placesOf(shape, path))
  return places.flatMap(([path, shape]) =>
    growthsOf(shape, path, dealer).flatMap(({ make, ...growth }) => {
      const tokens = tokensFor(operation, growth)
      const isLocalChecks = LOCAL_CHECKS.place.test(`${operation.id} ${path.join('.')} ${growth.dimension}`)
      return examplesFor(operation, path, growth).flatMap(([n, example]) =>
        tokens.map((token) => ({
          ...growth,
          id: `${operation.id} | ${path.join('.')} | ${growth.name} | example ${n} | ${token}`,
          operation,
          path,
          token,
          stores: operation.writes && !NEVER_STORED.test(path.join('.')),
          sizeMax: isLocalChecks ? LOCAL_CHECKS.countMax : Number.POSITIVE_INFINITY,
          request: (size: number) => withValueAt(example, path, make(size, valueAt(example, path), `s${salts++}`)),
        })),
      )
    }),
  )
}

function tokensFor({ id }: Operation, { content }: Pick<Growth, 'content'>): TokenName[] {
  if (LOGINS.test(id)) return ['anonymous']
  // An anonymous request is refused before a narrow one, so it gets only the plainest content.
  const tokens: TokenName[] = content === 'run' ? ['narrow'] : ['narrow', 'anonymous']
  return OPERATOR_WRITES.some((pattern) => pattern.test(id)) ? [...tokens, 'operator'] : tokens
}

function placesOf(shape: Shape, path: Path): [Path, Shape][] {
  switch (shape.kind) {
    case 'pointer':
      return placesOf(shape.to, path)
    case 'struct':
      return [
        [path, shape],
        ...Object.entries(shape.fields).flatMap(([name, field]) => placesOf(field, [...path, name])),
      ]
    case 'list':
      return [[path, shape], ...placesOf(shape.of, [...path, 0])]
    case 'map':
      return [[path, shape], ...placesOf(shape.of, [...path, KEY])]
    default:
      return [[path, shape]]
  }
}

/**
 * The example that has most of the path. Where the rest of the request decides whether a place is read at all, as for
 * a header's syntax or the items of a list, all such examples.
 */
function examplesFor({ examples }: Operation, path: Path, growth: Omit<Growth, 'make'>): [number, Value][] {
  const reach = (example: Value) => path.findLastIndex((_, n) => valueAt(example, path.slice(0, n + 1)) !== undefined)
  const most = Math.max(...examples.map(reach))
  const best = [...examples.entries()].filter(([, example]) => reach(example) === most)
  const isHeaderSyntax = path[0] === 'headers' && growth.content === 'syntax'
  const isShallowCount = growth.dimension === 'count' && path.length === 1 && most === 0
  return isHeaderSyntax || isShallowCount ? best : best.slice(0, 1)
}

function growthsOf(shape: Shape, path: Path, dealer: ContentDealer): Growth[] {
  const field = String(path.findLast((step) => typeof step === 'string' && step !== KEY) ?? '')
  switch (shape.kind) {
    case 'text':
      return textGrowths(field, dealer)
    case 'bytes':
    case 'opaque':
      return [{ name: 'bytes', dimension: 'length', make: (size) => new Uint8Array(size).fill(0x91) }]
    case 'list':
      return listGrowths(shape.of)
    case 'map':
      return [manyKeys('keys', (sample) => valueAt(sample, [KEY]) ?? emptyOf(shape.of)), longKey(emptyOf(shape.of))]
    case 'untyped':
      return [...NESTINGS, ...listGrowths(shape), manyKeys('keys', () => 1), ...textGrowths(field, dealer)]
    case 'struct':
      return structGrowths(shape.fields, field)
    default:
      return []
  }
}

function textGrowths(field: string, dealer: ContentDealer): Growth[] {
  const growth = ({ name, make }: Content, content?: Growth['content']): Growth => ({
    name,
    dimension: 'length',
    content,
    make: (size, sample, salt) => make(size, typeof sample === 'string' ? sample : '', salt),
  })
  return [
    growth(LETTERS),
    ...NEARLY_VALID.filter(({ fields }) => fields?.test(field)).map((content) => growth(content, 'syntax')),
    ...dealer.deal(field).map((content) => growth(content, 'run')),
  ]
}

const NESTINGS = (['lists', 'maps'] as const).map(
  (of): Growth => ({ name: `nested ${of}`, dimension: 'depth', make: (size) => new Nesting(of, size) }),
)

const fieldsOf = (sample: Value | undefined): Fields => (isFields(sample) ? sample : {})

function manyKeys(name: string, item: (sample: Value | undefined) => Value): Growth {
  return { name, dimension: 'count', make: (size, sample) => new Series(fieldsOf(sample), size, item(sample)) }
}

function longKey(value: Value): Growth {
  return { name: 'long key', dimension: 'length', make: (size, _, salt) => ({ [salt + 'a'.repeat(size)]: value }) }
}

/** Decoders skip or keep the fields that they do not know. */
function structGrowths(fields: Record<string, Shape>, field: string): Growth[] {
  // These only group the parts of a request.
  if (field === '' && ['query', 'message', 'labels'].some((part) => part in fields)) return []
  const unknown = manyKeys('unknown fields', () => '')
  if (field === 'query' || field === 'headers') return [unknown]
  const make = (size: number, sample: Value | undefined) => ({
    ...fieldsOf(sample),
    Unknown: new Nesting('maps', size),
  })
  return [unknown, { name: 'nested unknown field', dimension: 'depth', make }]
}

function listGrowths(of: Shape): Growth[] {
  const empty = emptyOf(of)
  const growth = (name: string, item: (last: Value) => Series['item']): Growth => ({
    name,
    dimension: 'count',
    make(size, sample) {
      const head = Array.isArray(sample) ? sample : []
      return new Series(head, size, item(head.at(-1) ?? (empty === '' ? 'a' : empty)))
    },
  })
  return [
    growth('empty items', () => empty),
    growth('equal items', (last) => last),
    growth('distinct items', (last) => (n) => numbered(last, '', n)),
  ]
}

function emptyOf(shape: Shape): Value {
  if (shape.kind === 'pointer') return emptyOf(shape.to)
  if (shape.kind === 'list') return []
  return shape.kind === 'text' ? '' : shape.kind === 'int' || shape.kind === 'float' ? 0 : {}
}

/** A copy whose names and ports differ from those of the other copies. */
function numbered(value: Value, field: string, n: number): Value {
  if (typeof value === 'string') return /^$|Name$|ID$|^(Key|Path|Service)$/.test(field) ? `${value}${n}` : value
  if (typeof value === 'number') return field.endsWith('Port') ? 10 + (n % 65_000) : value
  if (!isFields(value)) return value
  const entries = Object.entries(value).map(([name, each]) => [
    name,
    name === 'ServiceID' ? each : numbered(each ?? null, name, n),
  ])
  return entries.length === 0 ? { Name: `web${n}`, 1: `${n}` } : Object.fromEntries(entries)
}
