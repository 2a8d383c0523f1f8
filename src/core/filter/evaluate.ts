/**
 * Compiles a filter expression into a predicate, given the filterable fields of the row type. It checks the operators
 * against the field types, coerces literal values, and defines the result for missing values. Rules and error messages
 * are those of hashicorp/go-bexpr 0.1.2 (validate.go, coerce.go, evaluate.go).
 */

import { quoteGo } from '../../base/go-quote.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Field, Fields } from './fields.ts'
import type { Expression, Match, Operator } from './parse.ts'
import type { FilterPatterns } from './patterns.ts'

export class FilterError extends Error {
  override name = 'FilterError'
}

export type Predicate = (row: unknown) => boolean

/** @throws FilterError if a selector, operator or value does not fit the fields */
export function compile(expression: Expression, fields: Fields, patterns: FilterPatterns): Predicate {
  switch (expression.kind) {
    case 'not': {
      const operand = compile(expression.operand, fields, patterns)
      return (row) => !operand(row)
    }
    case 'and': {
      const operands = expression.operands.map((operand) => compile(operand, fields, patterns))
      return (row) => operands.every((operand) => operand(row))
    }
    case 'or': {
      const operands = expression.operands.map((operand) => compile(operand, fields, patterns))
      return (row) => operands.some((operand) => operand(row))
    }
    case 'match':
      return compileMatch(expression, fields, patterns)
  }
}

function compileMatch(match: Match, fields: Fields, patterns: FilterPatterns): Predicate {
  const { selector, operator } = match
  const path = resolveSelector(selector, fields)
  const field = path.at(-1)!
  if (!operatorsOf(field).has(operator)) {
    throw new FilterError(`Invalid match operator ${quoteGo(operator)} for selector ${quoteGo(selector.join('.'))}`)
  }
  const leaf = leafTest(match, field, patterns)
  const parent = path.at(-2)
  const isPattern = operator === 'Matches' || operator === 'Not Matches'
  const absent = isPattern && parent?.kind === 'map' && parent.strictPatterns ? leaf('') : resultIfMissing(operator)
  return compilePath({ kind: 'struct', fields }, selector, 0, absent, leaf)
}

/** Returns the fields along the selector. A name after a list selects within its elements. */
function resolveSelector(selector: readonly string[], fields: Fields): Field[] {
  const path: Field[] = []
  let below: Field = { kind: 'struct', fields }
  for (let i = 0; i < selector.length; i++) {
    const next = childField(below, selector[i]!)
    if (next === undefined) {
      throw new FilterError(`Selector ${quoteGo(selector.slice(0, i + 1).join('.'))} is not valid`)
    }
    path.push(next)
    below = next
  }
  return path
}

function childField(field: Field, name: string): Field | undefined {
  switch (field.kind) {
    case 'struct':
      return Object.hasOwn(field.fields, name) ? field.fields[name] : undefined
    case 'map':
      return field.of
    case 'list':
      return childField(field.of, name)
    default:
      return undefined
  }
}

const COMPARED: readonly Operator[] = ['Equal', 'Not Equal']
const CONTAINED: readonly Operator[] = ['In', 'Not In']
const EMPTINESS: readonly Operator[] = ['Is Empty', 'Is Not Empty']
const TEXTUAL: readonly Operator[] = [...COMPARED, ...CONTAINED, 'Matches', 'Not Matches']
const OPERATORS = {
  text: new Set(TEXTUAL),
  sizedText: new Set([...TEXTUAL, ...EMPTINESS]),
  number: new Set(COMPARED),
  container: new Set([...CONTAINED, ...EMPTINESS]),
  structs: new Set(EMPTINESS),
  none: new Set<Operator>(),
}

function operatorsOf(field: Field): ReadonlySet<Operator> {
  switch (field.kind) {
    case 'text':
      return field.sized ? OPERATORS.sizedText : OPERATORS.text
    case 'int':
    case 'bool':
      return OPERATORS.number
    case 'map':
      return OPERATORS.container
    case 'list':
      return isPrimitive(field.of) ? OPERATORS.container : OPERATORS.structs
    case 'struct':
      return OPERATORS.none
  }
}

function isPrimitive({ kind }: Field): boolean {
  return kind === 'text' || kind === 'int' || kind === 'bool'
}

/** The operator's result for a missing map key. As in Consul, both `matches` and `not matches` are true. */
function resultIfMissing(operator: Operator): boolean {
  return operator !== 'Equal' && operator !== 'In' && operator !== 'Is Not Empty'
}

