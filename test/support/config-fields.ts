/** Lists the fields of the configuration that hold text, from the tables that declare them. */
import { CHECK, SERVICE } from '../../src/agent/config/definitions/keys.ts'
import type { Shape } from '../../src/agent/config/input/shapes.ts'
import { AWS_STORAGE } from '../../src/agent/config/keys/backup.ts'
import { KEYS } from '../../src/agent/config/keys.ts'

/** Blocks that occur in several places have their fields listed once. */
const SHARED = new Map<Shape, string>([
  [CHECK, 'check'],
  [SERVICE, 'service'],
  [AWS_STORAGE, 'aws_storage'],
])

/** Dotted names. A free-form object counts as one field. */
export function textFields(): string[] {
  const keys = [...KEYS.values()].filter(({ type }) => type !== 'duration')
  return [
    ...keys.flatMap(({ name, shape }) => fieldsOf(shape, name)),
    ...[...SHARED].flatMap(([shape, name]) => fieldsOf(shape, name, true)),
  ]
}

function fieldsOf(shape: Shape, name: string, isRoot = false): string[] {
  if (typeof shape === 'string') return shape === 'string' || shape === 'object' ? [name] : []
  if (shape.kind !== 'struct') return fieldsOf(shape.of, name)
  if (SHARED.has(shape) && !isRoot) return []
  return [...shape.fields].flatMap(([field, inner]) => fieldsOf(inner, `${name}.${field}`))
}
