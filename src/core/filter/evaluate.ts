/**
 * Compiles a filter expression into terms (evaluation.ts), given the filterable fields of the row type. It checks the
 * operators against the field types, coerces literal values, and defines the result for missing values. Rules and error
 * messages are those of hashicorp/go-bexpr 0.1.2 (validate.go, coerce.go, evaluate.go).
 */

import { parseGoBool } from '../../base/go/flags.ts'
import { quoteGo } from '../../base/go/quote.ts'
import { SliceCounter, type Slices } from '../../base/slices.ts'
import { saturatedBigInt } from '../../base/text/big-int.ts'
import { FilterError } from './errors.ts'
import type { Predicate, Term } from './evaluation.ts'
import type { Field, Fields } from './fields.ts'
import type { Expression, Match, Operator } from './parse.ts'
import { type FilterPatterns, isPattern, matchesOf } from './patterns.ts'
import { substringTest } from './substring.ts'

/** What visiting an element of a list, and a key of a map, costs in steps of the meter. */
const ELEMENT_STEPS = 4
const KEY_STEPS = 32

type Comparison = Pick<Term, 'test' | 'pattern'>

/**
 * @returns the first term
 * @throws FilterError if a selector, operator or value does not fit the fields
 */
export function* compile(expression: Expression, fields: Fields, patterns: FilterPatterns): Slices<Term> {
  // Errors are found from left to right, and terms are linked from right to left.
  const comparisons = new Map<Match, Comparison>()
  const slice = new SliceCounter()
  for (const match of matchesOf(expression)) {
    comparisons.set(match, compileMatch(match, fields, patterns))
    if (isPattern(match) || slice.full()) yield
  }
  function link(node: Expression, ifTrue: Term | boolean, ifFalse: Term | boolean): Term {
    if (node.kind === 'not') return link(node.operand, ifFalse, ifTrue)
    if (node.kind === 'match') {
      const { test, pattern } = comparisons.get(node)!
      return { test, pattern, ifTrue, ifFalse }
    }
    let next = link(node.operands.at(-1)!, ifTrue, ifFalse)
    for (const operand of node.operands.slice(0, -1).reverse()) {
      next = node.kind === 'and' ? link(operand, next, ifFalse) : link(operand, ifTrue, next)
    }
    return next
  }
  return link(expression, true, false)
}

function compileMatch(match: Match, fields: Fields, patterns: FilterPatterns): Comparison {
  const { selector, operator } = match
  const path = resolveSelector(selector, fields)
  const field = path.at(-1)!
  if (!operatorsOf(field).has(operator)) {
    throw new FilterError(`Invalid match operator ${quoteGo(operator)} for selector ${quoteGo(selector.join('.'))}`)
  }
  const leaf = leafTest(match, field)
  const pattern = isPattern(match) ? { parts: patterns.add(match.value!), negated: operator !== 'Matches' } : undefined
  const ifMissing = resultIfMissing(operator)
  // A pattern is tried on "". In Consul, both `matches` and `not matches` are true, whatever the pattern.
  const absent: Predicate = pattern ? (_, run) => leaf('', run) : () => ifMissing
  return { test: compilePath({ kind: 'struct', fields }, selector, 0, absent, leaf), pattern }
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

/** The result for a missing map key, of an operator without a pattern. */
function resultIfMissing(operator: Operator): boolean {
  return operator !== 'Equal' && operator !== 'In' && operator !== 'Is Not Empty'
}

/** Builds the accessor for a selector. A list matches if any element does. */
function compilePath(
  field: Field,
  selector: readonly string[],
  depth: number,
  absent: Predicate,
  leaf: Predicate,
): Predicate {
  if (depth === selector.length) return leaf
  const name = selector[depth]!
  if (field.kind === 'list') {
    return someElement(compilePath(field.of, selector, depth, absent, leaf))
  }
  const next = childField(field, name)!
  const below = compilePath(next, selector, depth + 1, absent, leaf)
  const isMap = field.kind === 'map'
  const zero = zeroOf(next)
  return (value, run) => {
    if (value === null || value === undefined) return absent(value, run)
    const row = value as Record<string, unknown>
    if (isMap && !Object.hasOwn(row, name)) return absent(value, run)
    return below(row[name] ?? zero, run)
  }
}

function someElement(test: Predicate): Predicate {
  return (value, run) => {
    if (value === null || value === undefined) return false
    for (const element of value as readonly unknown[]) {
      run.steps -= ELEMENT_STEPS
      if (test(element, run)) return true
    }
    return false
  }
}

/** The zero value of a field that a row omits. */
function zeroOf(field: Field): unknown {
  const { kind } = field
  if (kind === 'struct') return field.pointer ? undefined : {}
  return kind === 'text' ? '' : kind === 'int' ? 0 : kind === 'bool' ? false : undefined
}

function leafTest(match: Match, field: Field): Predicate {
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
    case 'Not Matches':
      return collectText
  }
}