/** Builds the accessor for a selector. A list matches if any element does. */
function compilePath(
  field: Field,
  selector: readonly string[],
  depth: number,
  absent: boolean,
  leaf: Predicate,
): Predicate {
  if (depth === selector.length) return leaf
  const name = selector[depth]!
  if (field.kind === 'list') {
    const element = compilePath(field.of, selector, depth, absent, leaf)
    return (value) => value !== null && value !== undefined && (value as readonly unknown[]).some(element)
  }
  const next = childField(field, name)!
  const below = compilePath(next, selector, depth + 1, absent, leaf)
  const isMap = field.kind === 'map'
  const zero = zeroOf(next)
  return (value) => {
    if (value === null || value === undefined) return absent
    const row = value as Record<string, unknown>
    if (isMap && !Object.hasOwn(row, name)) return absent
    return below(row[name] ?? zero)
  }
}

/** The zero value of a field that a row omits. */
function zeroOf(field: Field): unknown {
  const { kind } = field
  if (kind === 'struct') return field.pointer ? undefined : {}
  return kind === 'text' ? '' : kind === 'int' ? 0 : kind === 'bool' ? false : undefined
}

function leafTest(match: Match, field: Field, patterns: FilterPatterns): Predicate {
  switch (match.operator) {
    case 'Equal':
      return equals(match, field)
    case 'Not Equal':
      return negated(equals(match, field))
    case 'In':
      return contains(match, field)
    case 'Not In':
      return negated(contains(match, field))
    case 'Is Empty':
      return isEmpty
    case 'Is Not Empty':
      return negated(isEmpty)
    case 'Matches':
      return matches(match, patterns)
    case 'Not Matches':
      return negated(matches(match, patterns))
  }
}

function negated(test: Predicate): Predicate {
  return (value) => !test(value)
}

function isEmpty(value: unknown): boolean {
  if (value === null || value === undefined) return true
  if (Array.isArray(value) || typeof value === 'string') return value.length === 0
  for (const _ in value as object) return false
  return true
}

function equals(match: Match, field: Field): Predicate {
  const wanted = coerced(match, field)
  // Converting to bigint is exact: filterable numbers are small, such as ports. The 64-bit KV flags are not filterable.
  return typeof wanted === 'bigint' ? (value) => BigInt(value as number) === wanted : (value) => value === wanted
}

function contains(match: Match, field: Field): Predicate {
  switch (field.kind) {
    case 'map': {
      const key = match.value!
      return (value) => value !== null && value !== undefined && Object.hasOwn(value as object, key)
    }
    case 'list': {
      const test = equals(match, field.of)
      return (value) => value !== null && value !== undefined && (value as readonly unknown[]).some(test)
    }
    default: {
      const part = match.value!
      return (value) => (value as string).includes(part)
    }
  }
}

function matches({ value }: Match, patterns: FilterPatterns): Predicate {
  try {
    const test = patterns.add(value!)
    return (text) => test(text as string)
  } catch (error) {
    throw new FilterError(`Failed to compile regular expression ${quoteGo(value!)}: ${messageOf(error)}`)
  }
}

/** Converts the literal to the field's type. */
function coerced({ value, selector }: Match, field: Field): string | boolean | bigint {
  const raw = value!
  if (field.kind === 'text') return raw
  const [what, result] =
    field.kind === 'bool' ? (['ParseBool', parseBool(raw)] as const) : (['ParseInt', parseInt64(raw)] as const)
  if (typeof result !== 'string') return result
  throw new FilterError(
    `Failed to coerce value ${quoteGo(raw)} for selector ${quoteGo(selector.join('.'))}: strconv.${what}: parsing ${quoteGo(
      raw,
    )}: ${result}`,
  )
}

const TRUE = new Set(['1', 't', 'T', 'true', 'TRUE', 'True'])
const FALSE = new Set(['0', 'f', 'F', 'false', 'FALSE', 'False'])

function parseBool(text: string): boolean | 'invalid syntax' {
  return TRUE.has(text) ? true : FALSE.has(text) ? false : 'invalid syntax'
}

/** Go's ParseInt with base 0: a prefix selects the base, and underscores may separate digits. */
const INTEGER =
  /^([+-]?)(?:(0[xX](?:_?[0-9a-fA-F])+)|(0[bB](?:_?[01])+)|(?:0[oO]?((?:_?[0-7])+))|([1-9](?:_?[0-9])*|0))$/

function parseInt64(text: string): bigint | 'invalid syntax' | 'value out of range' {
  const found = INTEGER.exec(text)
  if (found === null) return 'invalid syntax'
  const [, sign, hex, binary, octal, decimal] = found
  const digits = (hex ?? binary ?? (octal === undefined ? decimal! : `0o${octal}`)).replaceAll('_', '').toLowerCase()
  const value = sign === '-' ? -BigInt(digits) : BigInt(digits)
  return BigInt.asIntN(64, value) === value ? value : 'value out of range'
}
