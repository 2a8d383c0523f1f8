/**
 * The key reference in docs/reference/configuration.md, from the key declarations and the flags.
 * `node scripts/configuration-reference.ts` writes it; a test fails if it is stale.
 */
import { checkSettings } from '../../model/check-settings.ts'
import { type FieldTable, hclName } from '../../model/fields.ts'
import { AGENT_FLAGS } from './flags.ts'
import type { ConfigKey, DefaultValue, Inactive } from './keys/key.ts'
import { CONFIG_SHAPE, KEYS, RENAMED_KEYS } from './keys.ts'
import type { Shape } from './shapes.ts'

type Row = readonly string[]

/** @returns Markdown sections with one table each */
export function referenceText(): string {
  const keys = [...KEYS.values()].sort((a, b) => (a.name < b.name ? -1 : 1))
  const active = keys
    .filter(({ inactive }) => inactive === undefined)
    .map((key) => [code(key.name), key.type, defaultOf(key), key.reload ? 'yes' : '', describe(key)])
  const inactive = keys.flatMap((key) =>
    key.inactive === undefined ? [] : [[code(key.name), key.type, statusOf(key.inactive), describe(key)]],
  )
  const renamed = RENAMED_KEYS.map(({ name, renamedTo, note }) => [code(name), code(renamedTo), note])
  return [
    section('Keys of a file', ['key', 'type', 'default', 'reloadable', 'description'], active),
    section('Deprecated names', ['key', 'replaced by', 'note'], renamed),
    section('Inactive keys', ['key', 'type', 'status', 'purpose in Consul'], inactive),
    section('Keys of a service', ['key', 'type'], definitionRows(CONFIG_SHAPE.fields.get('service')!, '')),
    section('Keys of a check', ['key', 'type'], definitionRows(CONFIG_SHAPE.fields.get('check')!, '')),
  ].join('\n')
}

function section(title: string, header: Row, rows: readonly Row[]): string {
  const line = (cells: Row) => `| ${cells.join(' | ')} |\n`
  return `### ${title}\n\n${line(header)}|${'---|'.repeat(header.length)}\n${rows.map(line).join('')}`
}

function code(text: string): string {
  return `\`${text}\``
}

function describe({ name, description }: ConfigKey): string {
  const flags = AGENT_FLAGS.filter(({ key }) => key === name).map((flag) => code(`-${flag.name}`))
  return flags.length === 0 ? description : `${description} Flag: ${flags.join(', ')}.`
}

const ZERO_VALUES: Record<string, DefaultValue> = { boolean: false, integer: 0, duration: '0s' }

function defaultOf(key: ConfigKey): string {
  const format = (value: DefaultValue | undefined) => (value === undefined ? '' : code(JSON.stringify(value)))
  const regular = key.defaultText ?? format(key.default ?? key.fallback ?? ZERO_VALUES[key.type])
  return key.devDefault === undefined ? regular : `${regular}; ${format(key.devDefault)} with \`-dev\``
}

const STATUSES = {
  enterprise: 'Enterprise only',
  internal: 'internal to Consul',
  ignored: 'ignored',
  rejected: 'rejected',
}

function statusOf(inactive: Inactive): string {
  return typeof inactive === 'string' ? STATUSES[inactive] : 'not implemented'
}

/** The duration keys of a check, which its shape declares as strings. A service has durations only in its checks. */
const DURATIONS = new Set(
  Object.entries(checkSettings.fields as FieldTable)
    .filter(([, { kind }]) => kind === 'duration' || kind === 'nanos')
    .map(([name, field]) => hclName(name, field)),
)

/** The fields of a service or check definition. Nested definitions are not expanded. */
function definitionRows(shape: Shape, path: string): Row[] {
  if (DURATIONS.has(path)) return [[code(path), 'duration']]
  if (typeof shape !== 'object' || shape.kind !== 'struct') return [[code(path), typeOf(shape)]]
  return [...shape.fields]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .flatMap(([name, inner]) => {
      const at = path === '' ? name : `${path}.${name}`
      if (name === 'check' || name === 'sidecar_service') return [[code(at), name === 'check' ? 'check' : 'service']]
      return definitionRows(inner, at)
    })
}

const TYPES: Record<Extract<Shape, string>, string> = {
  string: 'string',
  bool: 'boolean',
  int: 'integer',
  uint: 'unsigned integer',
  uint32: 'unsigned integer',
  uint64: 'unsigned integer',
  float: 'number',
  object: 'object',
}

function typeOf(shape: Shape): string {
  if (typeof shape === 'string') return TYPES[shape]
  if (shape.kind === 'struct') return 'object'
  return `${shape.kind} of ${typeOf(shape.of).replace(/^\w+/, '$&s')}`
}
