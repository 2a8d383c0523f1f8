/**
 * Derives the configuration keys of a field table (model/fields.ts), and reads the decoded settings back into its type.
 */
import { type Field, type FieldTable, hclName, type Values, zeroOf } from '../../../model/fields.ts'
import { readDuration } from '../input/duration.ts'
import type { Setting, Settings } from '../input/settings.ts'
import { type Shape, type StructShape, struct } from '../input/shapes.ts'

/** @param keys additional keys, and shapes that override those derived from the fields */
export function shapeOf(fields: FieldTable, keys: Record<string, Shape> = {}): StructShape {
  const settable = Object.entries(fields).filter(([, field]) => !field.skipJson)
  const derived = settable.map(([name, field]) => [hclName(name, field), fieldShape(field)])
  return struct({}, { ...Object.fromEntries(derived), ...keys })
}

function fieldShape(field: Field): Shape {
  switch (field.kind) {
    case 'struct':
      return shapeOf(field.fields)
    case 'pointer':
      return fieldShape(field.of)
    case 'list':
      return { kind: 'list', of: fieldShape(field.of) }
    case 'map':
      return field.of.kind === 'untyped' ? 'object' : { kind: 'map', of: fieldShape(field.of) }
    case 'string':
    case 'nanos':
    case 'duration':
      return 'string'
    case 'boolean':
      return 'bool'
    case 'integer':
      return 'int'
    case 'uint32':
      return 'uint32'
    case 'float32':
      return 'float'
    default:
      throw new TypeError(`a definition cannot have a key of kind ${field.kind}`)
  }
}

/** Where invalid durations are reported. */
export interface Report {
  /** The key of the enclosing block. */
  path: string
  problems: string[]
}

/**
 * @param settings already checked against `shapeOf(fields)`
 * @param overrides the values of fields that are validated or have defaults
 */
export function fromSettings<F extends FieldTable>(
  fields: F,
  settings: Settings,
  report: Report,
  overrides: Partial<Values<F>> = {},
): Values<F> {
  const entries: [string, unknown][] = []
  for (const name in fields) {
    const field = fields[name]!
    const key = hclName(name, field)
    const setting = settings[key]
    let value: unknown
    if (name in overrides) value = (overrides as Record<string, unknown>)[name]
    else if (setting === undefined) value = zeroOf(field)
    else value = fromSetting(field, setting, { ...report, path: `${report.path}.${key}` })
    if (!field.sparse || (setting !== undefined && value)) entries.push([name, value])
  }
  return Object.fromEntries(entries) as Values<F>
}

function fromSetting(field: Field, setting: Setting | undefined, report: Report): unknown {
  if (setting === undefined) return zeroOf(field)
  switch (field.kind) {
    case 'struct':
      return fromSettings(field.fields, setting as Settings, report)
    case 'pointer':
      return fromSetting(field.of, setting, report)
    case 'list':
      return (setting as Setting[]).map((each) => fromSetting(field.of, each, report))
    case 'map':
      return Object.fromEntries(
        Object.entries(setting).map(([key, each]) => [key, fromSetting(field.of, each, report)]),
      )
    case 'nanos':
    case 'duration':
      return readDuration(report.path, setting as string, report.problems)
    default:
      return setting
  }
}