function negated(test: Predicate): Predicate {
  return (value, run) => !test(value, run)
}

const isEmpty: Predicate = (value, run) => {
  if (value === null || value === undefined) return true
  if (Array.isArray(value) || typeof value === 'string') return value.length === 0
  // Even a loop that ends at the first key collects them all.
  const { length } = Object.keys(value)
  run.steps -= length * KEY_STEPS
  return length === 0
}

function equals(match: Match, field: Field): Predicate {
  const literal = coerced(match, field)
  // Filterable numbers are small, such as ports, so none equals a rounded literal. The 64-bit KV flags are not
  // filterable.
  if (typeof literal === 'bigint') {
    const wanted = Number(literal)
    return (value) => Number(value) === wanted
  }
  const steps = typeof literal === 'string' ? literal.length >> 6 : 0
  return (value, run) => {
    run.steps -= steps
    return value === literal
  }
}

function contains(match: Match, field: Field): Predicate {
  switch (field.kind) {
    case 'map': {
      const key = match.value!
      return (value) => value !== null && value !== undefined && Object.hasOwn(value as object, key)
    }
    case 'list':
      return someElement(equals(match, field.of))
    default: {
      const test = substringTest(match.value!)
      return (value, run) => {
        run.steps -= (value as string).length
        return test(value as string)
      }
    }
  }
}

const collectText: Predicate = (value, run) => {
  run.texts.push(value as string)
  return false
}

/** Converts the literal to the field's type. */
function coerced({ value, selector }: Match, field: Field): string | boolean | bigint {
  const raw = value!
  if (field.kind === 'text') return raw
  const [what, result] =
    field.kind === 'bool'
      ? (['ParseBool', parseGoBool(raw) ?? 'invalid syntax'] as const)
      : (['ParseInt', parseInt64(raw)] as const)
  if (typeof result !== 'string') return result
  throw new FilterError(
    `Failed to coerce value ${quoteGo(raw)} for selector ${quoteGo(selector.join('.'))}: strconv.${what}: parsing ${quoteGo(
      raw,
    )}: ${result}`,
  )
}

/** Go's ParseInt with base 0: a prefix selects the base, and underscores may separate digits. */
const INTEGER =
  /^([+-]?)(?:(0[xX](?:_?[0-9a-fA-F])+)|(0[bB](?:_?[01])+)|(?:0[oO]?((?:_?[0-7])+))|([1-9](?:_?[0-9])*|0))$/

function parseInt64(text: string): bigint | 'invalid syntax' | 'value out of range' {
  const found = INTEGER.exec(text)
  if (found === null) return 'invalid syntax'
  const [, sign, hex, binary, octal, decimal] = found
  const digits = (hex ?? binary ?? (octal === undefined ? decimal! : `0o${octal}`)).replaceAll('_', '').toLowerCase()
  const value = sign === '-' ? -saturatedBigInt(digits) : saturatedBigInt(digits)
  return BigInt.asIntN(64, value) === value ? value : 'value out of range'
}
