/**
 * Evaluates HIL, the `${…}` language of query templates, bind names and claim assertions: variables, numbers, booleans,
 * quoted strings, arithmetic, comparisons and `condition ? a : b`. Results and error texts are those of hashicorp/hil of
 * April 2020, which Consul 1.16 uses. All servers of a cluster must agree on whether a template is valid.
 */
import { parseGoBool } from '../../base/go/flags.ts'
import { formatGoFloat, parseGoFloat, parseGoInt } from '../../base/go/numbers.ts'
import { quoteGo } from '../../base/go/quote.ts'
import { checkNames, checkTypes, type Scope, signatureOf, type Type, typeOf } from './check.ts'
import { parseHil } from './parse.ts'
import { type Expression, HilError, type Operation, type Value } from './syntax.ts'

export { type Expression, HilError, parseHil }

/** Text without an interpolation stays as it is, even its `$$`. @throws HilError */
export function interpolate(template: string, names: Record<string, string>): string {
  return template.includes('${') ? evaluateHil(parseHil(template), { names }) : template
}

/** Whether valid text has a conditional, a comparison or a boolean. */
export function hasConditions(text: string): boolean {
  const isCondition = (operation: Operation) =>
    operation.kind === 'conditional' ||
    (operation.kind === 'literal' && typeof operation.value === 'boolean') ||
    (operation.kind === 'binary' && !Object.hasOwn(ARITHMETIC, operation.operator))
  try {
    return parseHil(text).some(isCondition)
  } catch (error) {
    if (error instanceof HilError) return false
    throw error
  }
}

/** Nothing is skipped: an error in the branch that a condition does not select counts too. @throws HilError */
export function evaluateHil(expression: Expression, scope: Scope): string {
  checkNames(expression, scope)
  const types = checkTypes(expression, scope)
  const stack: Value[] = []
  for (const [i, operation] of expression.entries()) {
    const operands = stack.splice(stack.length - operation.operands)
    stack.push(convert(resultOf(operation, operands, scope), types[i]!))
  }
  return stack[0] as string
}

function resultOf(operation: Operation, operands: Value[], scope: Scope): Value {
  const [first, second, third] = operands as [Value, Value, Value]
  switch (operation.kind) {
    case 'literal':
      return operation.value
    case 'variable':
      return substitute(scope.names[operation.name]!, scope)
    case 'call':
      if (operation.name === 'match') return substitute(scope.match!(Number(first)), scope)
      return convert(first, signatureOf(operation.name, scope)!.returns)
    case 'conditional':
      return first ? second : third
    case 'binary':
      return compute(operation.operator, first, second)
    default:
      // No index passes the check of types. Unlike `join`, this does not copy the text at each level of nesting.
      return (operands as string[]).reduce((text, part) => text + part, '')
  }
}

function substitute(text: string, scope: Scope): string {
  scope.onSubstitute?.(text)
  return text
}

/** Both operands have the same type. */
function compute(operator: string, left: Value, right: Value): Value {
  switch (operator) {
    case '&&':
      return left && right
    case '||':
      return left || right
    case '==':
      return left === right
    case '!=':
      return left !== right
    case '<':
      return left < right
    case '<=':
      return left <= right
    case '>':
      return left > right
    case '>=':
      return left >= right
  }
  if (right === 0n && '/%'.includes(operator)) throw new HilError('__builtin_IntMath: divide by zero')
  // The operators work on two bigints as on two numbers.
  const result: Value = ARITHMETIC[operator]!(left as number, right as number)
  return typeof result === 'bigint' ? BigInt.asIntN(64, result) : result
}

const ARITHMETIC: Record<string, (left: number, right: number) => number | bigint> = {
  '+': (left, right) => left + right,
  '-': (left, right) => left - right,
  '*': (left, right) => left * right,
  '/': (left, right) => left / right,
  '%': (left, right) => left % right,
}

function convert(value: Value, type: Type): Value {
  if (typeOf(value) === type) return value
  if (typeof value === 'string') return parsed(value, type)
  if (type === 'String') return typeof value === 'number' ? formatGoFloat(value) : String(value)
  if (typeof value !== 'number') return Number(value)
  // Go leaves a float out of range to the processor. This is the result on x86-64.
  return Math.abs(value) < 2 ** 63 ? BigInt(Math.trunc(value)) : -(2n ** 63n)
}

function parsed(text: string, type: Type): Value {
  const parse = type === 'Int' ? parseGoInt : type === 'Float' ? parseGoFloat : parseGoBool
  const value = parse(text) ?? 'invalid syntax'
  if (typeof value !== 'string') return value
  throw new HilError(`__builtin_StringTo${type}: strconv.Parse${type}: parsing ${quoteGo(text)}: ${value}`)
}
